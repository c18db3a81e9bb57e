// Package agent is what stands beside an Envoy: it gets and renews the proxy's identity, fetches its configuration from
// the control plane and keeps the last good one on disk, hands both to Envoy over a local ADS stream, and runs Envoy
// itself. While the control plane is dead, everything goes on, and Envoy can even be restarted.
//
// The parts, each a goroutine of Run (or a few) and a file:
//
//	identity.go  the key and certificates: first from a token, later by the one there is
//	projected.go   the first by what Kubernetes gives a pod
//	renew.go     when they are renewed
//	hub.go       the owner of the configuration, of three parts:
//	link.go        the stream to the control plane
//	verdict.go     what may be acknowledged on it (pure)
//	publish.go     what Envoy, the name server and the disk get
//	secrets.go     which anchors and which certificate Envoy has acknowledged (pure)
//	local.go     the ADS socket that Envoy reads from
//	reports.go   what Envoy says there of its connections, and which of them are closed
//	entries.go   what it says there of single calls, for whoever wants to know (read by proxy/entry)
//	runtime.go   what can be switched in an Envoy that runs
//	telling.go   how calls are counted, logged and traced, as the control plane says
//	writer.go    access logs (their lines: proxy/line)
//	cache.go     the last good configuration on disk
//	envoy.go     Envoy as a child process
//	admin.go     the agent's own HTTP socket
//	health.go    what the proxy and its application are able to do, reported to the control plane
//	readiness.go   which ports answer (pure)
//	probe.go       how they are asked
//	kubelet.go   what the kubelet asks: whether the proxy is ready, and how the application is
//	scrape.go    the page for Prometheus: what Envoy counts about calls (proxy/metrics), and what the agent has to say
//	tap.go       single calls, for who watches them in the control plane
//	inspect.go   what the control plane asks about Envoy
//	keyless.go     no private key in an answer
//	application.go  an identity for the program beside the proxy (served by proxy/spiffe)
package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/levels"
	"isthmus.dev/isthmus/internal/transport"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/metrics/collector"
	"isthmus.dev/isthmus/proxy/signals"
	"isthmus.dev/isthmus/trust/store"
)

// Names answers the mesh's names in the pod; proxy/dns does.
type Names interface {
	SetTable(addresses map[string]netip.Addr)
}

// Config of an Agent.
type Config struct {
	Kind                mesh.ProxyKind
	Instance, Namespace string
	// Zone is for people who read Envoy's output.
	Zone string
	// RunDir is the cluster's folder of sockets; it gets proxy/<instance>/.
	RunDir string
	// ControlPlane is where the control plane is; the zero Address means the socket workload.sock in RunDir.
	ControlPlane transport.Address
	// StateDir (0700) keeps the key, the certificates and the last good configuration.
	StateDir string
	// Token is an encoded workload.Token. It may be empty when StateDir has an identity that is valid or can be renewed.
	Token []byte
	// Projected is the folder by which a pod of Kubernetes gets its first identity, in the place of Token; see mesh.RootMap.
	Projected string
	// Envoy is the path of the program. Its output goes to EnvoyLog; nil means os.Stderr.
	Envoy    string
	EnvoyLog io.Writer
	// Concurrency is the number of Envoy's worker threads; 0 means 1.
	Concurrency int
	// Drain is how long an orderly end waits for connections to finish; 0 means 5 s.
	Drain time.Duration
	// Kubelet is the address at which the kubelet asks about the proxy and, by Probes, the application; empty: nowhere.
	Kubelet string
	// Probes are the application's own, by the path under which the kubelet asks for each.
	Probes map[string]Probe
	// Unmarked says that Envoy's connections are told from the application's by their user: there is no capability to mark them.
	Unmarked bool
	// NoSourceLimit turns off an east-west gateway's limit per source address, for a load balancer that hides the sources.
	NoSourceLimit bool
	// Probe is how the application is asked whether it answers.
	Probe mesh.Probe
	// WorkloadAPI serves the SPIFFE Workload API to the application, at svid.sock beside the other sockets, for
	// programs of this process's user.
	WorkloadAPI bool
	// WorkloadSocket is where it is served instead, to programs of every user that can connect there; empty: nowhere else.
	WorkloadSocket string
	// Metrics is the address at which Prometheus finds the proxy's page, as ":15020"; empty: nowhere. Who can connect to it
	// can read it.
	Metrics string
	// Application is the application's own page, which is added to that.
	Application ApplicationPage
	// Names is told the mesh's names; nil: nobody asks.
	Names Names
	Log   *slog.Logger // required

	// listening, if set, makes the listener for Envoy, so that a test can cut Envoy's connections.
	listening func(path string) (net.Listener, error)
}

// Validate names the field that is wrong.
func (c *Config) Validate() error {
	if err := c.proxy().Validate(); err != nil {
		return err
	}
	switch {
	case c.RunDir == "" || c.StateDir == "" || c.Envoy == "":
		return errors.New("the socket directory, the state directory and the path of Envoy are required")
	case c.Log == nil:
		return errors.New("a logger is required")
	}
	return c.Application.validate(c.Metrics)
}

func (c *Config) proxy() mesh.ProxyID {
	return mesh.ProxyID{Kind: c.Kind, Namespace: c.Namespace, Instance: c.Instance}
}

// Agent runs one proxy.
type Agent struct {
	cfg      Config
	started  time.Time
	sockets  sockets
	state    *store.Dir
	identity *identities
	hub      *hub
	envoy    *envoy
	prober   *prober
	health   *health
	// collector counts calls by what Envoy says.
	collector *collector.Collector
	pages     rate.Sometimes // warnings about the application's
	// runtime has what can be switched in an Envoy that runs, entries what it then says of single calls.
	runtime *runtimeKeys
	entries *entries
	// signals are what Envoy says of single calls.
	signals signals.Signals
	// telling does what the control plane says of how calls are told about.
	telling telling
	// application is the program beside the proxy.
	application *application

	drainOnce sync.Once
	draining  chan struct{} // closed by drain
	stopOnce  sync.Once
	stop      chan struct{} // closed by Stop
}

// sockets are where the agent and its neighbours are found: paths in the folder of sockets, but for the control plane.
type sockets struct {
	workload transport.Address // of the control plane, which may be elsewhere
	dir      string            // of this proxy, 0700
	agent    string            // HTTP, served by the agent
	envoy    string            // Envoy's admin
	ads      string            // ADS, served by the agent for Envoy
	svid     string            // the SPIFFE Workload API, served by the agent; not longer than those that Envoy's bootstrap checks
}

func newSockets(runDir, instance string, controlPlane transport.Address) sockets {
	dir := filepath.Join(runDir, "proxy", instance)
	if controlPlane == (transport.Address{}) {
		controlPlane = transport.Unix(filepath.Join(runDir, "workload.sock"))
	}
	return sockets{
		workload: controlPlane,
		dir:      dir,
		agent:    filepath.Join(dir, "agent.sock"),
		envoy:    filepath.Join(dir, "envoy.sock"),
		ads:      filepath.Join(dir, "ads.sock"),
		svid:     filepath.Join(dir, "svid.sock"),
	}
}

// New checks the configuration and the folders; it starts nothing.
func New(cfg Config) (*Agent, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("proxy %s: %w", cfg.Instance, err)
	}
	for _, dir := range []*string{&cfg.RunDir, &cfg.StateDir} {
		abs, err := filepath.Abs(*dir)
		if err != nil {
			return nil, fmt.Errorf("find directory %s: %w", *dir, err)
		}
		*dir = abs
	}
	if cfg.Drain <= 0 {
		cfg.Drain = 5 * time.Second
	}
	if cfg.EnvoyLog == nil {
		cfg.EnvoyLog = os.Stderr
	}
	if err := findEnvoy(cfg.Envoy); err != nil {
		return nil, err
	}
	a := &Agent{cfg: cfg, started: time.Now(), sockets: newSockets(cfg.RunDir, cfg.Instance, cfg.ControlPlane), draining: make(chan struct{}), stop: make(chan struct{})}
	for _, dir := range []string{a.sockets.dir, filepath.Dir(cfg.StateDir)} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, fmt.Errorf("create the proxy's directories: %w", err)
		}
	}
	var err error
	if a.state, err = store.Open(cfg.StateDir); err != nil {
		return nil, fmt.Errorf("open the state directory: %w", err)
	}
	a.identity = &identities{cfg: &a.cfg, sockets: a.sockets, state: a.state, wall: time.Now}
	a.hub, a.application = newHub(a), newApplication(a)
	a.prober, a.health = newProber(cfg.Probe), &health{agent: a}
	a.collector, a.pages = collector.New(a.identity.party, levels.Of(cfg.Log, "agent_metrics")), rate.Sometimes{Interval: time.Minute}
	a.entries = newEntries(a.identity.party, levels.Of(cfg.Log, "agent_calls"))
	a.telling.agent = a
	a.envoy, err = newEnvoy(a)
	a.runtime = &runtimeKeys{envoy: a.envoy}
	return a, err
}

// Run runs the proxy until Stop has ended it in order (nil), ctx ends it at once, or it cannot go on. It does not
// return because the control plane is dead.
func (a *Agent) Run(ctx context.Context) error {
	admin, err := listen(a.sockets.agent)
	if err != nil {
		return err
	}
	defer admin.Close()
	if err := a.obtain(ctx); errors.Is(err, errStopped) {
		return nil
	} else if err != nil {
		return fmt.Errorf("get an identity for %s: %w", a.cfg.Instance, err)
	}
	ads, err := a.listenADS()
	if err != nil {
		return err
	}
	defer ads.Close()
	api, err := a.application.listen()
	if err != nil {
		return err
	}
	scrapes, err := a.listenScrapes()
	if err != nil {
		return err
	}
	kubelet, err := a.listenKubelet()
	if err != nil {
		return err
	}
	a.hub.load()
	a.application.load()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return a.hub.run(ctx) })
	group.Go(func() error { return a.hub.persist(ctx) })
	group.Go(func() error { return a.serveADS(ctx, ads) })
	group.Go(func() error { return a.serveAdmin(ctx, admin) })
	group.Go(func() error { return a.serveScrapes(ctx, scrapes) })
	group.Go(func() error { return a.serveKubelet(ctx, kubelet) })
	group.Go(func() error { return a.identity.renew(ctx, a.identity.renewOnce) })
	group.Go(func() error { return a.application.run(ctx, api) })
	group.Go(func() error { return a.application.renew(ctx) })
	group.Go(func() error { return a.health.watch(ctx) })
	group.Go(func() error { return a.health.reportHealth(ctx) })
	group.Go(func() error { return a.envoy.run(ctx) })
	group.Go(func() error { return a.envoy.vet(ctx) })
	group.Go(func() error { return a.envoy.count(ctx) })
	group.Go(func() error { return a.runtime.run(ctx) })
	group.Go(func() error { return a.telling.run(ctx) })
	group.Go(func() error { return a.limitSources(ctx) })
	group.Go(func() error {
		select {
		case <-a.stop:
			a.finish(ctx)
			cancel()
		case <-ctx.Done():
		}
		return nil
	})
	err = group.Wait()
	if errors.Is(err, context.Canceled) {
		err = nil
	}
	return err
}

// errStopped is of a proxy that was ended before it had an identity: it has served nobody.
var errStopped = errors.New("stopped")

// obtain gets an identity, or errStopped: a control plane that does not answer must not keep a pod from ending.
func (a *Agent) obtain(ctx context.Context) error {
	waiting, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-a.stop:
			cancel(errStopped)
		case <-waiting.Done():
		}
	}()
	err := a.identity.obtain(waiting)
	if err != nil && errors.Is(context.Cause(waiting), errStopped) {
		return errStopped
	}
	return err
}

// Stop ends the proxy in order: it fails its health, lets connections finish for Config.Drain, and ends Envoy; Run then
// returns. It returns at once and may be called often.
func (a *Agent) Stop() { a.stopOnce.Do(func() { close(a.stop) }) }

// leastDrain is how long an orderly end takes even without connections: others learn only now that they should not
// make new ones.
const leastDrain = time.Second

// finish drains and waits for the connections to end.
func (a *Agent) finish(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, a.cfg.Drain)
	defer cancel()
	a.drain(ctx)
	for pause := leastDrain; ; pause = leastDrain / 4 {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		if n, err := a.envoy.connections(ctx); err != nil || n == 0 {
			a.envoy.flush(ctx)
			a.collector.Settle(ctx)
			return
		}
	}
}

// drain fails the health and asks clients to go elsewhere; the proxy goes on serving.
func (a *Agent) drain(ctx context.Context) {
	a.drainOnce.Do(func() {
		close(a.draining)
		if err := a.envoy.post(ctx, "/drain_listeners?graceful"); err != nil {
			a.cfg.Log.Warn("cannot drain envoy", "err", err)
		}
	})
}

// portHint adds what to do to an error of a listener.
func portHint(err error) error {
	return hint.Wrap(hint.Code(err, "in_use"), "another proxy with this name is running; stop it first, or choose another instance name")
}
