package controlplane

import (
	"context"
	"net/netip"
	"path/filepath"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/controlplane/allocate/commit"
	"isthmus.dev/isthmus/controlplane/machines"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/adminport"
	"isthmus.dev/isthmus/controlplane/proxies/proxyserver"
	"isthmus.dev/isthmus/controlplane/replica/forward"
	"isthmus.dev/isthmus/controlplane/telemetry/observability"
	"isthmus.dev/isthmus/controlplane/world/jwks"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

// newLocal builds the parts that concern only this cluster: the telemetry stores and the record of its proxies.
func (r *process) newLocal(settings platform.Settings, m *membership.Membership) (*observability.Cluster, error) {
	enrolled, err := machines.Open(r.Dir, settings.Keeper)
	if err != nil {
		return nil, err
	}
	telemetry, err := observability.New(observability.Config{
		Name: func() mesh.ClusterName { name, _ := m.Self(); return name }, Tap: r.server.Tap(), Prometheus: r.Prometheus, OTLP: r.OTLP, Log: r.Log,
	})
	if err != nil {
		return nil, err
	}
	if r.Counts != nil {
		r.Counts(telemetry.Metrics)
	}
	config := proxyserver.LeaderConfig{
		Dir: r.Dir, AgentReturn: r.AgentReturn, Membership: m, Platform: settings, Machines: enrolled,
		Metrics: telemetry.Metrics, Spans: telemetry.AddSpans, Logs: telemetry.AddLogs,
		SPIRE: proxyserver.SPIREConfig{OwnDir: r.SPIREDir, Removable: r.Kubernetes != nil},
	}
	if leader := r.leader.Load(); leader != nil {
		config.Missing = leader.Missing
	}
	proxies, err := proxyserver.NewLeader(r.server, config)
	return &observability.Cluster{State: r.state, Membership: m, Proxies: proxies, Telemetry: telemetry}, err
}

// newAllocator builds the part that assigns virtual IPs and slots.
func (r *process) newAllocator(settings platform.Settings, local *observability.Cluster) *commit.Committer {
	return commit.New(commit.Config{
		Store: settings.Allocations, Leap: settings.Leap, Snapshot: r.state.Snapshot, Watch: r.state.Watch, Send: r.state.Send,
		Moved: local.Proxies.Tracker.MovedSlots(), Logger: loglevel.Of(r.Log, "world"),
	})
}

// newIssuers builds the part that fetches the keys of JWT issuers.
func (r *process) newIssuers(settings platform.Settings) (*jwks.Keeper, error) {
	c, state := r.Config, r.state
	keyDir, err := store.Open(filepath.Join(c.Dir, "keys"))
	if err != nil {
		return nil, err
	}
	return jwks.New(jwks.Config{
		Dir: keyDir, Snapshot: state.Snapshot, Watch: state.Watch, Send: state.Send, Logger: c.Log, ClusterDNS: settings.ClusterDNS,
		Refused: func(a netip.Addr) bool { return jwks.Refused(a, jwks.Internal(state.Snapshot().Trust)) },
	}), nil
}

// newAdminPort builds the listener for remote administration. On Kubernetes the API server has that role.
func (r *process) newAdminPort(settings platform.Settings, listening func()) (*adminport.Port, *admin.Remote) {
	port := adminport.New(adminport.Config{
		Dir: r.Dir, Keeper: settings.Keeper, Listen: r.AdminListen, Listener: r.forwarded(forward.AdminPort), Listening: listening, Now: r.Now, Log: loglevel.Of(r.Log, "admin"),
	})
	if r.Kubernetes != nil {
		return port, nil
	}
	return port, &admin.Remote{Book: port.Book, Address: port.Address()}
}

// serveAsLeader opens the port for proxies, and serves the other replicas if there can be any.
func (r *process) serveAsLeader(ctx context.Context, proxies *proxyserver.Leader, settings platform.Settings, listening func()) error {
	r.server.Port.Open(ctx)
	if ctx.Err() != nil {
		return nil
	}
	listening()
	leader := r.leader.Load()
	if leader == nil {
		return nil
	}
	r.follower.HandOver(ctx, proxies)
	return leader.Run(ctx, proxies, settings.Announce)
}

// inspect returns the function that queries a proxy's agent, on whichever replica it is.
func (r *process) inspect() func(context.Context, mesh.ProxyID, *workloadpb.Question, func([]byte) error) error {
	if leader := r.leader.Load(); leader != nil {
		return leader.Ask
	}
	return r.server.Inspector.Ask
}
