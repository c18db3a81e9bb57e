// Package balance spreads proxies over the replicas of a control plane. A replica cannot send a proxy to another one. It can only
// close the proxy's connections, and the proxy then chooses a replica at random.
//
//	balance.go    which connections belong to which proxy; closing them
//	pace.go       how many proxies to close, and when
//	listener.go   accepting connections, and holding them until the TLS ClientHello has arrived
//	admission.go  the order and the rate of TLS handshakes
package balance

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
)

// streamsPerProxy are an agent's xDS stream and its health stream. Agents of 0.3.0 and earlier open a connection for
// each, possibly to another replica, so load is counted in streams.
const streamsPerProxy = 2

// Drain closes at least drainBatch proxies every drainInterval, and more if it would otherwise need more than drainSteps.
const (
	drainInterval = 50 * time.Millisecond
	drainBatch    = 25
	drainSteps    = 100
)

// Balancer admits and closes the TCP connections of one replica's proxies.
type Balancer struct {
	log          *slog.Logger
	crowdedUntil atomic.Pointer[time.Time] // nil: it never was

	mu        sync.Mutex // guards below, and the fields of conn that say so
	listeners map[*listener]bool
	conns     map[string]*conn // admitted ones, by remote address
	proxies   map[mesh.ProxyID][]*conn
	streams   int // of all proxies
	share     int // in proxies
	pace      pace
	moved     map[mesh.ProxyID]time.Time // when rebalancing last closed a proxy
	roundFrom time.Time                  // when the pace's current round started
}

// New returns a Balancer without a share.
func New(log *slog.Logger) *Balancer {
	return &Balancer{
		log: log, listeners: map[*listener]bool{}, conns: map[string]*conn{}, proxies: map[mesh.ProxyID][]*conn{}, moved: map[mesh.ProxyID]time.Time{},
	}
}

// Identify records that a proxy has started its xDS or its health stream on the connection from remote. It ignores connections
// that did not come from [Balancer.Listener].
func (b *Balancer) Identify(remote net.Addr, id mesh.ProxyID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.conns[remote.String()]
	if c == nil || c.streams == streamsPerProxy {
		return
	}
	if c.streams == 0 {
		c.proxy, b.proxies[id] = id, append(b.proxies[id], c)
	}
	c.streams++
	b.streams++
	if at, ok := b.moved[id]; ok && !at.Before(b.roundFrom) {
		b.pace.returned++
	}
}

// SetShare sets the number of proxies that this replica should have. 0 means no limit.
func (b *Balancer) SetShare(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.share = n
}

// Run closes proxies that exceed the share, until ctx ends.
func (b *Balancer) Run(ctx context.Context) error {
	for backoff.Sleep(ctx, tick) {
		closeAll(b.rebalance(time.Now()))
	}
	return nil
}

// rebalance advances the pace by one tick, and returns the connections to close.
func (b *Balancer) rebalance(now time.Time) (closing []*conn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	step := b.pace.tick(b.streams, b.share*streamsPerProxy)
	if step.started {
		b.log.Info("moving proxies to other replicas", "proxies", b.streams/streamsPerProxy, "share", b.share)
	}
	if step.paused > 0 {
		b.log.Warn("proxies return to this replica, pausing rebalancing", "pause", time.Duration(step.paused)*tick,
			"hint", "give proxies the addresses of all replicas, and turn off session affinity in the load balancer")
	}
	if b.pace.age <= 1 {
		b.roundFrom = now
		maps.DeleteFunc(b.moved, func(id mesh.ProxyID, _ time.Time) bool { return b.proxies[id] == nil })
	}
	if step.close == 0 {
		return nil
	}
	for _, id := range b.candidates() {
		if step.close <= 0 {
			break
		}
		for _, c := range b.proxies[id] {
			step.close, b.pace.closed = step.close-c.streams, b.pace.closed+c.streams
		}
		b.moved[id], closing = now, append(closing, b.proxies[id]...)
	}
	return closing
}

// candidates returns the proxies in the order in which to close them: sidecars before gateways, and those that have returned last.
// b.mu must be held.
func (b *Balancer) candidates() []mesh.ProxyID {
	gateway := func(id mesh.ProxyID) int {
		if id.Kind == mesh.Sidecar {
			return 0
		}
		return 1
	}
	ids := slices.Collect(maps.Keys(b.proxies))
	rand.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	slices.SortFunc(ids, func(x, y mesh.ProxyID) int { return cmp.Or(gateway(x)-gateway(y), b.moved[x].Compare(b.moved[y])) })
	return ids
}

// Drain makes the listeners refuse connections, and closes all proxies' connections within 5 s, or at once when ctx ends.
// Accept then blocks until its listener is closed. Connections without a stream, such as certificate requests, stay open.
func (b *Balancer) Drain(ctx context.Context) {
	b.mu.Lock()
	listeners := slices.Collect(maps.Keys(b.listeners))
	b.mu.Unlock()
	for _, l := range listeners {
		l.stop()
	}
	for steps := drainSteps; ; steps-- {
		var closing []*conn
		b.mu.Lock()
		ids := b.candidates()
		n := min(len(ids), max(drainBatch, (len(ids)+steps-1)/steps))
		for _, id := range ids[:n] {
			closing = append(closing, b.proxies[id]...)
		}
		b.mu.Unlock()
		if closeAll(closing); n == len(ids) {
			return
		}
		if !backoff.Sleep(ctx, drainInterval) {
			steps = 2 // the next step is the last
		}
	}
}

func closeAll(conns []*conn) {
	for _, c := range conns {
		c.Close()
	}
}

func (b *Balancer) add(c *conn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.conns[c.remote] = c
}

func (b *Balancer) remove(c *conn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.conns[c.remote] == c {
		delete(b.conns, c.remote)
	}
	if c.streams == 0 {
		return
	}
	b.streams, c.streams = b.streams-c.streams, 0
	if b.proxies[c.proxy] = slices.DeleteFunc(b.proxies[c.proxy], func(other *conn) bool { return other == c }); len(b.proxies[c.proxy]) == 0 {
		delete(b.proxies, c.proxy)
	}
}
