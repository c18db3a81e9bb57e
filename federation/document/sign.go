package document

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/rotation"
)

// domain separates these signatures from whatever else the root signs.
const domain = "isthmus document v1\x00"

// Sealed is a verified document together with the exact bytes that were signed.
type Sealed struct {
	*Document
	// Hash is the SHA-256 of the payload: what the next document carries.
	Hash [32]byte
	wire *documentpb.Signed
}

// Wire is the signed form, for peers and for disk. It must not be changed.
func (s *Sealed) Wire() *documentpb.Signed { return s.wire }

// ErrGap is a document that does not follow the one held: those between are missing.
var ErrGap = errors.New("federation documents between the two versions are missing")

// Alarm is a second document of a version already held, properly signed and with other content. Someone who has the
// root signs two truths: the first is kept, and a person has to look.
type Alarm struct {
	Version      Version
	Held, Offers [32]byte
}

func (a *Alarm) Error() string {
	return fmt.Sprintf("two different signed federation documents have version %s: %x is stored, %x was received", a.Version, a.Held[:8], a.Offers[:8])
}

// Key is the private side of a root.
type Key struct {
	Root   Root
	Signer crypto.Signer
}

// sign seals d with the keys, after the checks a receiver makes.
func sign(d *Document, keys []Key) (*Sealed, error) {
	d.followHubs()
	if err := d.check(); err != nil {
		return nil, fmt.Errorf("sign federation document %s: %w", d.Version, err)
	}
	payload, err := d.encode()
	if err != nil {
		return nil, err
	}
	if len(payload) > MaxBytes {
		return nil, fmt.Errorf("sign federation document %s: it has %d bytes (limit %d)", d.Version, len(payload), MaxBytes)
	}
	wire := &documentpb.Signed{Payload: payload}
	digest := digest(payload)
	for _, k := range keys {
		sig, err := k.Signer.Sign(rand.Reader, digest[:], crypto.SHA256)
		if err != nil {
			return nil, fmt.Errorf("sign federation document %s: %w", d.Version, err)
		}
		wire.Signatures = append(wire.Signatures, &documentpb.Signature{RootId: k.Root.ID[:], Signature: sig})
	}
	return &Sealed{Document: d, Hash: sha256.Sum256(payload), wire: wire}, nil
}

func digest(payload []byte) [32]byte { return sha256.Sum256(append([]byte(domain), payload...)) }

// open decodes a signed document. Nothing is verified yet.
func open(wire *documentpb.Signed) (*Sealed, error) {
	if len(wire.GetSignatures()) > maxSignatures {
		return nil, fmt.Errorf("federation document has %d signatures (limit %d)", len(wire.GetSignatures()), maxSignatures)
	}
	for _, sig := range wire.GetSignatures() {
		if len(sig.GetRootId()) != sha256.Size || len(sig.GetSignature()) > maxSignature {
			return nil, fmt.Errorf("federation document has a signature of %d bytes with a root ID of %d bytes (limits %d and %d)",
				len(sig.GetSignature()), len(sig.GetRootId()), maxSignature, sha256.Size)
		}
	}
	d, err := decode(wire.GetPayload())
	if err != nil {
		return nil, err
	}
	return &Sealed{Document: d, Hash: sha256.Sum256(wire.Payload), wire: wire}, nil
}

// signedBy tells whether root signed s.
func (s *Sealed) signedBy(root *Root) bool {
	pub, ok := root.Certificate.PublicKey.(*ecdsa.PublicKey)
	if !ok {
		return false
	}
	digest := digest(s.wire.Payload)
	for _, sig := range s.wire.Signatures {
		if string(sig.GetRootId()) == string(root.ID[:]) && ecdsa.VerifyASN1(pub, digest[:], sig.GetSignature()) {
			return true
		}
	}
	return false
}

// signedIn tells whether the root that signs according to d signed s.
func (s *Sealed) signedIn(d *Document) bool {
	for i := range d.Roots {
		if d.Roots[i].State == documentpb.Root_ACTIVE && s.signedBy(&d.Roots[i]) {
			return true
		}
	}
	return false
}

// Next verifies the document that follows prev: hash, order, a signature by the root that signs according to prev, and
// one by every root that is new, which proves that its key exists.
func Next(prev *Sealed, wire *documentpb.Signed) (*Sealed, error) {
	s, err := open(wire)
	if err != nil {
		return nil, err
	}
	if err := follows(prev, s); err != nil {
		return nil, fmt.Errorf("federation document %s after %s: %w", s.Version, prev.Version, err)
	}
	return s, nil
}

func follows(prev, s *Sealed) error {
	if s.Federation != prev.Federation {
		return fmt.Errorf("it belongs to federation %q, not %q", s.Federation, prev.Federation)
	}
	if s.Version.Seq > prev.Version.Seq+1 {
		return ErrGap
	}
	if s.Version.Seq != prev.Version.Seq+1 || s.Version.Term < prev.Version.Term {
		return errors.New("it is not newer")
	}
	if string(s.PrevHash) != string(prev.Hash[:]) {
		return errors.New("its previous-document hash does not match")
	}
	if s.Authority().Name != prev.Authority().Name && s.Version.Term == prev.Version.Term {
		return errors.New("it changes the authority without starting a new term")
	}
	if !s.signedIn(prev.Document) {
		return errors.New("it is not signed by a signing root CA of the previous document")
	}
	for i := range s.Roots {
		r := &s.Roots[i]
		if _, known := prev.Root(r.ID[:]); !known && !s.signedBy(r) {
			return fmt.Errorf("it is not signed by the new root CA %s", r.ID)
		}
	}
	return rotation.Follows(prev.Order(), s.Order())
}

// Conflict compares an offered document with the one held of the same version, or with its predecessor's roots (prev,
// nil if unknown). It returns nil if they are the same, *Alarm if the offered one is truly signed, and another error if
// anybody could have made it.
func Conflict(held, prev *Sealed, wire *documentpb.Signed) error {
	s, err := open(wire)
	if err != nil {
		return err
	}
	if s.Hash == held.Hash {
		return nil
	}
	if s.Version == held.Version && (s.signedIn(held.Document) || prev != nil && s.signedIn(prev.Document)) {
		err := &Alarm{Version: s.Version, Held: held.Hash, Offers: s.Hash}
		return hint.Wrap(err,
			"the root CA key is in use in two places: either the key is compromised, or the authority was restored on another member while the old authority cluster was still running; compare the output of `isthmus cluster list` in the clusters that disagree")
	}
	return fmt.Errorf("federation document %s differs from the stored one and is not signed by a root CA trusted at that version", s.Version)
}

// Claimed decodes a signed document. Nothing of it is verified: it only says what it wants to be.
func Claimed(wire *documentpb.Signed) (*Sealed, error) { return open(wire) }

// Chain verifies documents of a federation this cluster knows nothing of but pins: key hashes of roots, from a token.
// The chain may start anywhere. It is accepted if its documents follow each other and one of version floor or above is
// signed by a pinned root: hashes then vouch for what is before, signatures for what is after.
func Chain(wires []*documentpb.Signed, pins [][]byte, floor Version) ([]*Sealed, error) {
	if len(wires) == 0 {
		return nil, errors.New("no federation document")
	}
	first, err := open(wires[0])
	if err != nil {
		return nil, err
	}
	chain := []*Sealed{first}
	for _, w := range wires[1:] {
		next, err := Next(chain[len(chain)-1], w)
		if err != nil {
			return nil, err
		}
		chain = append(chain, next)
	}
	if last := chain[len(chain)-1]; last.Version.Compare(floor) < 0 {
		return nil, fmt.Errorf("federation document %s is older than version %s in the join token", last.Version, floor)
	}
	for _, s := range chain {
		if s.Version.Compare(floor) < 0 {
			continue
		}
		for _, pin := range pins {
			if r, ok := s.Root(pin); ok && s.signedBy(r) {
				return chain, nil
			}
		}
	}
	return nil, errors.New("no federation document is signed by a root CA that the join token pins")
}

// Stored verifies documents this cluster verified before it stored them: it finds damage, not fraud, for the first one
// has nothing to follow.
func Stored(wire *documentpb.Signed) (*Sealed, error) {
	s, err := open(wire)
	if err != nil {
		return nil, err
	}
	for i := range s.Roots {
		if s.signedBy(&s.Roots[i]) {
			return s, nil
		}
	}
	return nil, fmt.Errorf("federation document %s is not signed by any root CA that it lists", s.Version)
}

// Unmarshal decodes the signed form from a file or a message, bounded.
func Unmarshal(data []byte) (*documentpb.Signed, error) {
	if len(data) > MaxBytes+64<<10 {
		return nil, fmt.Errorf("signed federation document has %d bytes (limit %d)", len(data), MaxBytes+64<<10)
	}
	var wire documentpb.Signed
	if err := proto.Unmarshal(data, &wire); err != nil {
		return nil, fmt.Errorf("cannot decode the signed federation document: %w", err)
	}
	return &wire, nil
}
