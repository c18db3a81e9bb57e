// Package ondemand loads a host into a sidecar when its workload first uses it, and keeps it while it is idle.
//
// A DNS query is the usual trigger. A connection to a mesh address without a listener is the other: Envoy hands it to the agent,
// which loads the host and hands it back (splice.go). The set of hosts (hosts.go) reads no clock and opens no socket; [Loader]
// adds both. docs/design/xds.md#load-on-demand gives the reasons.
//
// Rejected alternatives:
//   - Envoy's on-demand CDS and scoped routes. They cannot add a listener, and an unknown name waits for the whole timeout.
//   - Every name in every agent. Memory would still grow with the mesh.
//   - Sending all unknown connections to the agent. External traffic would need the agent and the control plane.
//   - Learning the hosts from metrics. The first requests would have no mTLS, routes or failover.
//   - One listener for all virtual IPs. It would be resent for every new service.
//   - A listener for each pod of a headless Service. It costs more memory, and a pod that leaves would lose its connections.
package ondemand

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/proxy/dns/external"
	"isthmus.dev/isthmus/proxy/ondemand/detect"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/feature"
	"isthmus.dev/isthmus/xds/hostload"
)

const (
	// dnsWait is how long a DNS response waits for Envoy. A client that connects too early goes through the agent.
	dnsWait = 250 * time.Millisecond
	// silenceLimit is how long a load waits for a control plane that sends nothing.
	silenceLimit = hostload.Silence
	// loadLimit is how long a load waits while it makes progress.
	loadLimit = 10 * time.Second
	// scanInterval is the time between two reads of the open connections. A closed socket stays listed for 60 s.
	scanInterval = 45 * time.Second
)

// Why a load fails.
var (
	errUnreachable = errors.New("the control plane is unreachable")
	errSilent      = errors.New("the control plane did not respond")
	errSlow        = errors.New("the configuration was not accepted within " + loadLimit.String())
	errTooMany     = errors.New("too many hosts are being loaded at once")
	errNoListener  = errors.New("envoy has not activated the host's listener")
)

// Config configures a Loader.
type Config struct {
	// Dir has the Unix sockets that the agent shares with Envoy.
	Dir string
	// Namespace is the workload's. Without it, the sidecar neither routes by host nor loads headless Services on demand.
	Namespace string
	// Peers returns the remote addresses of the network namespace's TCP sockets; nil means the kernel's.
	Peers func() (map[netip.Addr]bool, error)
	// External is nil if the sidecar resolves no external names.
	External *external.Hosts
	// HasEndpoints reports whether an Envoy cluster has any. It is required with External.
	HasEndpoints func(ctx context.Context, cluster string) bool
	// IPv6 is set if the workload's IPv6 connections are redirected too.
	IPv6 bool
	Log  *slog.Logger
}

// Loader decides which hosts one sidecar has.
type Loader struct {
	cfg     Config
	due     bell.Bell // rung when Subscriptions may have something new
	failed  bell.Bell
	sockets sockets
	splices splices
	warn    rate.Sometimes
	// detecting sends the connections to ports without a declared protocol through the agent too.
	detecting detect.Listeners
	// named are the connections that were routed by host, with the host's address, which no socket of the workload shows.
	named splices

	mu        sync.Mutex // guards the rest
	hosts     hostSet
	directory directory
	resolving resolving
	// aliases are by address. outdated is set if they or resolving have changed since the last Apply.
	aliases  map[netip.Addr]*alias
	outdated bool
	// changed is closed and replaced when a waiting load may have ended.
	changed  chan struct{}
	link     Link
	progress time.Time // when a response last arrived or was acknowledged
	// lost is when the control plane became unreachable, or zero.
	lost     time.Time
	failure  *workloadpb.LoadFailure
	failures int
	// stalled is set if a load waits for FromReserve. seeking are the entries whose result the next Observe has.
	stalled bool
	seeking []*entry
}

// Link is the state of the xDS stream to the control plane.
type Link struct {
	Connected bool
	// Advanced is set if a response has arrived or been acknowledged since the previous report.
	Advanced bool
	// Applying is set while Envoy owes an acknowledgement. ApplyingRoutes is the same for listeners and routes only.
	Applying, ApplyingRoutes bool
	// Current is set if Envoy has responded to the listeners and routes of the last Apply.
	Current bool
}

// New returns a Loader that has no hosts.
func New(cfg Config) *Loader {
	if cfg.Peers == nil {
		cfg.Peers = tcpPeers
	}
	return &Loader{
		detecting: detect.Listeners{IPv6: cfg.IPv6},
		cfg:       cfg, hosts: newHostSet(), resolving: newResolving(cfg.External != nil), aliases: map[netip.Addr]*alias{},
		changed: make(chan struct{}), warn: rate.Sometimes{Interval: time.Second},
	}
}

// Watch signals when Subscriptions may have something new or the workload waits, as bell.Bell.Watch does.
func (l *Loader) Watch(ctx context.Context) <-chan struct{} { return l.due.Watch(ctx) }

// Observe takes what the agent has received. The caller must send [Loader.Subscriptions] before it acknowledges that: a host that
// the control plane is about to remove, and that has open connections, then stays.
func (l *Loader) Observe(state xds.State, link Link) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	removes, err := l.hosts.update(state, now)
	if err != nil {
		l.cfg.Log.Warn("ignoring an invalid host description from the control plane", "err", err)
	}
	if removes {
		l.scan(now)
	}
	link = l.resolving.observe(link)
	if !link.ApplyingRoutes {
		l.hosts.confirm(state, l.resolving.withheld)
	}
	if link.Advanced {
		l.progress = now
	}
	confirmed := link.Current && l.confirmAliases()
	for _, e := range l.seeking {
		e.sought = true
	}
	if confirmed || l.seeking != nil || link.Advanced || link.Applying != l.link.Applying {
		close(l.changed)
		l.changed = make(chan struct{})
	}
	if link.Connected {
		l.lost = time.Time{}
	} else if l.lost.IsZero() {
		l.lost = now
	}
	l.link, l.seeking = link, nil
}

// Subscriptions returns the keys to subscribe to and to unsubscribe from. restart is set for the first request of a stream.
func (l *Loader) Subscriptions(restart bool) (add, drop []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hosts.crowded() {
		now := time.Now()
		l.scan(now)
		l.hosts.evict(now)
	}
	if restart && len(l.hosts.headless.byHost) > 0 {
		l.scan(time.Now()) // the next control plane may preload fewer
	}
	return l.hosts.subscriptions(restart)
}

// Features returns those that depend on the Loader's configuration.
func (l *Loader) Features() (s feature.Set) {
	if l.cfg.External != nil {
		s |= feature.ShortNames
	}
	if l.cfg.Namespace != "" {
		s |= feature.ByHost | feature.Headless | feature.Reserve
	}
	if l.cfg.IPv6 {
		s |= feature.IPv6
	}
	return s
}

// scan marks the hosts with a connection as used. l.mu must be held.
func (l *Loader) scan(now time.Time) (ok bool) {
	peers, err := l.cfg.Peers()
	if err != nil {
		l.cfg.Log.Warn("cannot list connections; idle hosts stay loaded", "err", err)
	}
	for address := range peers {
		l.hosts.connected(address, now)
		l.connectedExternal(address, now)
	}
	for _, address := range l.named.destinations() {
		l.hosts.connected(address, now)
	}
	return err == nil
}

// Run drops idle hosts, and waits for the endpoints of new Envoy clusters, until ctx ends.
func (l *Loader) Run(ctx context.Context) error {
	var lookups errgroup.Group
	lookups.SetLimit(maxLookups)
	defer func() { _ = lookups.Wait() }() // none fails
	ticker := time.NewTicker(scanInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case c := <-l.resolving.queue:
			lookups.Go(func() error { l.awaitEndpoints(ctx, c); return nil })
			continue
		case <-ticker.C:
		}
		l.mu.Lock()
		if now := time.Now(); len(l.hosts.entries)+len(l.aliases) > 0 && l.scan(now) {
			l.expireAliases(now)
			if l.link.Connected { // without a control plane, a dropped host could not be loaded again
				l.hosts.expire(now)
			}
			l.due.Ring()
		}
		l.mu.Unlock()
	}
}

// use marks a host or an address as used. It returns nil if nothing is to be loaded for it.
func (l *Loader) use(host string, address netip.Addr) (*entry, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e, err := l.hosts.use(host, address, time.Now())
	if e != nil && (!e.loaded || !e.sent && l.link.Connected) {
		l.due.Ring()
	}
	return e, err
}

// await waits until done holds, which is called with l.mu held, or until the sidecar has every host. It gives up when the control
// plane is silent and the reserve lacks the host, or the load is too slow.
func (l *Loader) await(ctx context.Context, e *entry, done func() bool) error {
	for start := time.Now(); ; {
		l.mu.Lock()
		finished, changed := done() || !l.hosts.active && l.hosts.headless.byHost[e.key] == nil, l.changed
		deadline, why := e.since.Add(loadLimit), errSlow
		if silence := latest(e.since, l.progress).Add(silenceLimit); !l.link.Applying && silence.Before(deadline) {
			if deadline, why = silence, errSilent; !l.link.Connected {
				why = errUnreachable
			}
		}
		left := time.Until(deadline)
		down := !l.lost.IsZero() && time.Since(l.lost) >= silenceLimit // longer than a reconnect takes
		if !finished && (left <= 0 || down) && e.answer == nil && !e.sought && l.hosts.hasReserve() {
			l.stalled, left = true, time.Until(start.Add(loadLimit))
			l.due.Ring()
		}
		l.mu.Unlock()
		if finished {
			return nil
		}
		if left <= 0 {
			return why
		}
		select {
		case <-changed:
		case <-time.After(left):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// LoadHost implements dns.Loader. The wait fails if the control plane does not describe the host in time.
func (l *Loader) LoadHost(host string) (wait func(context.Context) error) {
	start := time.Now()
	e, err := l.use(host, netip.Addr{})
	if err != nil {
		return func(context.Context) error { return l.fail(host, err) }
	}
	if l.settled(e) {
		return nil
	}
	return func(ctx context.Context) error {
		if err := l.await(ctx, e, func() bool { return e.answer != nil }); err != nil {
			return l.fail(host, err)
		}
		l.awaitEnvoy(ctx, e, start)
		return nil
	}
}

// LoadAddress implements dns.Loader. The wait never fails, because a connection to the address loads it too.
func (l *Loader) LoadAddress(address netip.Addr) (wait func(context.Context)) {
	start := time.Now()
	var a *alias
	if to, ok := l.cfg.External.At(address); ok && to.Alias && to.Entry != nil {
		a = l.useAlias(address, to)
		address = to.Entry.VIP
	}
	e, _ := l.use("", address) // over the limit there is no entry
	if l.settled(e) {
		if a == nil {
			return nil
		}
		return func(ctx context.Context) { l.awaitAlias(ctx, a, dnsWait) }
	}
	return func(ctx context.Context) { l.awaitEnvoy(ctx, e, start) }
}

func (l *Loader) settled(e *entry) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return e == nil || e.loaded
}

// awaitEnvoy gives Envoy until dnsWait after start to accept a host.
func (l *Loader) awaitEnvoy(ctx context.Context, e *entry, start time.Time) {
	ctx, cancel := context.WithDeadline(ctx, start.Add(dnsWait))
	defer cancel()
	_ = l.await(ctx, e, func() bool { return e.loaded }) // the response goes out either way
}

// fail records that a query or a connection has failed, and returns why.
func (l *Loader) fail(target string, why error) error {
	if errors.Is(why, context.Canceled) {
		return why
	}
	l.mu.Lock()
	l.failures++
	l.failure = &workloadpb.LoadFailure{Target: target, Reason: why.Error(), TimeUnix: time.Now().Unix()}
	l.mu.Unlock()
	l.warn.Do(func() {
		l.cfg.Log.Warn("cannot load a host that the workload uses", "host", target, "err", why)
		l.failed.Ring()
	})
	return why
}

// LastFailure returns the latest failed load, or nil. The caller must not change it.
func (l *Loader) LastFailure() *workloadpb.LoadFailure {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failure
}

// WatchFailures signals a change of LastFailure at most once a second, as bell.Bell.Watch does.
func (l *Loader) WatchFailures(ctx context.Context) <-chan struct{} { return l.failed.Watch(ctx) }

// Stats returns the number of hosts loaded on demand, and of queries and connections that failed because their host was not.
func (l *Loader) Stats() (hosts, failures int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hosts.count(), l.failures
}
