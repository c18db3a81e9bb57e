package store

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base32"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"filippo.io/age"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/passphrase"
)

const (
	// MaxRecovery bounds a recovery file, in bytes.
	MaxRecovery = 64 << 10
	// maxRecoveryRoots: the one that signs and the one that will.
	maxRecoveryRoots = 2
	ageBlock         = "AGE ENCRYPTED FILE"
)

// How much work guessing one passphrase costs, as scrypt's log2(N); memory is 1 KiB << work.
const (
	// workChosen is for a passphrase a person thought of: about a second and 256 MiB a guess (age's own default).
	workChosen = 18
	// workMade is for one made by NewPassphrase, which cannot be guessed at any speed: 2 ms, 4 MiB.
	workMade = 12
)

// Passphrase opens recovery files.
type Passphrase struct {
	Text string
	// Made is true for one of NewPassphrase. It sets the cost of a guess, by which files under such a one are known.
	Made bool
}

// NewPassphrase makes one of 160 random bits, in groups that can be copied from paper.
func NewPassphrase() Passphrase {
	raw := make([]byte, 20)
	rand.Read(raw) // never fails (crypto/rand)
	text := strings.ToLower(base32.StdEncoding.EncodeToString(raw))
	var groups []string
	for ; len(text) > 0; text = text[4:] {
		groups = append(groups, text[:4])
	}
	return Passphrase{Text: strings.Join(groups, "-"), Made: true}
}

// Recovery is what a federation needs to go on without its authority.
type Recovery struct {
	// Federation is empty, as Term and Seq are zero, in a file of the first release: its root has to be compared with a document.
	Federation mesh.FederationName
	Term, Seq  uint64 // of the newest document when the file was made
	// Roots are the one that signs and, while a rotation is under way, the next one. Only certificate and key count.
	Roots []*ca.Issuer
}

// RecoverySecret is the public part of a recovery secret: with it files are made, and none is opened. The secret itself is
// an age identity (X25519) that stands in every file, encrypted under the passphrase. So an authority makes a new file
// when its root changes and nobody has to type anything.
type RecoverySecret struct {
	recipient *age.X25519Recipient
	identity  []byte // encrypted, an age file
	// Made: the passphrase was made by NewPassphrase. Only then may others hold files: they could guess a chosen one.
	Made bool
}

// recoveryHead begins a recovery file; the recipient follows.
const recoveryHead = `# Recovery file of an Isthmus federation: isthmus trust authority restore --from FILE
# By hand: awk '/^-----BEGIN/{n++} n{print > ("part" n)}' FILE; age -d -o identity part1; age -d -i identity part2
# public key: `

// NewRecoverySecret makes a secret that the passphrase opens.
func NewRecoverySecret(p Passphrase) (*RecoverySecret, error) {
	to, err := age.NewScryptRecipient(p.Text)
	if err != nil {
		return nil, fmt.Errorf("create a recovery secret: %w", err)
	}
	to.SetWorkFactor(workChosen)
	if p.Made {
		to.SetWorkFactor(workMade)
	}
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return nil, fmt.Errorf("create a recovery secret: %w", err)
	}
	s := &RecoverySecret{recipient: identity.Recipient(), Made: p.Made}
	s.identity, err = encrypt([]byte(identity.String()+"\n"), to)
	return s, err
}

// Seal makes a recovery file. It has three parts, which age opens as well: the recipient in a comment, the identity under
// the passphrase, and r encrypted to the recipient. The comment has the commands:
//
//	awk '/^-----BEGIN/{n++} n{print > ("part" n)}' recovery.age
//	age -d -o identity part1    # asks for the passphrase
//	age -d -i identity part2    # prints the roots, PEM
//
// Anybody can encrypt to a recipient: who opens a file compares its roots with a document.
func (s *RecoverySecret) Seal(r *Recovery) ([]byte, error) {
	plain, err := r.encode()
	if err != nil {
		return nil, fmt.Errorf("create a recovery file: %w", err)
	}
	sealed, err := encrypt(plain, s.recipient)
	if err != nil {
		return nil, err
	}
	file := []byte(recoveryHead + s.recipient.String() + "\n")
	for _, part := range [][]byte{s.identity, sealed} {
		file = append(file, pem.EncodeToMemory(&pem.Block{Type: ageBlock, Bytes: part})...)
	}
	if len(file) > MaxRecovery {
		return nil, fmt.Errorf("create a recovery file: it has %d bytes (limit %d)", len(file), MaxRecovery)
	}
	return file, nil
}

// RecoveryHash names a recovery file: the SHA-256 of its bytes, as sha256sum prints it.
func RecoveryHash(file []byte) [32]byte { return sha256.Sum256(file) }

// ReadRecoverySecret gives the secret that a file was made with, so that the next one opens with the same passphrase.
func ReadRecoverySecret(file []byte) (*RecoverySecret, error) {
	s, _, err := splitRecovery(file)
	if err != nil {
		return nil, err
	}
	if s.recipient == nil {
		err := hint.Code(errors.New("the recovery file is in the format of the first Isthmus release and cannot be updated without its passphrase"), "recovery_old")
		return nil, hint.Wrap(err, "create a new recovery secret: isthmus trust authority recovery")
	}
	return s, nil
}

// OpenRecovery decrypts a file of federation f. Its errors have the codes wrong_passphrase, recovery_damaged and
// recovery_foreign.
func OpenRecovery(file []byte, phrase string, f mesh.FederationName) (*Recovery, error) {
	s, sealed, err := splitRecovery(file)
	if err != nil {
		return nil, err
	}
	by, err := passphrase.Identities(phrase, workChosen)
	if err != nil {
		return nil, wrongPassphrase()
	}
	plain, err := decrypt(s.identity, by...)
	if errors.Is(err, age.ErrIncorrectIdentity) {
		return nil, wrongPassphrase()
	} else if err != nil {
		return nil, damagedRecovery(err)
	}
	if s.recipient == nil {
		return openFirst(plain)
	}
	identity, err := age.ParseX25519Identity(strings.TrimSpace(string(plain)))
	if err != nil {
		return nil, damagedRecovery(errors.New("its first part contains no age identity"))
	}
	if identity.Recipient().String() != s.recipient.String() {
		return nil, damagedRecovery(errors.New("its parts come from different files"))
	}
	if plain, err = decrypt(sealed, identity); err != nil {
		return nil, damagedRecovery(err)
	}
	r, err := decodeRecovery(plain)
	if err != nil {
		return nil, damagedRecovery(err)
	}
	if r.Federation != f {
		err := hint.Code(fmt.Errorf("the recovery file belongs to federation %q, not %q", r.Federation, f), "recovery_foreign")
		return nil, hint.Wrapf(err, "use a recovery file from the authority of %s", f)
	}
	return r, nil
}

// openFirst reads what a file of the first release holds: one root and nothing else.
func openFirst(plain []byte) (*Recovery, error) {
	roots, err := decodeRoots(plain)
	if err != nil {
		return nil, damagedRecovery(err)
	}
	return &Recovery{Roots: roots}, nil
}

func wrongPassphrase() error {
	return hint.Wrap(hint.Code(errors.New("wrong passphrase for the recovery file"), "wrong_passphrase"),
		"use the passphrase that was current when the file was written: `isthmus cluster init` sets one, and each `isthmus cluster evict` and `isthmus trust authority recovery` replaces it")
}

func damagedRecovery(err error) error {
	return hint.Wrap(hint.Code(fmt.Errorf("the recovery file is damaged: %w", err), "recovery_damaged"),
		"use another copy of the recovery file; if the member that you restore on stores a copy, run `isthmus trust authority restore` without --from to use that copy")
}

// splitRecovery takes a file apart; nothing is decrypted. A file of the first release has no recipient and no second part.
func splitRecovery(file []byte) (s *RecoverySecret, sealed []byte, err error) {
	if len(file) > MaxRecovery {
		return nil, nil, damagedRecovery(fmt.Errorf("it has %d bytes (limit %d)", len(file), MaxRecovery))
	}
	s = &RecoverySecret{}
	rest, want := file, 1
	if _, after, ok := bytes.Cut(file, []byte("\n# public key: ")); ok {
		var key []byte
		key, rest, _ = bytes.Cut(after, []byte("\n"))
		if s.recipient, err = age.ParseX25519Recipient(string(bytes.TrimSpace(key))); err != nil {
			return nil, nil, damagedRecovery(fmt.Errorf("its public key: %w", err))
		}
		want = 2
	}
	var parts [][]byte
	for len(bytes.TrimSpace(rest)) > 0 {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil || block.Type != ageBlock || len(parts) == want {
			return nil, nil, damagedRecovery(errors.New("it has unexpected data after its last part"))
		}
		parts = append(parts, block.Bytes)
	}
	if len(parts) != want {
		return nil, nil, damagedRecovery(fmt.Errorf("it has %d parts, not %d", len(parts), want))
	}
	var by guessCost
	if _, err := decrypt(parts[0], &by); by.work == 0 {
		return nil, nil, damagedRecovery(fmt.Errorf("its first part is not encrypted with a passphrase: %w", err))
	}
	s.identity, s.Made = parts[0], by.work == workMade
	return s, parts[want-1], nil
}

// guessCost is an identity that opens nothing and reads how much work a guess of the passphrase is; 0: there is none.
type guessCost struct{ work int }

func (g *guessCost) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	if len(stanzas) == 1 && stanzas[0].Type == "scrypt" && len(stanzas[0].Args) == 2 {
		g.work, _ = strconv.Atoi(stanzas[0].Args[1])
	}
	return nil, age.ErrIncorrectIdentity
}

func encrypt(plain []byte, to age.Recipient) ([]byte, error) {
	var out bytes.Buffer
	w, err := age.Encrypt(&out, to)
	if err == nil {
		_, err = w.Write(plain)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		return nil, fmt.Errorf("encrypt for recovery: %w", err)
	}
	return out.Bytes(), nil
}

func decrypt(sealed []byte, by ...age.Identity) ([]byte, error) {
	r, err := age.Decrypt(bytes.NewReader(sealed), by...)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

// recoveryFacts are the lines before the roots, which programs that read PEM pass over.
const recoveryFacts = "federation %s\nterm %d\nseq %d\n"

// encode is the content of a file, before it is encrypted.
func (r *Recovery) encode() ([]byte, error) {
	if err := r.Federation.Validate(); err != nil {
		return nil, err
	}
	plain := fmt.Appendf(nil, recoveryFacts, r.Federation, r.Term, r.Seq)
	for _, root := range r.Roots {
		key, err := encodeKey(root.Signer)
		if err != nil {
			return nil, fmt.Errorf("encode the key of root %q: %w", root.Certificate.Subject, err)
		}
		plain = append(plain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate.Raw})...)
		plain = append(plain, key...)
	}
	_, err := decodeRecovery(plain) // nothing is kept for the worst day that could not be read then
	return plain, err
}

func decodeRecovery(plain []byte) (*Recovery, error) {
	var r Recovery
	if _, err := fmt.Sscanf(string(plain), recoveryFacts, &r.Federation, &r.Term, &r.Seq); err != nil {
		return nil, fmt.Errorf("its content does not begin with federation, term and seq: %w", err)
	}
	if err := r.Federation.Validate(); err != nil {
		return nil, err
	}
	var err error
	r.Roots, err = decodeRoots(plain)
	return &r, err
}

// decodeRoots reads certificates, each with its key.
func decodeRoots(plain []byte) (roots []*ca.Issuer, err error) {
	for {
		cert, rest := pem.Decode(plain)
		if cert == nil && len(roots) > 0 {
			return roots, nil
		}
		key, rest := pem.Decode(rest)
		if cert == nil || key == nil || cert.Type != "CERTIFICATE" || len(roots) == maxRecoveryRoots {
			return nil, fmt.Errorf("it must contain 1 to %d roots, each with a certificate and a key", maxRecoveryRoots)
		}
		root := &ca.Issuer{}
		if root.Certificate, err = x509.ParseCertificate(cert.Bytes); err != nil {
			return nil, fmt.Errorf("root %d: %w", len(roots)+1, err)
		}
		signer, err := decodeKey(key)
		if err != nil {
			return nil, fmt.Errorf("root %q: key %w", root.Certificate.Subject, err)
		}
		if !root.Certificate.IsCA || !signer.Public().(*ecdsa.PublicKey).Equal(root.Certificate.PublicKey) {
			return nil, fmt.Errorf("root %q is not a CA certificate, or does not match its key", root.Certificate.Subject)
		}
		root.Signer = signer
		roots, plain = append(roots, root), rest
	}
}
