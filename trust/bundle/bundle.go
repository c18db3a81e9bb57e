// Package bundle reads and writes SPIFFE bundles: the roots by which one trust domain is verified, as JWKS.
//
// What others publish is read with [Parse], which is bounded and takes nothing that cannot become an anchor. Bundles are
// compared by their content ([Bundle.Hash]): SPIRE sends sequence 0, always.
//
// The package is pure. The format is that of "The SPIFFE Trust Domain and Bundle", section 4, by go-spiffe.
package bundle

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spiffe/go-spiffe/v2/bundle/spiffebundle"
	"github.com/spiffe/go-spiffe/v2/spiffeid"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

// Bounds of a bundle that somebody else made.
const (
	// MaxBytes of the encoded form. A root has 1 to 2 kB; there are keys for JWTs besides.
	MaxBytes = 256 << 10
	// MaxRoots is what a domain needs that replaces a root while a former replacement is not over.
	MaxRoots = 4
	// maxRoot bounds each certificate, in bytes.
	maxRoot = 8 << 10
	// maxName bounds what an anchor has of a root, in bytes. Proxies tell every client the names of all whom they trust, and TLS
	// has room for 64 kB of them.
	maxName = 512
)

// RefreshHint is how often others are asked to look for new roots of ours.
const RefreshHint = time.Minute

// Bundle says by which roots a trust domain is verified. It is immutable.
type Bundle struct {
	TrustDomain mesh.TrustDomain
	Roots       []*x509.Certificate
	// Sequence grows with each change, of those who count; 0 of others.
	Sequence uint64
	// Refresh is how often to look for another one; 0: it was not said.
	Refresh time.Duration
}

// JWKS encodes b as SPIFFE has it.
func (b *Bundle) JWKS() ([]byte, error) {
	td, err := spiffeid.TrustDomainFromString(string(b.TrustDomain))
	if err != nil {
		return nil, fmt.Errorf("encode bundle of %q: %w", b.TrustDomain, err)
	}
	out := spiffebundle.FromX509Authorities(td, b.Roots)
	out.SetSequenceNumber(b.Sequence)
	out.SetRefreshHint(b.Refresh)
	data, err := out.Marshal()
	if err != nil {
		return nil, fmt.Errorf("encode bundle of %q: %w", b.TrustDomain, err)
	}
	return data, nil
}

// PEM encodes the roots of b, for programs that know nothing of SPIFFE.
func (b *Bundle) PEM() []byte {
	var out []byte
	for _, c := range b.Roots {
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return out
}

// Hash names the roots, in whatever order they stand.
func (b *Bundle) Hash() [32]byte { return Hash(b.Roots) }

// Hash names a set of roots.
func Hash(roots []*x509.Certificate) [32]byte {
	var all [][]byte
	for _, c := range roots {
		sum := sha256.Sum256(c.Raw)
		all = append(all, sum[:])
	}
	slices.SortFunc(all, bytes.Compare)
	return sha256.Sum256(bytes.Join(all, nil))
}

// fix is what to do about a bundle that is refused.
const fix = "ask the operator of that trust domain for its SPIFFE bundle, for example from spire-server bundle show -format spiffe"

// Parse reads what somebody else says to be the bundle of td: JWKS, or certificates as PEM. Keys for other uses than
// X.509 are left out. The roots are authorities, each stands once, and they have keys that proxies verify by.
func Parse(td mesh.TrustDomain, data []byte) (*Bundle, error) {
	b, err := parse(td, data)
	if err != nil {
		return nil, hint.Code(hint.Wrap(fmt.Errorf("bundle of %q: %w", td, err), fix), "bundle_refused")
	}
	return b, nil
}

func parse(td mesh.TrustDomain, data []byte) (*Bundle, error) {
	if len(data) > MaxBytes {
		return nil, fmt.Errorf("it has more than %d bytes", MaxBytes)
	}
	b := &Bundle{TrustDomain: td}
	if bytes.HasPrefix(bytes.TrimSpace(data), []byte("-----BEGIN")) {
		roots, err := ca.ParsePEM(data, MaxRoots)
		if err != nil {
			return nil, err
		}
		b.Roots = roots
	} else {
		name, err := spiffeid.TrustDomainFromString(string(td))
		if err != nil {
			return nil, err
		}
		in, err := spiffebundle.Parse(name, data)
		if err != nil {
			return nil, err
		}
		b.Roots = in.X509Authorities()
		b.Sequence, _ = in.SequenceNumber()
		b.Refresh, _ = in.RefreshHint()
		b.Refresh = max(0, b.Refresh)
	}
	return b, CheckRoots(b.Roots)
}

// CheckRoots says why certificates cannot be the roots of somebody else's trust domain.
func CheckRoots(roots []*x509.Certificate) error {
	if len(roots) == 0 {
		return errors.New("it has no X.509 root CA")
	}
	if len(roots) > MaxRoots {
		return fmt.Errorf("it has %d roots (limit %d)", len(roots), MaxRoots)
	}
	for i, c := range roots {
		if !c.IsCA || c.KeyUsage != 0 && c.KeyUsage&x509.KeyUsageCertSign == 0 {
			return fmt.Errorf("%.100q is not a CA certificate", c.Subject.String())
		}
		if len(c.Raw) > maxRoot {
			return fmt.Errorf("root %.100q has %d bytes (limit %d)", c.Subject.String(), len(c.Raw), maxRoot)
		}
		if err := ca.CheckKey(c.PublicKey); err != nil {
			return fmt.Errorf("root %.100q: %w", c.Subject.String(), err)
		}
		if err := checkName(c); err != nil {
			return fmt.Errorf("root %.100q: %w", c.Subject.String(), err)
		}
		if slices.ContainsFunc(roots[:i], func(o *x509.Certificate) bool {
			return bytes.Equal(o.RawSubjectPublicKeyInfo, c.RawSubjectPublicKeyInfo)
		}) {
			return fmt.Errorf("the key of root %.100q appears twice", c.Subject.String())
		}
	}
	return nil
}

// checkName refuses a name that would be everybody's trouble: Envoy takes none of its anchors if one has a character that
// BoringSSL refuses, such as U+FFFF, which is none to Unicode (measured).
func checkName(c *x509.Certificate) error {
	if n := len(c.RawSubject) + len(c.SubjectKeyId); n > maxName {
		return fmt.Errorf("its subject and key ID have %d bytes (limit %d)", n, maxName)
	}
	for _, part := range c.Subject.Names {
		text, ok := part.Value.(string)
		if !ok || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsGraphic(r) }) {
			return errors.New("its subject contains unprintable characters")
		}
	}
	return nil
}
