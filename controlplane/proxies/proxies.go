// Package proxies keeps track of which workloads answer, on which ports, of what their Envoys have taken, and of the
// certificates their proxies were given ([Ledger]).
//
// Every proxy agent holds a stream to its control plane and reports facts on it, of
// its application and of its Envoy; the end of the stream is itself a report. What
// follows from reports, lost streams and time is decided by a machine without effects
// (machine.go); the [Tracker] around it owns the streams and the clock, and tells the
// owner of the state. What is told to people only, it keeps itself (facts.go). How far
// all of them are with a root of trust that is to replace another is decided by a second
// such machine (uptake.go), which the [Follower] feeds with reports and certificates. What
// only a proxy's Envoy knows, its agent is asked for ([Inspector]).
package proxies

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/identity"
)

// Config of a Tracker.
type Config struct {
	Logger *slog.Logger // nil: nothing is logged
	// Identify gives the workload at the other end of a call, from its certificate. Only Tracker.Report needs it.
	Identify func(context.Context) (mesh.WorkloadName, error)
	// Draining, if set, is called when a proxy announces a graceful shutdown.
	Draining func(mesh.ProxyID)
	// Snapshot and Watch are the owner's.
	Snapshot func() *world.Snapshot
	Watch    func(context.Context) <-chan struct{}
	// Send tells the owner.
	Send func(context.Context, ...mesh.Update) error
	// Grace is how long a workload whose stream ended stays as it was; 0 means 2 s.
	// It covers an agent that reconnects, and delays the news of one that died.
	Grace time.Duration
	// Reconnect is how long workloads known from disk have after a start, if all they have to do is to connect; 0 means
	// 15 s.
	Reconnect time.Duration
	// CertificateEnds is when the last certificate of a proxy ends, zero if that is not known; the Ledger's.
	CertificateEnds func(mesh.ProxyID) time.Time
	// Recorded tells whether the certificates that a proxy and its application use are in the ledger; others are renewed, for nobody knows what
	// they rest on. Nil: all are.
	Recorded func(mesh.WorkloadName, *Secrets) bool
	// Basis is what certificates rest on that are issued now, Reissue rings when that may be another.
	Basis   func() identity.Basis
	Reissue func(context.Context) <-chan struct{}
}

// Tracker serves workloadrpc.Health. Use New.
type Tracker struct {
	workloadrpc.UnimplementedHealthServer
	config   Config
	events   chan event
	stopped  chan struct{}
	streams  atomic.Uint64
	sessions sessions
	direct   *Streams // serves Report
	facts    ledger
	gateways gateways
	moved    chan allocate.MovedPod
}

// event is what a stream tells Run.
type event struct {
	kind   eventKind
	name   mesh.WorkloadName
	proxy  mesh.ProxyKind
	stream uint64
	report *workloadpb.HealthReport // of reported
	extra  time.Duration            // of ended: added to the grace period
}

type eventKind int

const (
	opened eventKind = iota
	reported
	ended
)

// New makes a tracker; Run must be called once.
func New(config Config) *Tracker {
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	if config.Grace == 0 {
		config.Grace = 2 * time.Second
	}
	if config.Reconnect == 0 {
		config.Reconnect = 15 * time.Second
	}
	t := &Tracker{config: config, events: make(chan event), stopped: make(chan struct{}), moved: make(chan allocate.MovedPod)}
	t.direct = NewStreams(StreamsConfig{Basis: config.Basis, Reissue: config.Reissue, Identify: func(ctx context.Context) (mesh.ProxyID, error) {
		name, err := config.Identify(ctx)
		return mesh.ProxyID{Kind: mesh.Sidecar, Namespace: name.Namespace, Instance: name.Name}, err
	}})
	t.direct.Attach(t.Sink(""))
	return t
}

// Run decides and tells the owner until ctx ends (its error is then nil) or the
// owner takes no more.
func (t *Tracker) Run(ctx context.Context) error {
	defer close(t.stopped)
	m := newMachine(t.config.Grace, t.config.Reconnect, func(name mesh.WorkloadName) time.Time {
		return t.config.CertificateEnds(mesh.ProxyID{Kind: mesh.Sidecar, Namespace: name.Namespace, Instance: name.Name})
	})
	changed := t.config.Watch(ctx)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		wait := time.Hour
		if at, ok := m.next(); ok {
			wait = time.Until(at)
		}
		timer.Reset(wait)
		var updates []mesh.Update
		select {
		case <-ctx.Done():
			return nil
		case e := <-t.events:
			updates = t.take(m, e, time.Now())
		case _, open := <-changed:
			if !open {
				changed = nil // ctx has ended
				continue
			}
			if s := t.config.Snapshot(); m.judges(s) {
				updates = m.published(time.Now(), s)
			}
		case now := <-timer.C:
			updates = m.passed(now)
			for _, u := range updates {
				if h := u.(mesh.SetHealth); !h.Ready {
					t.config.Logger.Info("workload stopped reporting its health", "workload", h.Name.String())
				}
			}
		}
		if len(updates) == 0 {
			continue
		}
		if err := t.config.Send(ctx, updates...); err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("publish workload health: %w", err)
		}
	}
}

func (t *Tracker) take(m *machine, e event, now time.Time) []mesh.Update {
	switch e.kind {
	case opened:
		m.opened(e.name, e.stream)
		t.facts.open(e.name, e.proxy, e.stream)
	case reported:
		t.facts.set(e.name, e.stream, factsOf(e.report))
		return m.reported(e.name, e.stream, facts{ready: e.report.GetReady(), ports: portsOf(e.report)})
	case ended:
		m.ended(now.Add(e.extra), e.name, e.stream)
		t.facts.end(e.name, e.stream)
	}
	return nil
}

// Report takes the reports of one sidecar's agent until its stream ends. A control plane uses [Streams] instead, which can
// also serve on a replica that has no Tracker.
func (t *Tracker) Report(stream workloadrpc.Health_ReportServer) error {
	return t.direct.Report(stream)
}
