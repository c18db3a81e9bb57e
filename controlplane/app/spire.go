package app

import (
	"context"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	adminpb "isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/trust/spire"
)

// spireFolder is what a SPIRE server reads that signs for this cluster's workloads.
const spireFolder = "spire"

// newSpire makes what leads a SPIRE server, should this cluster have one.
func (w *workloads) newSpire() (*spire.Authority, error) {
	m := w.membership
	return spire.New(spire.Config{
		Dir: filepath.Join(w.config.Dir, spireFolder), Log: w.log, Changed: w.reissue.Watch, Turned: w.reissue.Ring, Grace: time.Minute,
		Place: func() *spire.Place {
			d := m.Delegation()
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
}

// basis is what certificates of this cluster's proxies rest on that are issued now.
func (cp *controlPlane) basis() identity.Basis {
	if cp.membership.Delegation() != nil {
		return cp.spire.Basis()
	}
	return identity.Basis(cp.membership.Issuing())
}

// signer is who signs for proxies in place of this cluster's intermediate; nil: nobody.
func (cp *controlPlane) signer() identity.Signer {
	if cp.membership.Delegation() != nil {
		return cp.spire
	}
	return nil
}

// adopt makes sure that the SPIRE server at a socket will sign for this cluster, before anything is founded or joined.
func (o *operator) adopt(ctx context.Context, socket string, c mesh.ClusterName, f mesh.FederationName) error {
	if socket == "" {
		return nil
	}
	if err := spire.CheckSocket(socket); err != nil {
		return err
	}
	if err := c.Validate(); err != nil {
		return err
	}
	if err := f.Validate(); err != nil {
		return err
	}
	key, err := o.membership.NextKey()
	if err != nil {
		return err
	}
	return o.spire.Adopt(ctx, socket, c, f, key)
}

// adoptFor is adopt for the cluster that a token admits.
func (o *operator) adoptFor(ctx context.Context, r *adminpb.JoinRequest) error {
	if r.GetSpireSocket() == "" {
		return nil
	}
	t, err := join.Decode(r.GetToken())
	if err != nil {
		return err
	}
	if t.GetRejoin() {
		return hint.Wrap(fmt.Errorf("cluster %q is rejoining and cannot change the CA that signs its workload certificates", t.GetCluster()), "omit --ca and --spire-socket")
	}
	return o.adopt(ctx, r.GetSpireSocket(), mesh.ClusterName(t.GetCluster()), mesh.FederationName(t.GetFederation()))
}

// followed waits until SPIRE, if it is to sign, does so below the intermediate that the federation has given.
func (o *operator) followed(ctx context.Context) error {
	if o.membership.Delegation() == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if err := o.spire.Follow(ctx); err != nil {
		return fmt.Errorf("this cluster has joined, but cannot issue proxy certificates yet: %w", err)
	}
	return nil
}

// checkSpire is the part of `isthmus check` about the SPIRE server that signs for this cluster, if one is to.
func (cp *controlPlane) checkSpire() []*adminpb.Check {
	h := cp.spire.Health()
	if h == nil {
		return nil
	}
	check := &adminpb.Check{Id: "spire", Status: "ok", Message: fmt.Sprintf("the SPIRE server at %s issues this cluster's proxy certificates", h.Socket)}
	switch {
	case h.Err != nil:
		check.Status, check.Hint = "fail", hint.Of(h.Err)
		check.Message = fmt.Sprintf("proxy certificates have not been renewed since %s: %v", h.Since.UTC().Format(time.RFC3339), h.Err)
	case len(h.Lingering) > 0:
		check.Status = "warn"
		check.Message = fmt.Sprintf("the SPIRE server at %s still publishes roots that the federation does not trust: %s", h.Socket, strings.Join(h.Lingering, ", "))
		check.Hint = "the mesh is not affected, but SPIRE's own workloads trust these roots until they expire; to remove the roots, restart SPIRE with an empty data_dir"
	}
	return []*adminpb.Check{check}
}
