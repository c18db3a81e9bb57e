package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
	"isthmus.dev/isthmus/trust/store"
)

// The gateways' Service is read every movedEvery, because a recreated load balancer has another address. A NodePort Service
// also needs the list of nodes, so the pause is 50 times as long as the last read took, up to movedAtLeastEvery.
const movedEvery, movedAtLeastEvery = 2 * time.Second, 10 * time.Second

// gatewaysFile is there when a person has said where the gateways are: then they are there.
const gatewaysFile = "gateways"

// viaFile is there while the cluster's hubs are those of [Declaration.Via].
const viaFile = "via"

// gateways finds the addresses of this cluster's east-west gateways.
type gateways struct {
	// find reads them from the gateways' Service. pending explains why it has none yet.
	find    func(context.Context) (addresses []string, pending string, err error)
	via     string     // Declaration.Via, which replaces the Service's addresses
	leaders *store.Dir // state that one leader leaves for the next
	state   platform.State
	monitor *reconcile.Monitor
	log     *slog.Logger
}

// Gateways implements platform.Cluster.
func (g gateways) Gateways(ctx context.Context, said []string) ([]string, error) {
	switch {
	case g.via != "" && len(said) > 0:
		return nil, hint.Wrap(hint.Code(errors.New("the Helm value gateway.via gives this cluster its addresses"), "usage"), "remove it first")
	case g.via != "":
		return nil, nil // follow sets them
	case len(said) > 0:
		return said, g.leaders.Write(gatewaysFile, []byte("said\n"))
	}
	if _, err := g.leaders.Read(gatewaysFile); err == nil { // Remove queries the API server, and callers retry often
		if err := g.leaders.Remove(gatewaysFile); err != nil {
			return nil, err
		}
	}
	found, pending, err := g.find(ctx)
	switch {
	case err != nil && (hint.CodeOf(err) == "unreachable" || hint.CodeOf(err) == "timeout"):
		return nil, hint.Code(err, platform.CodeNoGatewayAddress)
	case err == nil && pending != "":
		return nil, hint.Wrap(hint.Code(errors.New(pending), platform.CodeNoGatewayAddress),
			"if the cluster has no load balancer controller, install with --gateway-type nodeport, or set the address with --gateway HOST:PORT")
	}
	return found, err
}

// follow has the federation know where the Service of the gateways is reached, until ctx ends.
func (g gateways) follow(ctx context.Context, cp platform.ControlPlane) error {
	pause := movedEvery // owned by the syncs of the only key
	publish := func(ctx context.Context, _ reconcile.Key) error {
		if g.state.Snapshot().Trust == nil {
			return nil
		}
		if g.via != "" {
			return g.useHubs(ctx, cp)
		}
		if _, err := g.leaders.Read(gatewaysFile); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		began := time.Now()
		found, pending, err := g.find(ctx)
		pause = min(max(50*time.Since(began), movedEvery), movedAtLeastEvery)
		if err != nil || pending != "" || len(found) == 0 {
			return err // an address that is missing may be back in a moment
		}
		if keep, err := g.keepsHubs(cp); keep || err != nil {
			return err
		}
		if err := cp.MoveGateways(ctx, found); err != nil {
			return fmt.Errorf("publish the east-west gateway's address to other clusters: %w", err)
		}
		return nil
	}
	queue := reconcile.New(reconcile.Config{
		Name: "gateway-address", Sync: publish, Timeout: time.Minute, Resync: func() time.Duration { return pause },
		Monitor: g.monitor, Log: g.log,
	})
	queue.AddAfter(reconcile.Key{Kind: "Service", Namespace: mesh.SystemNamespace, Name: "isthmus-gateway"}, movedEvery)
	queue.Run(ctx, nil)
	return nil
}

func hubsOf(t *mesh.Trust) []string {
	if t != nil {
		if self, ok := t.Member(t.Self); ok {
			return tunnels.Hubs(self.Via)
		}
	}
	return nil
}

// useHubs moves the cluster behind the hubs that it declares.
func (g gateways) useHubs(ctx context.Context, cp platform.ControlPlane) error {
	_, err := g.leaders.Read(viaFile)
	if errors.Is(err, fs.ErrNotExist) {
		// The hubs replace an address that a command has set, so the Service's address applies after them.
		if err = g.leaders.Remove(gatewaysFile); err == nil {
			err = g.leaders.Write(viaFile, []byte("declared\n"))
		}
	}
	if hubs := strings.Split(g.via, ","); err == nil && !slices.Equal(hubsOf(cp.Membership.Trust()), hubs) {
		_, err = cp.UseHubs(ctx, hubs)
	}
	if err != nil {
		return fmt.Errorf("get an address at the hubs of gateway.via: %w", err)
	}
	return nil
}

// keepsHubs reports whether the cluster is behind hubs that a join token or a command has named. Declared ones end with their
// declaration.
func (g gateways) keepsHubs(cp platform.ControlPlane) (bool, error) {
	behind := len(hubsOf(cp.Membership.Trust())) > 0
	_, err := g.leaders.Read(viaFile)
	if errors.Is(err, fs.ErrNotExist) {
		return behind, nil
	}
	if err == nil && !behind {
		err = g.leaders.Remove(viaFile)
	}
	return false, err
}
