package proxyserver

import (
	"context"
	"crypto/x509"
	"log/slog"
	"path/filepath"
	"time"

	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/trust/spire"
	"isthmus.dev/isthmus/trust/store"
)

// spireFolder is what a SPIRE server reads that signs for this cluster's workloads.
const spireFolder = "spire"

// Signer chooses the CA that signs workload certificates: the cluster's intermediate CA, or a SPIRE server below it.
type Signer struct {
	// SPIRE is idle unless the cluster delegates signing to a SPIRE server.
	SPIRE      *spire.Authority
	server     SPIREConfig
	membership *membership.Membership
	reissue    *bell.Bell // rung when certificates of proxies may rest on something else
}

func newSigner(m *membership.Membership, dir string, keeper store.Keeper, c SPIREConfig, reissue *bell.Bell, log *slog.Logger) (s Signer, err error) {
	s = Signer{server: c, membership: m, reissue: reissue}
	s.SPIRE, err = spire.New(spire.Config{
		Dir: filepath.Join(dir, spireFolder), Keeper: keeper, OwnDir: c.OwnDir, Log: log, Changed: reissue.Watch, Turned: reissue.Ring, Grace: time.Minute,
		Place: func() *spire.Place {
			d := s.delegation()
			if d == nil {
				return nil
			}
			return &spire.Place{TrustDomain: mesh.TrustDomain(d.Issuer.Certificate.PermittedURIDomains[0]), Issuer: d.Issuer, Roots: d.Roots, Tainted: d.Tainted}
		},
		Under: func(c *x509.Certificate) (identity.Basis, []*x509.Certificate) {
			issuing, above := m.Under(c)
			return identity.Basis(issuing), above
		},
	})
	return s, err
}

// Basis is what certificates of this cluster's proxies rest on that are issued now.
func (s Signer) Basis() identity.Basis {
	if s.delegation() != nil {
		return s.SPIRE.Basis()
	}
	return identity.Basis(s.membership.Issuing())
}

// Delegate is who signs for proxies in place of this cluster's intermediate; nil: nobody.
func (s Signer) Delegate() identity.Signer {
	if s.delegation() != nil {
		return s.SPIRE
	}
	return nil
}

// watchBasis rings reissue: certificates rest on the intermediate, and on what the document says of the root above it.
func (s Signer) watchBasis(ctx context.Context) error {
	renewed, changed := s.membership.Renewed(ctx), s.membership.Roster().Watch(ctx)
	for ctx.Err() == nil {
		select {
		case <-renewed:
		case <-changed:
		}
		s.reissue.Ring()
	}
	return nil
}
