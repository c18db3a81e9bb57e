package proxy

import (
	"os"
	"time"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/envoy"
	"isthmus.dev/isthmus/proxy/envoy/bootstrap"
	"isthmus.dev/isthmus/proxy/health"
	"isthmus.dev/isthmus/proxy/hubtunnel"
	"isthmus.dev/isthmus/proxy/identity"
	"isthmus.dev/isthmus/proxy/identity/spiffe"
	"isthmus.dev/isthmus/proxy/rewrite/direct"
	"isthmus.dev/isthmus/proxy/rewrite/upstreamlimit"
	"isthmus.dev/isthmus/proxy/telemetry"
	"isthmus.dev/isthmus/proxy/xdsproxy"
	"isthmus.dev/isthmus/trust/store"
	"isthmus.dev/isthmus/xds"
)

// marked reports whether Envoy marks its sockets.
func (a *Agent) marked() bool { return a.cfg.Kind == mesh.Sidecar && !a.cfg.Unmarked }

func (a *Agent) newIdentity(state *store.Dir) *identity.Source {
	return identity.New(identity.Config{
		Proxy:        a.cfg.proxy(),
		ControlPlane: a.sockets.workload,
		State:        state,
		Token:        a.cfg.Token,
		Projected:    a.cfg.Projected,
		Register:     a.cfg.Register,
		Log:          a.cfg.Log,
	})
}

func (a *Agent) newApplication() *identity.Application {
	if a.cfg.WorkloadSocket != "" {
		return identity.NewApplication(a.identity, spiffe.Anybody)
	}
	return identity.NewApplication(a.identity, os.Getuid())
}

func (a *Agent) newEnvoy() (*envoy.Supervisor, error) {
	return envoy.New(envoy.Config{
		Path:        a.cfg.Envoy,
		StateDir:    a.cfg.StateDir,
		Concurrency: a.cfg.Concurrency,
		LogLevel:    a.cfg.EnvoyLogLevel,
		Output:      a.cfg.EnvoyLog,
		Party:       a.identity.Party,
		Reset:       a.sockets.reset,
		Log:         a.cfg.Log,
		Bootstrap: bootstrap.Config{
			Kind: a.cfg.Kind, Instance: a.cfg.Instance, Namespace: a.cfg.Namespace, Zone: a.cfg.Zone,
			AdminSocket: a.sockets.envoy, ADSSocket: a.sockets.ads, Unmarked: a.cfg.Unmarked,
		},
	})
}

func (a *Agent) newTunnels(state *store.Dir) *hubtunnel.Service {
	return hubtunnel.New(hubtunnel.Config{
		Identity:      a.identity.Current,
		Verifier:      a.identity.Verifier,
		State:         state,
		Capacity:      int(a.envoy.Limits.Connections),
		NoSourceLimit: a.cfg.NoSourceLimit,
		Log:           a.cfg.Log,
	})
}

func (a *Agent) newXDS(state *store.Dir, link *transport.Uplink, updateIPv6 func(xds.State)) *xdsproxy.Proxy {
	return xdsproxy.New(xdsproxy.Config{
		Kind:        a.cfg.Kind,
		StateDir:    a.cfg.StateDir,
		PortOffset:  a.cfg.PortOffset,
		Marked:      a.marked(),
		Identity:    a.identity,
		Envoy:       a.envoy,
		Uplink:      link,
		Suspects:    a.suspects,
		Secrets:     a.wireSecrets(state),
		SecretAPI:   a.secretAPI(),
		Demand:      a.wireLoader(),
		Names:       a.cfg.Names,
		DeadPorts:   a.deadPorts,
		Direct:      direct.New(a.cfg.Instance, a.suspects),
		Families:    a.families,
		Tunnels:     a.tunnels,
		Upstreams:   upstreamlimit.New(a.envoy.Spare, a.envoy.Memory),
		Subscribers: []func(xds.State){updateIPv6, a.updateExternal, a.application.SetBundles, a.telemetry.Apply},
		Log:         a.cfg.Log,
	})
}

func (a *Agent) newHealth(captured func() error) *health.Monitor {
	return health.New(health.Config{
		Kind:     a.cfg.Kind,
		Probe:    a.cfg.Probe,
		Kubelet:  a.cfg.Kubelet != "",
		Envoy:    a.envoy.Admin,
		XDS:      a.xds,
		Loads:    a.loader,
		InUse:    a.application.InUse,
		Captured: captured,
		IPv6:     a.families,
		Tunnels:  a.tunnels,
		Log:      a.cfg.Log,
	})
}

func (a *Agent) newReporter(link *transport.Uplink) health.Reporter {
	shared := []health.Stream{a.telemetry.SendMetrics, a.telemetry.SendSignals, a.telemetry.Tap}
	if a.secrets != nil {
		shared = append(shared, a.secrets.Report)
	}
	inspector := envoy.Inspector{Admin: a.envoy.Admin, Levels: loglevel.From(a.cfg.Log), Received: a.telemetry.Received}
	return health.Reporter{
		Monitor: a.health,
		Uplink:  link,
		Inspect: inspector.Serve,
		Shared:  shared,
		OnAck: func(ack *workloadpb.HealthAck) {
			a.identity.Order(ack)
			a.tunnels.Order(ack)
			a.xds.ConfirmMoved(ack.GetMovedBatch())
		},
	}
}

func (a *Agent) newKubelet() health.KubeletServer {
	return health.KubeletServer{
		Address: a.cfg.Kubelet, Probes: a.cfg.Probes, Ready: a.health.Ready, Serving: a.health.Serving, Register: a.registerTraffic,
		Log: a.cfg.Log,
	}
}

func (a *Agent) newMetrics() *telemetry.MetricsServer {
	return &telemetry.MetricsServer{
		Address:     a.cfg.Metrics,
		Application: a.cfg.Application,
		Envoy:       a.envoy.Admin,
		Traffic:     a.telemetry.Families,
		Started:     time.Now(),
		Connected:   a.xds.Connected,
		Expiry:      a.identity.Expiry,
		Configured:  a.xds.PublishedAt,
		Suspects:    a.suspects.Suspects,
		Loads:       a.loader.Stats,
		Ready:       a.health.Serving,
		Register:    a.registerTraffic,
		Log:         a.cfg.Log,
	}
}
