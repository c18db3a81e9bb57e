// Package deadport makes a sidecar close new connections to a port on which its application has stopped listening.
//
// The sidecar completes the TLS handshake before it connects to the application, so a client would take the connection for a
// success and never try another endpoint. A connection that is closed before the handshake is retried, without the help of a
// control plane. On an HTTP port the sidecar's response asks for a retry too, but a large request cannot be retried. There the
// closed connection tells the client's agent to avoid the endpoint; see package suspect.
package deadport

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/proxy/tcpconn"
	"isthmus.dev/isthmus/xds"
)

const (
	// checkInterval is how long clients may still lose connections to a dead application.
	checkInterval = 250 * time.Millisecond
	// reopenInterval applies while a port is closed. It adds to the time that the application needs to restart.
	reopenInterval = 50 * time.Millisecond
)

// Guard watches the application of one sidecar, which must run in the agent's network namespace.
type Guard struct {
	log     *slog.Logger
	ports   atomic.Pointer[ports]
	closed  atomic.Pointer[ports]
	changed bell.Bell
	updated bell.Bell // rung when ports changes

	applied *ports // the closed ports in Envoy's configuration; owned by the Driver's goroutine

	// Owned by Run.
	seen     ports // those that have had a listener
	failures rate.Sometimes
}

// New returns a Guard that has closed no port.
func New(log *slog.Logger) *Guard {
	g := &Guard{log: log, failures: rate.Sometimes{Interval: time.Hour}}
	g.ports.Store(&ports{})
	g.closed.Store(&ports{})
	return g
}

// Steps implements xdsproxy.Rewrite.
func (g *Guard) Steps() []rewrite.Step {
	return []rewrite.Step{{Prepare: g.prepare, Each: rewrite.Funcs{xds.ListenerType: rewrite.Try(g.close)}}}
}

// Watch signals when the steps would give another result, as bell.Bell.Watch does.
func (g *Guard) Watch(ctx context.Context) <-chan struct{} { return g.changed.Watch(ctx) }

// Run watches until ctx ends.
func (g *Guard) Run(ctx context.Context) error {
	var kernel tcpconn.Table
	defer kernel.Close()
	updated := g.updated.Watch(ctx)
	for {
		var due <-chan time.Time // nil while there is no port
		if len(*g.closed.Load()) > 0 {
			due = time.After(reopenInterval)
		} else if len(*g.ports.Load()) > 0 {
			due = time.After(backoff.UntilBeat(checkInterval))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-updated:
		case <-due:
		}
		g.check(&kernel)
	}
}

// check closes only ports that it has seen listening. A pod that is starting has no clients to send away, and an application
// that is reached through NAT rules of its own never shows a listener.
func (g *Guard) check(kernel *tcpconn.Table) {
	seen, closed := ports{}, ports{}
	for port, address := range *g.ports.Load() {
		switch _, listens, err := kernel.Find(address, netip.AddrPort{}); {
		case err != nil:
			g.failures.Do(func() {
				g.log.Warn("cannot watch the application's ports; clients avoid a dead application only once it is unready", "err", err)
			})
		case listens:
			seen[port] = address
		case g.seen[port] == address:
			seen[port], closed[port] = address, address
		}
	}
	g.seen = seen
	g.publish(closed)
}

func (g *Guard) publish(closed ports) {
	before := *g.closed.Load()
	if maps.Equal(before, closed) {
		return
	}
	g.closed.Store(&closed)
	g.changed.Ring()
	for port := range closed {
		if !before[port].IsValid() {
			g.log.Info("the application stopped listening, refusing new connections", "port", port)
		}
	}
	for port := range before {
		if !closed[port].IsValid() {
			g.log.Info("accepting connections again", "port", port)
		}
	}
}
