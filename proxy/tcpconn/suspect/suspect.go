// Package suspect steers a proxy's new requests away from peers that are silent or dead, and later gives up on those in flight.
//
// A [Detector] asks the kernel which of Envoy's connections wait for a reply (sockets.go), and probes their peers on
// connections of its own (probe.go). A peer that answers neither is a suspect until a later probe succeeds (machine.go).
// So is a peer that fails a request (attempts.go) and then refuses the probe.
// Envoy learns of suspects through the endpoints that the agent serves to it (overlay.go), so no control plane is involved.
// A suspect's silent HTTP/2 connections are reset before Envoy's own PING timeout would end them (giveup.go).
// So are those without progress, which lets that timeout be long enough for a slow link (patience.go).
// docs/design/routing.md#failure-detection gives the reasons.
//
// The control plane writes a PING timeout of 24 s, and the agent raises it to two minutes for the Envoy clusters whose connections it
// ends. An agent that cannot end connections, or one of an earlier release, leaves the 24 s. A gap in this logic thus costs two
// minutes. One such gap is a pod's port that two Services share, if only one of them has PINGs.
//
// Rejected alternatives:
//   - Short timeouts only. They fail POSTs under a CPU limit, and each reconnect adds load.
//   - A timeout that only the agent enforces. It cannot tell every socket's protocol, so it misses dead peers for minutes, or cuts
//     healthy ones.
//   - Ejection only. A large request cannot be retried, and a gateway can have more slots than a request has retries.
//   - Active health checks. Every client would check every endpoint all the time.
//   - Polling Envoy's /clusters. Its cost grows with the mesh, and it mistakes a slow application for a silent sidecar.
//   - TCP_USER_TIMEOUT. The kernel of a frozen process still acknowledges packets.
//   - Rarer PINGs within a cluster. Quiet streams would fail later, and a local handshake takes little time.
//   - Only smaller buffers ahead of a PING. Each upload adds to the queue, so no size suits every link.
package suspect

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/proxy/tcpconn/reset"
	"isthmus.dev/isthmus/xds"
)

// maxFailures is how many reports may wait for Run.
const maxFailures = 64

// Config configures a Detector.
type Config struct {
	// Marked is set if probes need Envoy's packet mark to bypass the traffic redirection.
	Marked bool
	// Reset ends Envoy's connections. It may be empty.
	Reset reset.Socket
	// IPv6 reports whether Envoy may have IPv6 connections. Listing them doubles the cost of a scan. It may be nil.
	IPv6 func() bool
	Log  *slog.Logger
}

// Detector finds the silent peers of one Envoy, which must run in the agent's network namespace.
type Detector struct {
	cfg           Config
	config        atomic.Pointer[xds.State] // as the control plane sent it; nil before the first
	marks         atomic.Pointer[marks]
	changed       bell.Bell
	slots         slotTable
	failed        chan failure
	overlay       overlay // owned by the Driver's goroutine
	resetFailures rate.Sometimes
}

// New returns a Detector that suspects no peer.
func New(cfg Config) *Detector {
	d := &Detector{cfg: cfg, failed: make(chan failure, maxFailures), resetFailures: rate.Sometimes{Interval: time.Minute}}
	d.marks.Store(&marks{})
	return d
}

// Steps implements xdsproxy.Rewrite.
func (d *Detector) Steps() []rewrite.Step {
	prepare := func(pass *rewrite.Pass) {
		state := pass.State
		d.config.Store(&state)
		d.overlay.use(pass, d.marks.Load())
	}
	steps := []rewrite.Step{{Prepare: prepare, Each: rewrite.Funcs{xds.EndpointType: d.overlay.mark}}}
	lister := newLister()
	defer lister.close()
	if _, err := lister.list(); err != nil || d.cfg.Reset == "" { // only Envoy can end connections here
		return steps
	}
	p := &patience{unwatched: map[string]bool{}}
	return append(steps, rewrite.Step{Prepare: p.follow, Each: rewrite.Funcs{xds.ClusterType: rewrite.Try(p.raise)}})
}

// Watch signals when the steps would give another result, as bell.Bell.Watch does.
func (d *Detector) Watch(ctx context.Context) <-chan struct{} { return d.changed.Watch(ctx) }

// Suspects returns the number of endpoints and gateway addresses that are suspected.
func (d *Detector) Suspects() int { return len(d.marks.Load().suspects) }

// Run detects until ctx ends.
func (d *Detector) Run(ctx context.Context) error {
	var probes sync.WaitGroup
	defer probes.Wait()
	lister, peers := newLister(), &directory{slots: &d.slots}
	defer lister.close()
	m, results := newMachine(peers), make(chan result)
	var pace pace
	failures := rate.Sometimes{Interval: time.Hour}
	timer := time.NewTimer(idleScanInterval)
	defer timer.Stop()
	packets, scanned := uint64(0), time.Time{} // at the last scan
	start := func(all []probe) {
		for _, p := range all {
			probes.Go(func() {
				select {
				case results <- p.run(ctx, d.cfg.Marked):
				case <-ctx.Done():
				}
			})
		}
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case r := <-results:
			m.probed(r)
		case f := <-d.failed:
			if state := d.config.Load(); state != nil {
				peers.use(*state)
			}
			start(m.failed(time.Now(), f))
		case <-timer.C:
			if sent := packetsSent(); m.need() != resting || sent != packets || time.Since(scanned) >= silentScanInterval {
				packets, scanned = sent, time.Now()
			} else {
				timer.Reset(backoff.UntilBeat(idleScanInterval))
				continue
			}
			if state := d.config.Load(); state != nil {
				peers.use(*state)
			}
			lister.ipv6 = d.cfg.IPv6 != nil && d.cfg.IPv6()
			var sockets []socket
			var err error
			pace.record(cpuTime(func() { sockets, err = lister.list() }))
			if err != nil {
				failures.Do(func() {
					d.cfg.Log.Warn("cannot watch connections; requests avoid an unresponsive peer only after its connections time out", "err", err)
				})
			}
			d.slots.retain(sockets)
			start(m.scan(time.Now(), sockets))
			if dead := m.giveUp(time.Now(), sockets); len(dead) > 0 && d.cfg.Reset != "" {
				probes.Go(func() { d.giveUp(ctx, dead) })
			}
			timer.Reset(pace.interval(m.need()))
		}
		if next, changed := m.marks(); changed {
			d.publish(next)
		}
	}
}

func (d *Detector) giveUp(ctx context.Context, dead []reset.Target) {
	if count, err := d.cfg.Reset.Reset(ctx, dead); count > 0 {
		d.cfg.Log.Warn("closed connections to an unresponsive peer", "connections", count)
	} else if err != nil && ctx.Err() == nil {
		d.resetFailures.Do(func() { d.cfg.Log.Warn("cannot close connections to an unresponsive peer", "err", err) })
	}
}

func (d *Detector) publish(next *marks) {
	before := d.marks.Swap(next)
	d.changed.Ring()
	for p := range next.suspects {
		if before.suspects[p] == cleared {
			d.cfg.Log.Warn("peer is unresponsive, sending new requests to other endpoints", "peer", p)
		}
	}
	for p := range before.suspects {
		if next.suspects[p] == cleared {
			d.cfg.Log.Info("peer is no longer suspected", "peer", p)
		}
	}
}

// peer is something that Envoy can be steered away from.
type peer struct {
	// cluster is set for a gateway address and for a slot: it names the other cluster.
	cluster string
	// address is that of a gateway, or of an endpoint that Envoy dials directly.
	address netip.AddrPort
	// slot is the endpoint ID that the control plane gave a slot.
	slot string
}

func (p peer) isGateway() bool { return p.cluster != "" && p.slot == "" }

// String names the peer in logs.
func (p peer) String() string {
	switch {
	case p.slot != "":
		return "slot " + p.slot + " of cluster " + p.cluster
	case p.isGateway():
		return "gateway " + p.address.String() + " of cluster " + p.cluster
	}
	return "endpoint " + p.address.String()
}
