// Package health checks Envoy and the application, and owns the proxy's readiness and draining state. It exposes the result to
// the control plane, to the kubelet and on the agent's socket.
package health

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/envoy"
	"isthmus.dev/isthmus/proxy/tcpconn"
	"isthmus.dev/isthmus/xds"
)

// besideKubelet is how many times rarer looks are where the kubelet says who is ready: what they find is only for people then.
const besideKubelet = 30

// silencesDown is how many checks in a row the Envoy of a gateway may miss before it is withdrawn: about 9 s.
const silencesDown = 5

// XDS is the state of Envoy's configuration. *xdsproxy.Proxy implements and documents it.
type XDS interface {
	State() xds.State
	Listeners() error
	Behind() []string
	MovedSlots() (names []string, batch uint64)
	Secrets() *workloadpb.Secrets
	Watch(context.Context) <-chan struct{}
}

// Loads reports hosts that could not be loaded. *ondemand.Loader implements and documents it.
type Loads interface {
	LastFailure() *workloadpb.LoadFailure
	WatchFailures(context.Context) <-chan struct{}
}

// IPv6 reports whether the proxy can connect to gateways over IPv6. *dualstack.Adapter implements and documents it.
type IPv6 interface {
	Usable() bool
	Watch(context.Context) <-chan struct{}
}

// Tunnels reports on an east-west gateway's tunnels. *hubtunnel.Service implements and documents it.
type Tunnels interface {
	Report() *workloadpb.TunnelReport
	Watch(context.Context) <-chan struct{}
}

// Config configures a Monitor.
type Config struct {
	Kind    mesh.ProxyKind
	Probe   mesh.Probe // how the application's ports are checked
	Kubelet bool       // the kubelet decides readiness, so checks run less often
	Envoy   *envoy.Admin
	XDS     XDS
	Loads   Loads   // may be nil
	IPv6    IPv6    // may be nil
	Tunnels Tunnels // may be nil
	// InUse returns the certificates and bundles that the application has from the Workload API.
	InUse func() (serials, bundles []string)
	// Captured fails while clients would reach the application without the proxy. It may be nil.
	Captured func() error
	Log      *slog.Logger
}

// Monitor looks at Envoy and at the application, whether a control plane listens or not, and keeps what it found.
type Monitor struct {
	cfg       Config
	prober    *prober
	sockDiag  error // why the agent cannot use sock_diag
	drainOnce sync.Once
	draining  chan struct{}                           // closed by Drain
	crashed   atomic.Bool                             // the drain follows a crash of the application
	round     atomic.Uint32                           // see NextDrainRound
	rounds    bell.Bell                               // rung when round changes
	report    atomic.Pointer[workloadpb.HealthReport] // nil: not looked yet
	changed   bell.Bell                               // rung when report changes

	// Owned by Run.
	ports    readiness
	apps     []app
	scanned  string // version of the clusters that apps are from
	counted  map[uint16]usage
	silences int // how often in a row Envoy did not answer in time
	closed   closedPorts
	sockets  *workloadpb.Listening // see HealthReport.listening
}

// New returns a Monitor that has not checked anything yet.
func New(cfg Config) *Monitor {
	return &Monitor{cfg: cfg, prober: newProber(cfg.Probe), sockDiag: tcpconn.Probe(), draining: make(chan struct{})}
}

// Run looks until ctx ends.
func (h *Monitor) Run(ctx context.Context) error {
	doubted := h.cfg.XDS.Watch(ctx)
	draining, rounds := h.draining, h.rounds.Watch(ctx)
	var loadFailed <-chan struct{}
	if h.cfg.Loads != nil {
		loadFailed = h.cfg.Loads.WatchFailures(ctx)
	}
	var routed <-chan struct{}
	if h.cfg.IPv6 != nil {
		routed = h.cfg.IPv6.Watch(ctx)
	}
	var tunnelled <-chan struct{}
	if h.cfg.Tunnels != nil {
		tunnelled = h.cfg.Tunnels.Watch(ctx)
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	var sockets <-chan time.Time
	if h.cfg.Kind == mesh.Sidecar && !h.prober.asks() {
		sockets = time.After(backoff.UntilBeat(listenEvery))
	} else {
		h.sockets = &workloadpb.Listening{}
	}
	defer h.prober.background.Wait()
	why := errors.New("the proxy is starting")
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-timer.C:
			pause := probeSoon // what is missing may come at any moment
			if why = h.look(ctx); why == nil {
				pause = h.ports.pause()
			}
			if h.cfg.Kubelet {
				pause *= besideKubelet
			}
			timer.Reset(backoff.UntilBeat(pause))
		case <-sockets:
			h.scan()
			h.sockets, sockets = h.closed.read(h.apps, time.Now()), time.After(backoff.UntilBeat(listenEvery))
		case <-draining:
			draining, why = nil, errDraining // said once, at once
		case <-rounds:
		case <-loadFailed:
		case <-routed:
		case <-tunnelled:
		case _, open := <-doubted:
			if !open {
				return ctx.Err()
			}
		}
		now := h.compose(why)
		if before := h.report.Load(); !proto.Equal(before, now) {
			h.report.Store(now)
			h.changed.Ring()
		}
	}
}

// look looks once; the error tells why the proxy does not serve.
func (h *Monitor) look(ctx context.Context) error {
	if err := h.configured(); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, envoy.AdminTimeout)
	defer cancel()
	switch err := h.cfg.Envoy.Ready(limited); {
	case err == nil:
		h.silences = 0
	case errors.Is(err, context.DeadlineExceeded):
		h.silences = min(h.silences+1, silencesDown)
	default:
		return err
	}
	if h.cfg.Captured != nil {
		if err := h.cfg.Captured(); err != nil {
			return err
		}
	}
	h.scan()
	var numbers []uint16
	for _, a := range h.apps {
		numbers = append(numbers, a.address.Port())
	}
	h.ports.serve(numbers)
	h.probe(ctx, limited)
	return nil
}

// scan updates apps from Envoy's clusters.
func (h *Monitor) scan() {
	if state := h.cfg.XDS.State(); state.Version(xds.ClusterType) != h.scanned {
		h.apps, h.scanned = appsOf(state), state.Version(xds.ClusterType)
	}
}

// probe checks each port of the application.
func (h *Monitor) probe(ctx, limited context.Context) {
	if len(h.apps) == 0 {
		return
	}
	var counts map[uint16]usage
	if h.silences == 0 && h.prober.asks() {
		counts, _ = readTraffic(limited, h.cfg.Envoy, h.apps) // without counts every port is asked
	}
	type found struct {
		outcome  outcome
		loopback bool
	}
	results := make([]found, len(h.apps))
	var asked sync.WaitGroup
	for i, a := range h.apps {
		if n := a.address.Port(); counts[n].flows(h.counted[n]) {
			results[i].outcome = h.prober.underTraffic(ctx, a)
			continue
		}
		h.prober.collect(a) // the result of a new probe supersedes it
		asked.Go(func() { results[i].outcome, results[i].loopback = h.prober.look(ctx, a) })
	}
	asked.Wait()
	if ctx.Err() != nil {
		return // nobody's fault
	}
	h.counted = counts
	for i, a := range h.apps {
		h.ports.looked(a.address.Port(), results[i].outcome, results[i].loopback)
	}
}

// secrets are what Envoy has acknowledged, and what applications use.
func (h *Monitor) secrets() *workloadpb.Secrets {
	s := proto.CloneOf(h.cfg.XDS.Secrets())
	s.Application, s.Bundles = h.cfg.InUse()
	return s
}

// compose makes a report of what was found.
func (h *Monitor) compose(why error) *workloadpb.HealthReport {
	report := &workloadpb.HealthReport{Behind: h.cfg.XDS.Behind(), Secrets: h.secrets(), Ipv6: h.cfg.IPv6 != nil && h.cfg.IPv6.Usable()}
	report.MovedSlots, report.MovedBatch = h.cfg.XDS.MovedSlots()
	report.Listening = h.sockets
	if h.sockDiag != nil {
		report.SockDiagError = h.sockDiag.Error()
	}
	if h.cfg.Loads != nil {
		report.LoadFailure = h.cfg.Loads.LastFailure()
	}
	if h.cfg.Tunnels != nil {
		report.Tunnels = h.cfg.Tunnels.Report()
	}
	if why != nil {
		report.Message = why.Error()
		if errors.Is(why, errDraining) {
			report.DrainRound = h.round.Load()
			if h.crashed.Load() {
				report.Message = "the application crashed" // the control plane takes "draining" for a planned stop
			}
		}
		return report
	}
	stuck := h.silences >= missesDown
	report.Ports = h.ports.report(stuck)
	var down, busy []string
	for _, p := range report.Ports {
		switch text := fmt.Sprint(p.Port); {
		case p.LoopbackOnly:
			down = append(down, text+" (it listens on 127.0.0.1 only)")
		case p.State == workloadpb.PortHealth_STATE_DOWN:
			down = append(down, text)
		case p.State == workloadpb.PortHealth_STATE_BUSY:
			busy = append(busy, text)
		}
	}
	switch {
	case stuck:
		report.Message = "envoy is not responding"
	case len(down) > 0:
		report.Message = "the application is not responding on port " + strings.Join(down, ", ")
	case len(busy) > 0:
		report.Message = "the application is busy on port " + strings.Join(busy, ", ")
	}
	// A proxy without an application speaks for itself. It has no busy state, so it is withdrawn later.
	report.Ready = len(report.Ports) > len(down) || len(report.Ports) == 0 && h.silences < silencesDown
	return report
}

// errDraining is why a proxy that drains does not serve.
var errDraining = errors.New("draining")

// Ready tells why the proxy does not serve; nil when it does.
func (h *Monitor) Ready(ctx context.Context) error {
	if err := h.configured(); err != nil {
		return err
	}
	return h.cfg.Envoy.Ready(ctx)
}

// Serving is Ready, except that a rejected update is no error: Envoy keeps its previous listeners, and one bad update must
// not withdraw every pod.
func (h *Monitor) Serving(ctx context.Context) error {
	if err := h.configured(); errors.Is(err, errDraining) {
		return err
	}
	return h.cfg.Envoy.Ready(ctx)
}

// configured tells why the proxy is not to serve, as far as Envoy need not be asked.
func (h *Monitor) configured() error {
	select {
	case <-h.draining:
		return errDraining
	default:
	}
	return h.cfg.XDS.Listeners()
}

// Drain fails the health and asks clients to go elsewhere; the proxy goes on serving.
func (h *Monitor) Drain(ctx context.Context) {
	h.drainOnce.Do(func() {
		close(h.draining)
		// Envoy asks HTTP clients to reconnect. With skip_exit its listeners stay open, however long the drain takes.
		query := "graceful&skip_exit"
		switch h.cfg.Kind {
		case mesh.EastWest:
			return // it does not see HTTP
		case mesh.Sidecar:
			query += "&inboundonly" // the application still sends requests
		}
		if err := h.cfg.Envoy.Post(ctx, "/drain_listeners?"+query); err != nil {
			h.cfg.Log.Warn("cannot drain envoy", "err", err)
		}
	})
}

// NextDrainRound asks the control plane to make other clusters reconnect. It is for an east-west gateway that drains.
func (h *Monitor) NextDrainRound() {
	h.round.Add(1)
	h.rounds.Ring()
}

// stopAccepting closes the listeners of a proxy that drains. Open connections continue.
func (h *Monitor) stopAccepting(ctx context.Context) {
	if !errors.Is(h.configured(), errDraining) {
		return
	}
	if err := h.cfg.Envoy.Post(ctx, "/drain_listeners"); err != nil {
		h.cfg.Log.Warn("cannot close envoy's listeners", "err", err)
	}
}

// Register adds the health routes of the agent's socket:
//
//	GET  /ready   200 when Envoy is live with its listeners, 503 with the reason otherwise
//	POST /drain   fail the health and send clients elsewhere; the proxy goes on until it is stopped. ?crashed=true gives the cause
//	GET  /health  what the control plane is told: a workloadpb.HealthReport in JSON; 503 before the first look
func (h *Monitor) Register(mux *http.ServeMux) {
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, r *http.Request) { answer(w, h.Ready(r.Context())) })
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, _ *http.Request) {
		report := h.report.Load()
		if report == nil {
			http.Error(w, "no health check has run yet", http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		text, err := protojson.Marshal(report)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		_, _ = w.Write(text) // the client went: there is nobody to tell
	})
	mux.HandleFunc("POST /drain", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("crashed") == "true" {
			h.crashed.Store(true)
		}
		h.Drain(r.Context())
		fmt.Fprintln(w, "draining")
	})
}

// answer responds to a readiness request: 200 if err is nil, otherwise 503 with the reason.
func answer(w http.ResponseWriter, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ready")
}
