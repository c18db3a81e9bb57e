// Package observer says which programs elsewhere may read what a control plane tells of itself and of calls.
//
// It has a certificate authority of its own, apart from the mesh's: a certificate of the one is worth nothing to the other, so
// that who may look at graphs can never call a workload. A certificate counts while it stands in the [Book]. So one that is
// revoked is refused at once, and if the book is lost all are. Admin credentials are a second book; see [OpenFor].
package observer

import (
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/store"
)

// Lives of certificates.
const (
	DefaultLife = 30 * 24 * time.Hour
	MaxLife     = 366 * 24 * time.Hour
	MinLife     = time.Minute
	serverLife  = 30 * 24 * time.Hour // renewed at half of it
)

// maxCredentials are in the book at a time: programs that read a mesh, each with one to follow it.
const maxCredentials = 1000

// Files of the book, in a folder of its own.
const (
	keyFile         = "authority.key"
	certificateFile = "authority.crt"
	bookFile        = "credentials.json"
)

// Credential is one that was given to a program elsewhere.
type Credential struct {
	Name    string    `json:"name"`
	Serial  string    `json:"serial"` // of its certificate, hexadecimal
	Created time.Time `json:"created"`
	Ends    time.Time `json:"ends"`
	// ReadOnly and CreatedBy are those of the [Request].
	ReadOnly  bool   `json:"readOnly,omitempty"`
	CreatedBy string `json:"createdBy,omitempty"`
	// Parent is the serial number of the credential that created this one, if any.
	Parent string `json:"parent,omitempty"`
}

// Purpose says what the credentials of a book are for. Each book has its own CA.
type Purpose struct {
	// Holder names the kind of client in messages. It follows the article "an".
	Holder string
	// ServerName is in every server certificate.
	ServerName string
	// Create is the hint for a client without a valid credential. Revoke is the command that revokes one.
	Create, Revoke string
}

// Book is the authority and what it has given. It is for many goroutines.
type Book struct {
	purpose   Purpose
	dir       *store.Dir
	now       func() time.Time
	authority *ca.Issuer

	mu          sync.Mutex // guards what follows, and bookFile
	credentials []Credential
	revoked     func(serial string)
}

// Open reads the book, and begins one where there is none.
func Open(dir *store.Dir, now func() time.Time) (*Book, error) {
	return OpenFor(Purpose{
		Holder: "observer", ServerName: ServerName, Revoke: "isthmus observe credential revoke",
		Create: "create a credential with isthmus observe credential NAME --out DIR, which needs admin access to the control plane",
	}, dir, now)
}

// OpenFor is Open for the credentials of another API.
func OpenFor(p Purpose, dir *store.Dir, now func() time.Time) (*Book, error) {
	b := &Book{purpose: p, dir: dir, now: now, revoked: func(string) {}}
	if err := b.open(); err != nil {
		return nil, fmt.Errorf("open the %s credential store: %w", p.Holder, err)
	}
	return b, nil
}

func (b *Book) open() error {
	key, err := b.dir.ReadKey(keyFile)
	if errors.Is(err, fs.ErrNotExist) {
		return b.begin()
	} else if err != nil {
		return err
	}
	certificates, err := b.dir.ReadCertificates(certificateFile)
	if err != nil {
		return err
	}
	if len(certificates) != 1 {
		return fmt.Errorf("%s has %d certificates, expected one", b.dir.Path(certificateFile), len(certificates))
	}
	b.authority = &ca.Issuer{Certificate: certificates[0], Signer: key}
	text, err := b.dir.Read(bookFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if err := json.Unmarshal(text, &b.credentials); err != nil {
		return hint.Wrapf(fmt.Errorf("read %s: %w", b.dir.Path(bookFile), err), "remove the file, which invalidates all %s credentials, then create them again", b.purpose.Holder)
	}
	return nil
}

// begin makes the authority. The key is written last: without it there was nothing.
func (b *Book) begin() error {
	key, err := ca.NewKey()
	if err != nil {
		return err
	}
	now := b.now()
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "isthmus " + b.purpose.Holder + "s"}, NotBefore: now.Add(-ca.Backdate), NotAfter: now.Add(ca.RootLife),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	certificate, err := certify(template, template, key.Public(), key)
	if err != nil {
		return err
	}
	b.authority = &ca.Issuer{Certificate: certificate, Signer: key}
	if err := b.dir.WriteCertificates(certificateFile, []*x509.Certificate{certificate}); err != nil {
		return err
	}
	return b.dir.WriteKey(keyFile, key)
}

func certify(template, parent *x509.Certificate, pub crypto.PublicKey, signer crypto.Signer) (*x509.Certificate, error) {
	raw := make([]byte, 16)
	rand.Read(raw) // never fails (crypto/rand)
	raw[0] = raw[0]&0x7f | 0x40
	template.SerialNumber = new(big.Int).SetBytes(raw)
	der, err := x509.CreateCertificate(rand.Reader, template, parent, pub, signer)
	if err != nil {
		return nil, fmt.Errorf("sign the certificate of %q: %w", template.Subject.CommonName, err)
	}
	return x509.ParseCertificate(der)
}

// Authority is the certificate by which observers know the server.
func (b *Book) Authority() *x509.Certificate { return b.authority.Certificate }

// reserved are commands beside which a name would be misunderstood.
var reserved = []string{"list", "revoke", "help"}

// Issue makes the certificate of a program that has made its own key. The same name may have several, so that the next one is
// in place before the last ends.
func (b *Book) Issue(name string, pub crypto.PublicKey, life time.Duration) (*x509.Certificate, error) {
	return b.IssueWith(Request{Name: name, Key: pub, Life: life})
}

// Request describes a credential to issue.
type Request struct {
	Name string
	Key  crypto.PublicKey
	Life time.Duration
	// ReadOnly and CreatedBy are only stored; the server that admits the credential interprets them.
	ReadOnly  bool
	CreatedBy string
	// Parent, if not zero, is the credential that makes the request. The new one expires no later.
	Parent Credential
	// Record, if not nil, is called before the credential becomes valid. An error prevents that.
	Record func(Credential) error
}

// IssueWith is Issue with further attributes.
func (b *Book) IssueWith(r Request) (*x509.Certificate, error) {
	name, pub, life := r.Name, r.Key, r.Life
	switch {
	case !mesh.IsLabel(name) || slices.Contains(reserved, name):
		err := hint.Code(fmt.Errorf("invalid credential name %.80q", name), "usage")
		return nil, hint.Wrap(err, "use at most 63 characters from a-z, 0-9 and '-', and not the name of a subcommand")
	case life < MinLife || life > MaxLife:
		return nil, hint.Code(fmt.Errorf("a credential's lifetime must be between %v and %v, not %v", MinLife, MaxLife, life), "usage")
	}
	if err := ca.CheckKey(pub); err != nil {
		return nil, fmt.Errorf("create credential %s: %w", name, err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now()
	if r.Parent.Serial != "" {
		life = min(life, r.Parent.Ends.Sub(now))
	}
	kept := slices.DeleteFunc(slices.Clone(b.credentials), func(c Credential) bool { return !c.Ends.After(now) })
	if len(kept) >= maxCredentials {
		return nil, hint.Wrap(fmt.Errorf("create credential %s: the limit of %d credentials is reached", name, len(kept)), "revoke unused credentials with "+b.purpose.Revoke)
	}
	certificate, err := certify(&x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-ca.Backdate), NotAfter: now.Add(life),
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, b.authority.Certificate, pub, b.authority.Signer)
	if err != nil {
		return nil, err
	}
	c := Credential{Name: name, Serial: serial(certificate), Created: now.UTC(), Ends: certificate.NotAfter.UTC(), ReadOnly: r.ReadOnly, CreatedBy: r.CreatedBy}
	c.Parent = r.Parent.Serial
	if r.Record != nil {
		if err := r.Record(c); err != nil {
			return nil, err
		}
	}
	return certificate, b.write(append(kept, c))
}

func serial(c *x509.Certificate) string { return c.SerialNumber.Text(16) }

// write keeps the book on disk before it counts. Called with mu held.
func (b *Book) write(next []Credential) error {
	text, err := json.Marshal(next)
	if err != nil {
		return err
	}
	if err := b.dir.Write(bookFile, text); err != nil {
		return err
	}
	b.credentials = next
	return nil
}

// List gives the credentials that count, the oldest first.
func (b *Book) List() []Credential {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now()
	return slices.DeleteFunc(slices.Clone(b.credentials), func(c Credential) bool { return !c.Ends.After(now) })
}

// Revoke takes back all credentials of a name, and gives how many there were. What they have open is told to who has called
// [Book.OnRevoked]. A serial number in place of the name selects one credential. Their descendants in this book are revoked too.
func (b *Book) Revoke(name string) (int, error) {
	b.mu.Lock()
	var gone []string
	kept := slices.DeleteFunc(slices.Clone(b.credentials), func(c Credential) bool {
		selected := c.Name == name || c.Serial == name || slices.Contains(gone, c.Parent) // a parent precedes its children
		if selected {
			gone = append(gone, c.Serial)
		}
		return selected
	})
	var err error
	if len(gone) > 0 {
		err = b.write(kept)
	}
	revoked := b.revoked
	b.mu.Unlock()
	if err != nil {
		return 0, fmt.Errorf("revoke credential %s: %w", name, err)
	}
	for _, serial := range gone {
		revoked(serial)
	}
	return len(gone), nil
}

// RevokeAll invalidates every credential of a book that is not open. The CA stays.
func RevokeAll(dir *store.Dir) error { return dir.Remove(bookFile) }

// OnRevoked has a function called with the serial number of each certificate that is revoked from now on.
func (b *Book) OnRevoked(call func(serial string)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.revoked = call
}

// Admit says whose certificate somebody has shown, who has proven to have its key; or why it does not count.
func (b *Book) Admit(shown []*x509.Certificate) (Credential, error) {
	fix := b.purpose.Create
	if len(shown) == 0 {
		return Credential{}, hint.Wrap(errors.New("no client certificate was presented"), fix)
	}
	leaf, now := shown[0], b.now()
	if err := leaf.CheckSignatureFrom(b.authority.Certificate); err != nil || !slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageClientAuth) {
		err := fmt.Errorf("the certificate is not an %s credential of this cluster; mesh certificates are not accepted", b.purpose.Holder)
		return Credential{}, hint.Wrap(hint.Code(err, "credential_foreign"), fix)
	}
	if now.After(leaf.NotAfter) {
		return Credential{}, hint.Wrap(hint.Code(fmt.Errorf("the certificate expired at %s", leaf.NotAfter.UTC().Format(time.RFC3339)), "credential_expired"), fix)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	at := slices.IndexFunc(b.credentials, func(c Credential) bool { return c.Serial == serial(leaf) })
	if at < 0 {
		return Credential{}, hint.Wrap(hint.Code(errors.New("the certificate was revoked"), "credential_revoked"), fix)
	}
	return b.credentials[at], nil
}

// ServerName is in every server's certificate: who reaches one by an address that it does not know has this to ask for.
const ServerName = "observe.isthmus"

// Server gives the server's certificate for hosts, names or addresses; it is another one when half of its life is over. Its key
// stays in memory: clients know the authority.
func (b *Book) Server(hosts func() []string) func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	var mu sync.Mutex // guards present
	var present *tls.Certificate
	return func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		mu.Lock()
		defer mu.Unlock()
		now := b.now()
		if present != nil && present.Leaf.NotAfter.Sub(now) > serverLife/2 {
			return present, nil
		}
		key, err := ca.NewKey()
		if err != nil {
			return nil, err
		}
		template := &x509.Certificate{
			Subject: pkix.Name{CommonName: b.purpose.ServerName}, NotBefore: now.Add(-ca.Backdate), NotAfter: now.Add(serverLife), BasicConstraintsValid: true,
			KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: ca.UsageServer, DNSNames: []string{b.purpose.ServerName},
		}
		for _, host := range hosts() {
			if addr, err := netip.ParseAddr(host); err == nil {
				template.IPAddresses = append(template.IPAddresses, net.IP(addr.WithZone("").AsSlice()))
			} else {
				template.DNSNames = append(template.DNSNames, host)
			}
		}
		leaf, err := certify(template, b.authority.Certificate, key.Public(), b.authority.Signer)
		if err != nil {
			return nil, err
		}
		present = &tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}
		return present, nil
	}
}
