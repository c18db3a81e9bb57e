package membership

import (
	"context"
	"crypto"
	"crypto/x509"
	"fmt"
	"math/big"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

const (
	// renewCheck is how often Run looks at the intermediate's age at least, and the longest pause after a failure.
	renewCheck = time.Hour
	// renewJitter is by how much a renewal may be early. Each one sends a catalogue manifest to every member, so clusters
	// must not renew together.
	renewJitter = time.Hour
	// renewTimeout limits one request to the authority.
	renewTimeout = 30 * time.Second
	// followAgain and followMost are the first and the longest pause before it asks again for an intermediate under
	// another root: the whole federation may be waiting for it.
	followAgain, followMost = 250 * time.Millisecond, 15 * time.Second
)

// Run renews this cluster's intermediate, until ctx ends: at once when the document says that another root signs for it, and
// when it is ca.IntermediateRenewAfter old. The authority does it itself; a member calls ask, which sends a request (PKCS#10)
// to the authority's Membership.Renew and returns the chain (DER). A failure is logged and retried: within seconds if the
// cluster or a rotation waits for it, otherwise within an hour.
func (m *Membership) Run(ctx context.Context, ask func(ctx context.Context, csr []byte) ([][]byte, error)) error {
	changed, soon := m.roster.Watch(ctx), m.soon.Watch(ctx)
	routine := backoff.Backoff{Min: time.Minute, Max: renewCheck}
	retry, warned := backoff.Backoff{Min: followAgain, Max: followMost}, false
	for {
		m.standDown()
		m.noteIssuing()
		err := m.renewIfDue(ctx, ask)
		m.noteIssuing() // an outage may just have ended
		pause := m.untilDue()
		if err := m.endKeys(); err != nil {
			m.log.Error("cannot delete a previous intermediate CA key", "err", err)
		}
		switch {
		case err == nil:
			retry.Reset()
			routine.Reset()
			warned = false
		case ctx.Err() != nil:
			return nil
		case m.behind() || m.Expired():
			if !warned {
				m.log.Warn("cannot renew the intermediate CA, which has expired or is not under the signing root CA; retrying", "err", err)
			}
			pause, warned = retry.Next(), true
		default:
			pause = m.endByExpiry(routine.Next())
			m.log.Warn("cannot renew the intermediate CA, retrying", "in", pause.Round(time.Second), "err", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case _, open := <-changed:
			if !open {
				return nil
			}
		case <-time.After(pause):
		case <-soon:
		}
	}
}

// renewalDue is when an intermediate is renewed. The jitter comes from its random serial number, so a restart keeps it.
func renewalDue(c *x509.Certificate) time.Time {
	if version.IsSoak() {
		return c.NotAfter.Add(-2 * version.SoakPeriod(0))
	}
	jitter := new(big.Int).Mod(c.SerialNumber, big.NewInt(int64(renewJitter)))
	return c.NotBefore.Add(ca.Backdate + ca.IntermediateRenewAfter - time.Duration(jitter.Int64()))
}

// untilDue is how long Run may pause if nothing fails. A new intermediate is due at once if the clocks differ by a day.
func (m *Membership) untilDue() time.Duration {
	if s := m.standing.Load(); s != nil {
		if left := renewalDue(s.issuer.Certificate).Sub(m.now()); left > 0 {
			return min(left, renewCheck)
		}
	}
	return renewCheck
}

// endByExpiry shortens a pause so that it ends just after the intermediate CA expires. No stream to the authority cluster can open
// from then on, so nothing would call RenewSoon when that cluster returns.
func (m *Membership) endByExpiry(pause time.Duration) time.Duration {
	if s := m.standing.Load(); s != nil {
		return min(pause, s.issuer.Certificate.NotAfter.Sub(m.now())+followAgain)
	}
	return pause
}

// provingIssuer is issuer for the leaf that other members see. Once the intermediate has expired, that leaf outlives it.
// No verifier accepts such a chain, except that of package catchup, to which it proves that this cluster has the key now.
func provingIssuer(issuer *ca.Issuer, path string, now time.Time) *ca.Issuer {
	if path != mesh.PathFederation || !now.After(issuer.Certificate.NotAfter) {
		return issuer
	}
	extended := *issuer.Certificate
	extended.NotAfter = now.Add(time.Hour)
	return &ca.Issuer{Certificate: &extended, Signer: issuer.Signer}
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
	if _, member := d.Member(s.self); !member || !m.behind() && !m.Expired() && m.now().Before(renewalDue(s.issuer.Certificate)) {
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
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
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
