package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/spire"
)

// delegates reports whether a new membership gets an intermediate CA for SPIRE. A member that rejoins keeps the kind that it has.
func (o *Membership) delegates(socket string) bool {
	_, member := o.membership.Self()
	return socket != "" || o.OwnSPIRE && !member
}

// adopt makes sure that the SPIRE server at a socket will sign for this cluster, before anything is founded or joined.
func (o *Membership) adopt(ctx context.Context, socket string, c mesh.ClusterName, f mesh.FederationName) error {
	if socket == "" {
		return nil
	}
	if o.OwnSPIRE {
		return hint.Wrap(errors.New("this control plane runs its own SPIRE server and cannot use another"), "omit --ca and --spire-socket")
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
	return o.SPIRE.Adopt(ctx, socket, c, f, key)
}

// adoptFor is adopt for the cluster that a token admits.
func (o *Membership) adoptFor(ctx context.Context, r *adminpb.JoinRequest) error {
	if r.GetSpireSocket() == "" {
		return nil
	}
	t, err := join.Decode(r.GetToken())
	if err != nil {
		return err
	}
	if _, member := o.membership.Self(); member && t.GetRejoin() {
		return hint.Wrap(fmt.Errorf("cluster %q is rejoining and cannot change the CA that signs its workload certificates", t.GetCluster()), "omit --ca and --spire-socket")
	}
	return o.adopt(ctx, r.GetSpireSocket(), mesh.ClusterName(t.GetCluster()), mesh.FederationName(t.GetFederation()))
}

// followed waits until SPIRE, if it is to sign, does so below the intermediate that the federation has given.
func (o *Membership) followed(ctx context.Context) error {
	if o.membership.Delegation() == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if err := o.SPIRE.Follow(ctx); err != nil {
		return fmt.Errorf("this cluster has joined, but cannot issue proxy certificates yet: %w", err)
	}
	return nil
}
