package health

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
)

const (
	// askEvery is the pause between two queries of the cluster's membership, and askTimeout limits one.
	askEvery, askTimeout = time.Second, 5 * time.Second
	// idleStartLimit is how long an idle gateway stays ready after the cluster has joined, while it starts serving. It covers
	// the kubelet's delay in projecting the root CA ConfigMap into a running pod.
	idleStartLimit = 3 * time.Minute
)

// IdleGate reports a gateway as ready while its cluster has not joined a federation. Such a gateway has nothing to serve, but
// Helm waits for it, and some load balancers publish an address only for nodes with a ready pod. Joining needs that address.
//
// Only the control plane's explicit response makes a gateway idle, so an outage never makes a new pod ready.
type IdleGate struct {
	// Serving returns nil while the proxy serves.
	Serving func(context.Context) error
	// Joined queries the control plane.
	Joined func(context.Context) (bool, error)
	Log    *slog.Logger

	idle   atomic.Bool // written by Run
	served atomic.Bool // the proxy has served, so it cannot be idle again
}

// Run follows the cluster's membership until the gateway can no longer be idle, or ctx ends.
func (g *IdleGate) Run(ctx context.Context) {
	defer g.idle.Store(false)
	for !g.served.Load() {
		limited, cancel := context.WithTimeout(ctx, askTimeout)
		joined, err := g.Joined(limited)
		cancel()
		if err == nil && joined {
			if g.idle.Load() {
				backoff.Sleep(ctx, idleStartLimit)
			}
			return
		}
		if err == nil && !g.idle.Swap(true) {
			g.Log.Info("the gateway is idle until the cluster joins a federation")
		}
		if !backoff.Sleep(ctx, askEvery) {
			return
		}
	}
}

// Ready returns nil if the gateway serves or is idle.
func (g *IdleGate) Ready(ctx context.Context) error {
	err := g.Serving(ctx)
	if err == nil {
		g.served.Store(true)
	} else if g.idle.Load() && !g.served.Load() {
		return nil
	}
	return err
}
