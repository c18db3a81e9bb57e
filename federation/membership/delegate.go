package membership

import (
	"crypto"
	"crypto/x509"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

// NextKey is the key that this cluster's intermediate will have when it founds or joins a federation in which it delegates:
// who is to sign below the intermediate has to know the key before. A member gets an error.
func (m *Membership) NextKey() (crypto.Signer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.refuseMember(); err != nil {
		return nil, err
	}
	return m.joiningKey()
}

// foundingKey is the key of a new authority's intermediate. Callers hold m.mu.
func (m *Membership) foundingKey(delegates bool) (crypto.Signer, error) {
	if delegates {
		return m.joiningKey()
	}
	return ca.NewKey()
}

// entered removes the key of the attempt: the intermediate's has its own file now. Callers hold m.mu.
func (m *Membership) entered() {
	if err := m.secrets.Remove(joiningKeyFile); err != nil {
		m.log.Warn("cannot remove a temporary file of the join", "err", err)
	}
}

func newIntermediate(root *ca.Issuer, delegates bool, td mesh.TrustDomain, key crypto.PublicKey, now time.Time) (*x509.Certificate, error) {
	if delegates {
		return root.NewDelegating(td, key, now)
	}
	return root.NewIntermediate(td, key, now)
}

// Under says what certificates rest on whose chain ends in intermediate, one that was issued to this cluster: who signs below
// it may still use an earlier one than Issuer's. Above leads from there on, without the root. Zero while this cluster is alone
// or where no root of the document is above.
func (m *Membership) Under(intermediate *x509.Certificate) (_ Issuing, above []*x509.Certificate) {
	d := m.look()
	if d == nil {
		return Issuing{}, nil
	}
	issuing := issuingOf(d.document.Document, intermediate)
	return issuing, aboveWorkloads(d.document.Document, issuing.Root, intermediate)
}

// Delegation is what one has to know who signs below this cluster's intermediate.
type Delegation struct {
	Issuer *ca.Issuer
	// Roots are those that are trusted, Tainted those of them that may be in other hands.
	Roots, Tainted []*x509.Certificate
}

// Delegation is nil where this cluster signs itself.
func (m *Membership) Delegation() *Delegation {
	s, d := m.standing.Load(), m.roster.Current()
	if s == nil || d == nil || !ca.Delegates(s.issuer.Certificate) {
		return nil
	}
	out := &Delegation{Issuer: s.issuer, Roots: d.Trusted()}
	for _, r := range d.Roots {
		if r.State == documentpb.Root_TAINTED {
			out.Tainted = append(out.Tainted, r.Certificate)
		}
	}
	return out
}
