package kubernetes

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"time"

	"isthmus.dev/isthmus/controlplane/internal/platform"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/store"
)

// The gateways' Service is read every movedEvery, because a recreated load balancer has another address. A NodePort Service
// also needs the list of nodes, so the pause is 50 times as long as the last read took, up to movedAtLeastEvery.
const movedEvery, movedAtLeastEvery = 2 * time.Second, 10 * time.Second

// gatewaysFile is there when a person has said where the gateways are: then they are there.
const gatewaysFile = "gateways"

// gateways finds the addresses of this cluster's east-west gateways.
type gateways struct {
	// find reads them from the gateways' Service. pending explains why it has none yet.
	find    func(context.Context) (addresses []string, pending string, err error)
	leaders *store.Dir // state that one leader leaves for the next
	state   platform.State
	log     *slog.Logger
}

// Gateways implements platform.Cluster.
func (g gateways) Gateways(ctx context.Context, said []string) ([]string, error) {
	if len(said) > 0 {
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
func (g gateways) follow(ctx context.Context, move func(context.Context, []string) error) error {
	said, pause := "", movedEvery
	for backoff.Sleep(ctx, pause) {
		if g.state.Snapshot().Trust == nil {
			continue
		}
		if _, err := g.leaders.Read(gatewaysFile); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		began := time.Now()
		found, pending, err := g.find(ctx)
		pause = min(max(50*time.Since(began), movedEvery), movedAtLeastEvery)
		if err == nil && (pending != "" || len(found) == 0) {
			continue // it may be back in a moment, with the address that it had
		} else if err == nil {
			err = move(ctx, found)
		}
		switch {
		case err == nil:
			said = ""
		case err.Error() != said && ctx.Err() == nil:
			said = err.Error()
			g.log.Warn("cannot publish the east-west gateway address to other clusters yet", "err", err)
		}
	}
	return nil
}
