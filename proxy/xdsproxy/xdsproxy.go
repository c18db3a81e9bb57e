// Package xdsproxy relays xDS from the control plane to the local Envoy. It adds the proxy's own secrets, and caches the last good
// configuration on disk, so that Envoy can restart while the control plane is down.
package xdsproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/identity"
	"isthmus.dev/isthmus/proxy/rewrite/priority"
	"isthmus.dev/isthmus/proxy/xdsproxy/ecds"
	"isthmus.dev/isthmus/trust/secretwatch"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/stream"
	"isthmus.dev/isthmus/xds/xdsname"
)

// tick is the Proxy's unit of time. It is woken by time only while something waits for it to pass: a thousand sidecars on few processors
// do nothing most of the time.
const tick = 100 * time.Millisecond

// Identity supplies the proxy's credentials, and receives the trust anchors that arrive with the configuration.
// *identity.Source implements and documents it.
type Identity interface {
	Current() *identity.Identity
	Rotated() <-chan struct{}
	SetAnchors(anchorPEM []byte) error
	Prefers(cachedPEM []byte) bool
}

// Envoy is the process that reads the configuration. *envoy.Supervisor implements and documents it.
type Envoy interface {
	PID() int64
	CheckVersion(*corev3.BuildVersion) error
}

// Config configures a Proxy.
type Config struct {
	Kind     mesh.ProxyKind
	StateDir string // holds the cache
	Identity Identity
	Uplink   *transport.Uplink
	Envoy    Envoy
	// Suspects, DeadPorts and Secrets may be nil. rewrites.go has their purposes and their order.
	Suspects, DeadPorts, Secrets Overlay
	Demand                       Demand  // nil: the proxy requests every host
	Direct, Tunnels, Upstreams   Rewrite // may be nil
	// Families adapts listeners and gateway addresses to the proxy's IP families. It may be nil.
	Families Overlay
	// SecretAPI returns where a sidecar reads the Secrets of its DestinationRules. It is nil outside Kubernetes.
	SecretAPI func() secretwatch.API
	// PortOffset, at most MaxPortOffset, is added to the ports of a sidecar's two listeners and of the agent's resolver.
	PortOffset uint16
	// Marked is set if Envoy's connections need its packet mark to bypass the traffic redirection.
	Marked bool
	// Names receives the DNS name table, with all records if it is a recordServer. It may be nil.
	Names interface{ SetTable(map[string]netip.Addr) }
	// Subscribers receive each complete configuration before Envoy does, from one goroutine. They must not block.
	Subscribers []func(xds.State)
	Log         *slog.Logger
}

// Proxy owns the configuration: it takes it from the control plane (link.go), publishes it for Envoy (publish.go), and
// acknowledges to the control plane what Envoy has acknowledged (verdict.go), so that make-before-break holds from end
// to end. It implements the ADS server that Envoy reads from (local.go).
type Proxy struct {
	publisher
	link      *link
	envoyLive atomic.Pointer[envoyReport]        // the latest report; nil: Envoy is not connected
	doubtful  atomic.Pointer[[]string]           // verdict.behind
	uptaken   atomic.Pointer[workloadpb.Secrets] // uptake.message
	doubted   bell.Bell                          // rung when either changes, or MovedSlots does
	moved     movedSlots
	counters  counters
	reports   chan envoyReport

	// Owned by run.
	client   *xds.Client
	verdict  *verdict
	uptake   uptake
	received map[string]bool // types of which something was received, or that were on disk
	reported int64           // counters.fromControlPlane at the last report to the Demand
}

// counters count what was transferred; for tests and people.
type counters struct {
	fromControlPlane atomic.Int64 // resources and removals
	toEnvoy          atomic.Int64 // resources and removals
	envoyStreams     atomic.Int64
}

// Stats is a snapshot of a Proxy's counters and of Envoy's latest report.
type Stats struct {
	Received, Sent int64 // resources and removals, from the control plane and to Envoy
	Stream         int64 // number of the stream on which Envoy last reported; 0 if it is disconnected
	Types          int   // resource types that Envoy requested on that stream
}

// New returns a Proxy that has no configuration yet.
func New(cfg Config) *Proxy {
	h := &Proxy{
		publisher: publisher{cfg: cfg, files: newFileSecrets(cfg.Log), padder: priority.New(), save: make(chan xds.State, 1)},
		link:      newLink(cfg.Uplink, cfg.features(), cfg.Log),
		reports:   make(chan envoyReport),
		client:    newClient(xds.State{}, cfg.types()),
		verdict:   newVerdict(),
		moved:     movedSlots{received: map[string]bool{}, accepted: map[string]bool{}},
		received:  map[string]bool{},
	}
	h.slots = ecds.New(cfg.Kind == mesh.Ingress)
	h.driver = h.newDriver()
	h.files.kube.api = cfg.SecretAPI
	if roots, err := systemRoots(); err == nil {
		h.system = []xds.Resource{roots}
	} else {
		cfg.Log.Error("cannot send the system CA bundle to envoy", "err", err)
	}
	h.tellDoubt()
	h.tellUptake()
	return h
}

// newClient takes all of every type from the control plane.
func newClient(state xds.State, types []string) *xds.Client {
	c := xds.NewClient(state)
	for _, t := range types {
		c.Subscribe(t, xds.Wildcard)
	}
	return c
}

// Load takes the last good configuration from disk, if there is one. Call it before Run.
func (h *Proxy) Load() {
	state, ok, err := ReadCache(h.cfg.StateDir)
	if err != nil {
		h.cfg.Log.Warn("ignoring the cached last good configuration", "err", err)
	}
	if !ok {
		return
	}
	h.client = newClient(state, h.cfg.types())
	for _, t := range xds.Types {
		h.received[t] = true
	}
	if pem, _ := anchorsOf(state); h.cfg.Identity.Prefers(pem) { // none if they cannot be read
		h.believe(state)
	}
	h.publishKnown()
	for _, t := range xds.Types {
		h.applied(t)
	}
	h.followDemand(false)
}

// believe verifies the control plane by the anchors of a configuration from now on, if it has any.
func (h *Proxy) believe(state xds.State) {
	pem, err := anchorsOf(state)
	if err == nil && len(pem) > 0 {
		err = h.cfg.Identity.SetAnchors(pem)
	}
	if err != nil {
		h.cfg.Log.Warn("cannot update the trust anchors for the control plane, keeping the previous ones", "err", err)
	}
}

// Run follows the control plane and updates the cache until ctx ends. It fails if a port that Envoy needs is in use.
func (h *Proxy) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	overlaid := h.watchOverlays(ctx, group)
	group.Go(func() error { return h.run(ctx, overlaid) })
	group.Go(func() error { return h.persist(ctx) })
	return group.Wait()
}

// run owns the configuration until ctx ends.
func (h *Proxy) run(ctx context.Context, overlaid <-chan struct{}) error {
	h.link.connect(ctx)
	defer h.link.close()
	defer h.files.kube.close()
	var passed <-chan time.Time // nil: nothing waits for time to pass
	var poll <-chan time.Time   // nil: no certificate file is in use
	var demanded <-chan struct{}
	if h.cfg.Demand != nil {
		demanded = h.cfg.Demand.Watch(ctx)
	}
	for {
		if poll == nil && len(h.files.secrets) > 0 {
			poll = time.After(h.files.interval)
		}
		if passed == nil && (h.verdict.waits() || h.dirty > 0) {
			passed = time.After(tick)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case e := <-h.link.events:
			h.take(e)
		case <-h.link.retry:
			h.link.connect(ctx)
		case <-h.cfg.Identity.Rotated():
			h.publishKnown()
			h.link.renew()
		case <-overlaid:
			h.publishKnown()
		case <-h.unpad:
			h.publishKnown()
		case <-demanded:
			h.link.hurry()
		case r := <-h.reports:
			if err := h.observe(r); err != nil {
				return err
			}
		case <-poll:
			if poll = nil; h.files.reload() {
				h.publishKnown()
			}
		case e := <-h.files.kube.follow(ctx):
			h.files.kube.record(e)
			if h.files.reload() {
				h.publishKnown()
			}
		case <-passed:
			passed = nil
			h.verdict.tick(tick)
			h.persistSoon(tick, h.client.State(), !slices.ContainsFunc(xds.Types[:], h.client.Pending))
		}
		h.settle()
	}
}

// settle does what follows from an event.
func (h *Proxy) settle() {
	answers := h.answers()
	h.followDemand(len(answers) > 0)
	h.link.send(answers...)
	h.tellDoubt()
	h.tellUptake()
	h.tellMoved()
}

// take takes what happened on the stream to the control plane.
func (h *Proxy) take(e linkEvent) {
	switch {
	case e.stream != nil:
		h.link.opened(e.stream)
		h.verdict.connected()
		h.tellDoubt() // before the control plane takes anything for acknowledged
		h.link.send(h.firstRequests()...)
	case e.served:
		h.link.heard()
	case e.message != nil && h.link.abandoned:
		h.link.disconnect()
	case e.message != nil:
		h.link.heard()
		h.receive(stream.Response(e.message))
	default:
		h.link.lost(e.err)
	}
}

// receive applies one response. A response that is not well formed is refused at once.
func (h *Proxy) receive(resp xds.Response) {
	h.compareEndpoints(resp)
	if err := h.client.Receive(resp); err != nil {
		h.cfg.Log.Warn("rejected an xDS response from the control plane", "type", resp.TypeURL, "err", err)
		if req, ok := h.client.Nack(resp.TypeURL, err.Error()); ok {
			h.link.send(req)
		}
		return
	}
	h.counters.fromControlPlane.Add(int64(len(resp.Resources) + len(resp.Removed)))
	h.received[resp.TypeURL] = true
	h.publishKnown()
	h.applied(resp.TypeURL)
	if resp.TypeURL != xds.SecretType {
		return
	}
	h.believe(h.client.State())
	if p := h.published.Load(); p != nil {
		h.uptake.given(p.sequence)
	}
}

// applied notes that the publication has the newest of a type.
func (h *Proxy) applied(typeURL string) {
	if p := h.published.Load(); p != nil {
		h.verdict.received(typeURL, p.sequence)
	}
}

// publishKnown publishes what is known once every type is, so that an empty one is truly empty. Envoy is told nothing
// before: an empty answer for listeners would make it live while it serves nothing.
func (h *Proxy) publishKnown() {
	if !slices.ContainsFunc(xds.Types[:], func(t string) bool { return !h.received[t] }) {
		h.publish(h.client.State())
	}
}

// observe takes a report about Envoy's stream. The error ends the agent: a port that another process has does not become
// free by waiting, and a proxy that looks alive without it would hide that.
func (h *Proxy) observe(r envoyReport) error {
	if !h.verdict.report(r) {
		return nil
	}
	h.uptake.report(r)
	if r.gone {
		h.envoyLive.Store(nil)
		return nil
	}
	h.envoyLive.Store(&r)
	// An ingress gateway's ports are those that people write in Gateways: the others go on. So do an edge proxy's other imports.
	if s, _ := r.status(xds.ListenerType); strings.Contains(s.Nack, addressInUse) && h.cfg.Kind != mesh.Ingress && h.cfg.Kind != mesh.Edge {
		err := fmt.Errorf("envoy cannot listen: %s", strings.TrimSpace(s.Nack))
		return hint.Wrap(hint.Code(err, "port_in_use"), "stop the process that uses the port (find it with ss -ltnp), then restart the proxy")
	}
	return nil
}

// addressInUse is how Envoy reports EADDRINUSE of a listener.
const addressInUse = "Address already in use"

// answers gives the acknowledgements and refusals that are due to the control plane.
func (h *Proxy) answers() []xds.Request {
	var out []xds.Request
	changed := false
	for _, t := range h.cfg.types() {
		if !h.client.Pending(t) {
			if refused, why := h.verdict.afterthought(t); len(refused) > 0 {
				if req, ok := h.rejectLate(t, refused, why); ok {
					out = append(out, req)
					h.verdict.note(t, refused)
				}
			}
			continue
		}
		refused, why, due := h.verdict.answer(t)
		if !due {
			continue
		}
		atFault := h.client.Touched(t, refused)
		if len(atFault) == 0 {
			// Acknowledging a resource withdraws its rejection. If Envoy has restarted and rejects it later, that is news again.
			if len(h.client.Touched(t, h.verdict.told[t])) > 0 {
				h.verdict.note(t, nil)
			}
			if req, ok := h.client.Ack(t); ok {
				out = append(out, req)
			}
			continue
		}
		if req, ok := h.client.Nack(t, why, atFault...); ok {
			out = append(out, req)
			changed = true
			h.uptake.back = h.uptake.back || t == xds.SecretType
			h.verdict.note(t, atFault)
		}
	}
	if changed {
		h.publishKnown() // without what Envoy refused
	}
	return out
}

// rejectLate returns the request that reports resources which Envoy rejected after they were acknowledged or cached.
// A NACK can name only the last response, which need not have them. So it requests them again, to reject that response.
func (h *Proxy) rejectLate(typeURL string, refused []string, why string) (xds.Request, bool) {
	if typeURL == xds.SecretType { // some are the agent's own
		return h.client.Nack(typeURL, why)
	}
	again := slices.DeleteFunc(slices.Clone(refused), func(name string) bool {
		_, has := h.client.State().Get(typeURL, name)
		return !has
	})
	// The server resends a name that is unsubscribed while the wildcard covers it.
	return xds.Request{TypeURL: typeURL, Unsubscribe: again}, len(again) > 0
}

// tellDoubt makes the types in doubt known to whoever reports them.
func (h *Proxy) tellDoubt() {
	now := h.verdict.behind()
	if before := h.doubtful.Load(); before == nil || !slices.Equal(*before, now) {
		h.doubtful.Store(&now)
		h.doubted.Ring()
	}
}

// tellUptake makes known what Envoy shows and verifies by. That of an east-west gateway does neither: what there is for it
// counts.
func (h *Proxy) tellUptake() {
	if p := h.published.Load(); p != nil && h.cfg.Kind == mesh.EastWest {
		h.uptake.taken = p.secretIDs
	}
	now := h.uptake.message()
	if before := h.uptaken.Load(); before == nil || !proto.Equal(before, now) {
		h.uptaken.Store(now)
		h.doubted.Ring()
	}
}

// Behind are the types of which Envoy may have less than the control plane was told.
func (h *Proxy) Behind() []string { return *h.doubtful.Load() }

// Secrets returns the certificate and trust anchors that Envoy has acknowledged. The caller must not change them.
func (h *Proxy) Secrets() *workloadpb.Secrets { return h.uptaken.Load() }

// Watch signals each change of Behind, MovedSlots or Secrets, as bell.Bell.Watch does.
func (h *Proxy) Watch(ctx context.Context) <-chan struct{} { return h.doubted.Watch(ctx) }

// Connected reports whether the control plane is responding.
func (h *Proxy) Connected() bool { return h.link.live.Load() }

// Stats returns the current counters.
func (h *Proxy) Stats() Stats {
	r := cmp.Or(h.envoyLive.Load(), &envoyReport{})
	return Stats{Received: h.counters.fromControlPlane.Load(), Sent: h.counters.toEnvoy.Load(), Stream: r.stream, Types: len(r.types)}
}

// report tells run about Envoy.
func (h *Proxy) report(r envoyReport) {
	select {
	case h.reports <- r:
	case <-h.link.closed:
	}
}

// Listeners tells why Envoy does not have its listeners, nil when it has.
func (h *Proxy) Listeners() error {
	if h.published.Load() == nil {
		return errors.New("no configuration received from the control plane yet, and none is cached")
	}
	report := h.envoyLive.Load()
	if report == nil {
		return errors.New("envoy is not connected to its agent")
	}
	switch s, ok := report.status(xds.ListenerType); {
	case !ok:
		return errors.New("envoy has not requested listeners yet")
	case slices.ContainsFunc(s.Refused, func(name string) bool { return name != xdsname.Probe }):
		return fmt.Errorf("envoy rejected listeners %v: %s", s.Refused, s.Nack)
	case s.Acked == "" && s.Version != "":
		return errors.New("envoy has not accepted its listeners yet")
	}
	return nil
}
