// Package proxy runs one proxy: Envoy, its identity and its xDS stream. The proxy keeps serving while the control plane is down,
// and Envoy can restart during that time.
//
// This package only wires the parts together. They are the packages below it.
package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/internal/httpserver"
	"isthmus.dev/isthmus/internal/profile"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/dns/external"
	"isthmus.dev/isthmus/proxy/envoy"
	"isthmus.dev/isthmus/proxy/health"
	"isthmus.dev/isthmus/proxy/hubtunnel"
	"isthmus.dev/isthmus/proxy/identity"
	"isthmus.dev/isthmus/proxy/ondemand"
	"isthmus.dev/isthmus/proxy/rewrite/dualstack"
	"isthmus.dev/isthmus/proxy/rewrite/loopback"
	"isthmus.dev/isthmus/proxy/tcpconn/deadport"
	"isthmus.dev/isthmus/proxy/tcpconn/pathloss"
	"isthmus.dev/isthmus/proxy/tcpconn/revocation"
	"isthmus.dev/isthmus/proxy/tcpconn/sourcelimit"
	"isthmus.dev/isthmus/proxy/tcpconn/suspect"
	"isthmus.dev/isthmus/proxy/telemetry"
	"isthmus.dev/isthmus/proxy/xdsproxy"
	"isthmus.dev/isthmus/proxy/xdsproxy/gatewaysecrets"
	"isthmus.dev/isthmus/trust/store"
	"isthmus.dev/isthmus/xds/stream"
	"isthmus.dev/isthmus/xds/xdsname"
)

// Agent runs one proxy.
type Agent struct {
	cfg     Config
	sockets sockets

	identity    *identity.Source
	application *identity.Application
	envoy       *envoy.Supervisor
	telemetry   *telemetry.Pipeline
	suspects    *suspect.Detector
	deadPorts   *deadport.Guard
	families    *dualstack.Adapter
	secrets     *gatewaysecrets.Store // nil unless the proxy reads Kubernetes Secrets
	external    *external.Hosts       // nil unless the proxy resolves external names
	loader      *ondemand.Loader
	onDemand    bool               // loader is in use
	edge        *ondemand.Edge     // idle unless this is an edge proxy
	loopback    *loopback.Network  // nil if the proxy has no loopback connections
	tunnels     *hubtunnel.Service // idle unless this is an east-west gateway
	xds         *xdsproxy.Proxy
	enforcer    *revocation.Enforcer
	outbound    *revocation.Outbound
	health      *health.Monitor
	reporter    health.Reporter
	kubelet     health.KubeletServer
	metrics     *telemetry.MetricsServer

	stopOnce sync.Once
	stop     chan struct{} // closed by Stop
	restart  bool          // set before stop is closed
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
		cfg.Drain = DefaultDrain
	}
	if cfg.EnvoyLog == nil {
		cfg.EnvoyLog = os.Stderr
	}
	if err := envoy.Find(cfg.Envoy); err != nil {
		return nil, err
	}
	a := &Agent{cfg: cfg, sockets: newSockets(cfg.RunDir, cfg.socketDir(), cfg.ControlPlane), stop: make(chan struct{})}
	for _, dir := range []string{a.sockets.dir, filepath.Dir(cfg.StateDir)} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, fmt.Errorf("create the proxy's directories: %w", err)
		}
	}
	if err := a.wire(); err != nil {
		return nil, err
	}
	return a, nil
}

// wire builds the parts. Each depends only on those before it; parts.go has their settings.
func (a *Agent) wire() error {
	state, err := store.Open(a.cfg.StateDir)
	if err != nil {
		return fmt.Errorf("open the state directory: %w", err)
	}
	a.identity = a.newIdentity(state)
	a.application = a.newApplication()
	if a.envoy, err = a.newEnvoy(); err != nil {
		return err
	}
	a.telemetry = telemetry.New(telemetry.Config{Instance: a.cfg.Instance, Party: a.identity.Party, Runtime: a.envoy.Runtime, Log: a.cfg.Log})
	a.families = dualstack.New(a.cfg.Kind, a.cfg.Log)
	a.suspects = suspect.New(suspect.Config{Marked: a.marked(), IPv6: a.dialsIPv6(), Reset: a.sockets.reset, Log: a.cfg.Log})
	a.wireLoopback()
	a.deadPorts = deadport.New(a.cfg.Log)
	a.tunnels = a.newTunnels(state)
	a.wireExternal(state)
	updateIPv6, captured := wireIPv6(a.cfg)
	link := &transport.Uplink{Dial: a.identity.Dial, Leaf: a.identity.Leaf}
	a.xds = a.newXDS(state, link, updateIPv6)
	a.wireRevocation()
	a.health = a.newHealth(captured)
	a.reporter = a.newReporter(link)
	a.kubelet = a.newKubelet()
	a.metrics = a.newMetrics()
	return nil
}

// wireRevocation builds the parts that close the connections with a cluster that is no longer trusted.
func (a *Agent) wireRevocation() {
	a.enforcer = revocation.New(a.xds.State, a.cfg.Log)
	a.outbound = a.enforcer.Outbound(a.identity.TrustDomain, a.sockets.reset)
	if a.cfg.Kind == mesh.Edge {
		a.enforcer.WithoutPacketFilter(a.outbound)
	}
}

// Run runs the proxy until Stop has ended it in order (nil), ctx ends it at once, or it cannot go on. It does not
// return because the control plane is dead.
func (a *Agent) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	if err := a.startKubelet(ctx, group); err != nil {
		return err
	}
	group.Go(func() error {
		defer cancel()
		return a.serve(ctx)
	})
	return group.Wait()
}

// serve obtains an identity and then runs the parts that need it.
func (a *Agent) serve(ctx context.Context) error {
	admin, err := listen(a.sockets.agent)
	if err != nil {
		return err
	}
	defer admin.Close()
	defer a.loader.Close()
	if err := a.obtain(ctx); errors.Is(err, errStopped) {
		return nil
	} else if err != nil {
		return fmt.Errorf("get an identity for %s: %w", a.cfg.Instance, err)
	}
	parts := []func(context.Context) error{
		a.identity.Run, a.envoy.Run, a.telemetry.Run, a.xds.Run, a.health.Run, a.reporter.Run, a.limitSources, a.findSuspects, a.followSecrets,
		a.loader.Run, a.runExternal, a.deadPorts.Run, a.families.Run, a.tunnels.Run, func(ctx context.Context) error { return a.serveAdmin(ctx, admin) },
		a.outbound.Run, func(ctx context.Context) error { return pathloss.Run(ctx, a.sockets.reset, a.cfg.Log) },
	}
	for _, server := range []struct {
		enabled bool
		listen  func() (net.Listener, error)
		serve   func(context.Context, net.Listener) error
	}{
		{true, a.listenADS, a.serveADS},
		{a.onDemand, a.listenLoader, a.loader.Serve},
		{a.cfg.WorkloadAPI, a.listenWorkloadAPI, a.application.Run},
		{a.cfg.Metrics != "", a.metrics.Listen, a.metrics.Serve},
	} {
		if !server.enabled {
			continue
		}
		l, err := server.listen()
		if err != nil {
			return err
		}
		defer l.Close()
		parts = append(parts, func(ctx context.Context) error { return server.serve(ctx, l) })
	}
	a.xds.Load()
	if a.cfg.WorkloadAPI {
		a.application.Load()
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	for _, run := range parts {
		group.Go(func() error { return run(ctx) })
	}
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

// serveADS serves Envoy until ctx ends.
func (a *Agent) serveADS(ctx context.Context, l net.Listener) error {
	server := grpc.NewServer(append(rpcerror.ServerOptions(a.cfg.Log), stream.ServerOptions()...)...)
	discoveryv3.RegisterAggregatedDiscoveryServiceServer(server, a.xds)
	a.telemetry.Register(server, map[string]func(*accesslogv3.StreamAccessLogsMessage){
		revocation.LogName: a.enforcer.Check, traffic.SourceScope: a.outbound.Check,
		xdsname.SlotLog: a.suspects.Connected, xdsname.AttemptLog: a.suspects.Attempted, xdsname.ImportLog: a.edge.Connected,
	})
	context.AfterFunc(ctx, server.Stop)
	if err := server.Serve(l); ctx.Err() == nil {
		return fmt.Errorf("serve envoy: %w", err)
	}
	return nil
}

// serveAdmin serves the agent's own HTTP socket until ctx ends.
func (a *Agent) serveAdmin(ctx context.Context, l net.Listener) error {
	mux := http.NewServeMux()
	a.health.Register(mux)
	mux.HandleFunc("GET /drained", a.serveDrained)
	mux.HandleFunc("GET /delivered", a.serveDelivered)
	a.envoy.Admin.Register(mux)
	profile.Register(mux)
	if err := httpserver.Serve(ctx, l, httpserver.Config{Handler: mux, IdleTimeout: time.Minute, Log: a.cfg.Log}); err != nil {
		return fmt.Errorf("serve %s: %w", a.sockets.agent, err)
	}
	return nil
}

// limitSources keeps one source address from filling an east-west gateway, until ctx ends.
func (a *Agent) limitSources(ctx context.Context) error {
	if a.cfg.Kind != mesh.EastWest || a.cfg.NoSourceLimit {
		return nil
	}
	capacity := int(a.envoy.Limits.Connections)
	return sourcelimit.Run(ctx, sourcelimit.Config{Listeners: a.xds.ListenerAddresses, Capacity: capacity, Log: a.cfg.Log})
}

// findSuspects steers requests away from silent peers, until ctx ends. An east-west gateway chooses no peers: its clients do.
func (a *Agent) findSuspects(ctx context.Context) error {
	if a.cfg.Kind == mesh.EastWest {
		return nil
	}
	return a.suspects.Run(ctx)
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
	err := a.identity.Obtain(waiting)
	if err != nil && errors.Is(context.Cause(waiting), errStopped) {
		return errStopped
	}
	return err
}

// Reconnect replaces the connection to the control plane. Call it when the host has a new IP address: a connection from the old
// one stays silent until TCP times out.
func (a *Agent) Reconnect() { a.reporter.Uplink.Reset() }

// Ready tells why the proxy does not serve; nil when it does.
func (a *Agent) Ready(ctx context.Context) error { return a.health.Ready(ctx) }
