package membership

import (
	"context"
	"crypto"
	"crypto/x509"
	"fmt"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

const (
	// renewCheck is how often Run looks at the intermediate's age.
	renewCheck = time.Hour
	// followAgain and followMost are the first and the longest pause before it asks again for an intermediate under
	// another root: the whole federation may be waiting for it.
	followAgain, followMost = 250 * time.Millisecond, 15 * time.Second
)

// Run renews this cluster's intermediate, until ctx ends: at once when the document says that another root signs for it, and
// when it is ca.IntermediateRenew old. The authority does it itself; a member calls ask, which sends a request (PKCS#10)
// to the authority's Membership.Renew and returns the chain (DER). A failure is logged; one of age is tried again an hour
// later: sixty days are left then.
func (m *Membership) Run(ctx context.Context, ask func(ctx context.Context, csr []byte) ([][]byte, error)) error {
	changed, soon := m.roster.Watch(ctx), m.soon.Watch(ctx)
	tick := time.NewTicker(renewCheck)
	defer tick.Stop()
	retry, warned := backoff.Backoff{Min: followAgain, Max: followMost}, false
	for {
		m.standDown()
		var again <-chan time.Time
		err := m.renewIfDue(ctx, ask)
		if err := m.endKeys(); err != nil {
			m.log.Error("cannot delete a previous intermediate CA key", "err", err)
		}
		switch {
		case err == nil:
			retry.Reset()
			warned = false
		case ctx.Err() != nil:
			return nil
		case m.behind():
			if !warned {
				m.log.Warn("cannot renew the intermediate CA under the new signing root CA, retrying", "err", err)
			}
			again, warned = time.After(retry.Next()), true
		default:
			m.log.Warn("cannot renew the intermediate CA, retrying in an hour", "err", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case _, open := <-changed:
			if !open {
				return nil
			}
		case <-again:
		case <-tick.C:
		case <-soon:
		}
	}
}

// RenewSoon ends a pause of Run between two attempts: the authority may answer now.
func (m *Membership) RenewSoon() { m.soon.Ring() }

// behind tells whether another root signs for this cluster than the one above its intermediate.
func (m *Membership) behind() bool {
	d := m.look()
	if d == nil {
		return false
	}
	root, _ := d.document.Order().Issuer(d.standing.self)
	return root != d.issuing.Root
}

func (m *Membership) renewIfDue(ctx context.Context, ask func(context.Context, []byte) ([][]byte, error)) error {
	s, d := m.standing.Load(), m.roster.Current()
	if s == nil || d == nil {
		return nil
	}
	if _, member := d.Member(s.self); !member || !m.behind() && m.now().Sub(s.issuer.Certificate.NotBefore) < ca.IntermediateRenew+ca.Backdate {
		return nil
	}
	var chain []*x509.Certificate
	var err error
	key := s.certified(d)
	if a := m.Authority(); a != nil {
		chain, err = a.Renew(ctx, s.self, key.Public())
	} else {
		chain, err = askAuthority(ctx, s.self, key, ask)
	}
	if err != nil {
		return err
	}
	root := chain[len(chain)-1]
	hash, err := ca.KeyHash(root.PublicKey)
	if err != nil {
		return err
	}
	if _, ok := d.Root(hash[:]); !ok {
		return fmt.Errorf("renew intermediate CA of cluster %q: it is signed by a root CA that the federation document does not list", s.self)
	}
	td := mesh.TrustDomainOf(s.self, d.Federation)
	if err := ca.CheckIntermediate(chain[0], root, td, key.Public(), m.now()); err != nil {
		return err
	}
	return m.takeIntermediate(s, &ca.Issuer{Certificate: chain[0], Signer: key}, mesh.RootID(hash))
}

// takeIntermediate replaces the intermediate, whose key is on disk, unless the standing is not s any more.
func (m *Membership) takeIntermediate(s *standing, issuer *ca.Issuer, root mesh.RootID) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.standing.Load()
	if now == nil || now.issuer != s.issuer {
		return nil // left in between
	}
	next, err := now.using(issuer)
	if err != nil {
		return err
	}
	kept := []*x509.Certificate{issuer.Certificate}
	if above := m.roster.Current().Above(root); len(above) > 0 {
		next.bridge, kept = above[0], append(kept, above[0])
	}
	if err := m.secrets.WriteCertificates(intermediateFile, kept); err != nil {
		return err
	}
	m.standing.Store(next)
	m.renewed.Ring()
	m.log.Info("intermediate CA renewed", "cluster", s.self, "root", root.String(), "expires", issuer.Certificate.NotAfter)
	return nil
}

// askAuthority renews over the wire. The document has the key already, so it does not change.
func askAuthority(ctx context.Context, self mesh.ClusterName, key crypto.Signer, ask func(context.Context, []byte) ([][]byte, error)) ([]*x509.Certificate, error) {
	csr, err := ca.RequestFor(key)
	if err != nil {
		return nil, err
	}
	ders, err := ask(ctx, csr)
	if err != nil {
		return nil, fmt.Errorf("request a new intermediate CA for cluster %q from the authority: %w", self, err)
	}
	if len(ders) != 2 {
		return nil, fmt.Errorf("the authority returned %d certificates, expected the intermediate and root CAs", len(ders))
	}
	var chain []*x509.Certificate
	for _, der := range ders {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("invalid certificate from the authority: %w", err)
		}
		chain = append(chain, c)
	}
	return chain, nil
}
