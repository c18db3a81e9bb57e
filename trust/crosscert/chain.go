package crosscert

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/internal/hint"
)

const (
	// MaxChain limits the length of a Chain.
	MaxChain = 8
	// maxPresented is the longest workload chain that proxies and control planes of every release accept.
	maxPresented = 5
)

// Chain is a cross-certificate, followed by the CAs above it. It ends with the corporate root if that is known.
type Chain []*x509.Certificate

// Of returns the newest cross-certificate of root's key among certs, or nil.
func Of(root *x509.Certificate, certs []*x509.Certificate) (found *x509.Certificate) {
	for _, c := range certs {
		same := bytes.Equal(c.RawSubjectPublicKeyInfo, root.RawSubjectPublicKeyInfo)
		if same && Foreign(c) && (found == nil || c.NotAfter.After(found.NotAfter)) {
			found = c
		}
	}
	return found
}

// Foreign reports whether c was issued by a CA other than a federation's root. A bridge certificate was not.
func Foreign(c *x509.Certificate) bool {
	return len(c.Issuer.Names) != 1 || !strings.HasPrefix(c.Issuer.CommonName, "isthmus root ")
}

// Build follows the signatures from cross upwards through certs, as far as they lead.
func Build(cross *x509.Certificate, certs []*x509.Certificate, now time.Time) (Chain, error) {
	// A CA may have several certificates for one key. A valid one is preferred, and then one that ends the chain.
	rank := func(c *x509.Certificate) int {
		switch {
		case now.After(c.NotAfter) || now.Before(c.NotBefore):
			return 2
		case selfSigned(c):
			return 0
		}
		return 1
	}
	certs = slices.Clone(certs)
	slices.SortStableFunc(certs, func(a, b *x509.Certificate) int {
		if by := rank(a) - rank(b); by != 0 {
			return by
		}
		return b.NotAfter.Compare(a.NotAfter)
	})
	chain := Chain{cross}
	for !chain.Complete() && len(chain) < MaxChain {
		last := chain[len(chain)-1]
		var failure error
		i := slices.IndexFunc(certs, func(c *x509.Certificate) bool {
			if !bytes.Equal(c.RawSubject, last.RawIssuer) || slices.ContainsFunc(chain, c.Equal) {
				return false
			}
			failure = last.CheckSignatureFrom(c)
			return failure == nil
		})
		if i < 0 && failure != nil {
			err := fmt.Errorf("the signature on %q does not verify with the certificate of %q: %w", Name(last.Subject), Name(last.Issuer), failure)
			return nil, hint.Wrap(err, "include the CA certificate that issued it; the signature must use SHA-256 or stronger")
		}
		if i < 0 {
			break
		}
		chain = append(chain, certs[i])
	}
	return chain, nil
}

func selfSigned(c *x509.Certificate) bool {
	return bytes.Equal(c.RawSubject, c.RawIssuer) && (len(c.AuthorityKeyId) == 0 || bytes.Equal(c.AuthorityKeyId, c.SubjectKeyId))
}

// Complete reports whether the chain ends with the corporate root.
func (c Chain) Complete() bool { return len(c) > 1 && selfSigned(c[len(c)-1]) }

// Presented returns the certificates that workloads send: all but the corporate root.
func (c Chain) Presented() []*x509.Certificate {
	if c.Complete() {
		return c[: len(c)-1 : len(c)-1]
	}
	return c
}

// Top names the corporate root, or the highest known issuer. The chain must not be empty.
func (c Chain) Top() string { return Name(c[len(c)-1].Issuer) }

// FirstToExpire returns the certificate that limits the chain's validity. The chain must not be empty.
func (c Chain) FirstToExpire() *x509.Certificate {
	return slices.MinFunc(c, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
}

// Valid reports whether there is a chain and none of its certificates has expired.
func (c Chain) Valid(now time.Time) bool { return len(c) > 0 && !now.After(c.FirstToExpire().NotAfter) }

// Fits returns why a workload chain with that many CA levels below the cross-certificate cannot be verified, if so.
func (c Chain) Fits(levels int) error {
	for i, cert := range c {
		if limit := pathLength(cert); limit < levels+i {
			err := fmt.Errorf("the path length of %q is %d, but must be at least %d", Name(cert.Subject), limit, levels+i)
			if i == 0 {
				return hint.Wrapf(err, "have the certificate issued with a path length of at least %d", levels)
			}
			return hint.Wrapf(err, "have the certificate issued by a CA that allows %d CA levels below it", levels+1)
		}
	}
	if n := 1 + levels + len(c.Presented()); n > maxPresented {
		err := fmt.Errorf("a workload's chain would have %d certificates, but members accept at most %d", n, maxPresented)
		return hint.Wrap(err, "have the certificate issued by a CA that is closer to the corporate root")
	}
	return nil
}

func pathLength(c *x509.Certificate) int {
	if !c.BasicConstraintsValid || c.MaxPathLen < 0 {
		return math.MaxInt
	}
	return c.MaxPathLen
}

// OmitsBridge reports whether the chain leaves no room for a bridge certificate. A planned rotation away from its root
// must then have every verifier in the mesh trust the new root before that signs.
func (c Chain) OmitsBridge(levels int) bool { return len(c) > 0 && c.Fits(levels+1) != nil }

// Above returns what a workload presents after its intermediate CA, which has levels-1 CAs below it. Own is the chain of
// the intermediate CA's root. During a rotation, bridge leads from that root to the previous one, whose chain is previous.
//
// OpenSSL and BoringSSL follow the first certificate that has the issuer's name, and never try a second. The bridge
// certificate must be that one, because the mesh needs it. The path to a corporate root then goes through the previous
// root. If that path is too long, the bridge certificate is omitted. If it is unusable otherwise, own follows for the
// verifiers that do try every path.
func Above(levels int, own Chain, bridge *x509.Certificate, previous Chain, now time.Time) []*x509.Certificate {
	var out []*x509.Certificate
	if bridge != nil && (!previous.OmitsBridge(levels) || !own.Valid(now)) {
		if out = append(out, bridge); previous.Valid(now) && previous.Fits(levels+1) == nil {
			own = previous
		}
	}
	if own.Valid(now) {
		out = append(out, own.Presented()...)
	}
	return out[:min(len(out), maxPresented-1-levels)]
}

// WarnAt returns when the chain's expiry needs a user's attention. An automatic renewal is overdue by then.
func (c Chain) WarnAt(automatic bool) time.Time {
	end, margin := c.FirstToExpire().NotAfter, 30*24*time.Hour
	if automatic {
		margin = min(margin, end.Sub(c[0].NotBefore)/4)
	}
	return end.Add(-margin)
}

// LeadsTo reports whether a verifier with these roots accepts the chain. It checks only the last link, because the authority
// cluster verifies the others when it imports a chain.
func (c Chain) LeadsTo(roots []*x509.Certificate, now time.Time) bool {
	return c.Valid(now) && slices.ContainsFunc(c.Presented(), func(cert *x509.Certificate) bool {
		return slices.ContainsFunc(roots, func(root *x509.Certificate) bool {
			return now.Before(root.NotAfter) && bytes.Equal(cert.RawIssuer, root.RawSubject) && cert.CheckSignatureFrom(root) == nil
		})
	})
}
