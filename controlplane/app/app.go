// Package app wires one control plane together. Read app.go from top to bottom: each part is built from those before it.
// The parts are in controlplane/internal, and the package platform there hides where the control plane runs.
package app

import (
	"context"
	"errors"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	adminpb "isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/controlplane/allocate/commit"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/event"
	"isthmus.dev/isthmus/controlplane/internal/adminapi"
	"isthmus.dev/isthmus/controlplane/internal/adminport"
	"isthmus.dev/isthmus/controlplane/internal/checks"
	"isthmus.dev/isthmus/controlplane/internal/kubernetes"
	"isthmus.dev/isthmus/controlplane/internal/machines"
	"isthmus.dev/isthmus/controlplane/internal/observability"
	"isthmus.dev/isthmus/controlplane/internal/platform"
	"isthmus.dev/isthmus/controlplane/internal/proxyserver"
	"isthmus.dev/isthmus/controlplane/internal/standalone"
	"isthmus.dev/isthmus/controlplane/keys"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/peers"
	"isthmus.dev/isthmus/internal/health"
	"isthmus.dev/isthmus/internal/levels"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/trust/store"
)

// Names of sockets in Config.Run.
const (
	adminSocket    = "admin.sock"    // the admin API
	workloadSocket = "workload.sock" // identity, health and xDS for proxies
)

// Run runs a control plane until ctx ends; its error is then nil.
func Run(ctx context.Context, c Config) (err error) {
	if err := c.Validate(); err != nil {
		return err
	}
	for _, dir := range []string{c.Dir, c.Run} {
		if err := makeFolder(dir); err != nil {
			return err
		}
	}
	var p platform.Platform = standalone.New(standalone.Config{
		Dir: c.Dir, Run: c.Run, Etcd: c.Etcd, Listen: c.Listen, FederationListen: c.FederationListen, SharedSockets: c.GatewayUser != "", Log: c.Log,
		ReplicaListen: c.ReplicaListen,
	})
	if c.Kubernetes != nil {
		if p, err = kubernetes.New(kubernetes.Config(*c.Kubernetes), c.Dir, c.Log); err != nil {
			return err
		}
	}
	return platform.Run(ctx, platform.Elected{}, append(p.Parts(), platform.AnyReplica(func(ctx context.Context) error {
		state := world.New(world.Config{Logger: levels.Of(c.Log, "world")})
		replica, err := p.Connect(ctx, state)
		if err == nil {
			defer replica.Close()
			err = replica.Lead(ctx, func(ctx context.Context) error { return serve(ctx, c, state, replica) })
		}
		if ctx.Err() != nil && (errors.Is(err, world.ErrStopped) || errors.Is(err, context.Canceled)) {
			return nil // a part that wanted to tell the owner something while all of them were ending
		}
		return err
	}))...)
}

// serve opens the stored state, builds the parts and runs them.
func serve(ctx context.Context, c Config, state *world.Owner, replica platform.Replica) error {
	cluster, err := replica.Open(ctx)
	if err != nil {
		return err
	}
	settings := cluster.Settings()
	stored, err := peers.Open(peers.StateConfig{Dir: c.Dir, Keeper: settings.Keeper, Now: c.Now, Log: levels.Of(c.Log, "federation")})
	if err != nil {
		return err
	}
	listening := afterCalls(3, c.Ready) // the admin socket, the admin port and the server for proxies
	local, enrolled, err := newLocal(c, state, replica, cluster, stored.Membership(), listening)
	if err != nil {
		return err
	}
	core, err := newPeers(c, cluster, stored, local)
	if err != nil {
		return err
	}
	secrets, err := adminapi.OpenSecrets(c.Dir, settings.Keeper, state, c.Log)
	if err != nil {
		return err
	}
	keyDir, err := store.Open(filepath.Join(c.Dir, "keys"))
	if err != nil {
		return err
	}
	issuers := keys.New(keys.Config{
		Dir: keyDir, Snapshot: state.Snapshot, Watch: state.Watch, Send: state.Send, Logger: c.Log, ClusterDNS: settings.ClusterDNS,
		Refused: func(a netip.Addr) bool { return keys.Refused(a, keys.Internal(state.Snapshot().Trust)) },
	})
	allocator := commit.New(commit.Config{
		Store: settings.Allocations, Leap: settings.Leap, Snapshot: state.Snapshot, Watch: state.Watch, Send: state.Send, Logger: levels.Of(c.Log, "world"),
	})
	metrics := observability.NewServer(observability.ServerConfig{
		Cluster: local, Federation: core, Listen: cluster.ListenMetrics, Expose: settings.ExposeMetrics, ObserveListen: c.ObserveListen, Dir: c.Dir, Keeper: settings.Keeper, Log: c.Log,
	})
	proxies, telemetry := local.Proxies, local.Telemetry
	federation := adminapi.NewFederation(adminapi.Config{
		State: state, Peers: core, SPIRE: proxies.SPIRE, Gateways: cluster.Gateways, DefaultNamespaces: settings.DefaultNamespaces, Progress: proxies.Follower.Progress,
		Pulse: local.Pulse, WorkloadSocket: c.socket(workloadSocket), MetricsAddress: settings.MetricsAddress, PrometheusURL: c.Prometheus.URL, Log: c.Log,
	})
	recorder, events := &adminapi.Recorder{Federation: federation, Proxies: proxies.Proxies, ProxiesChanged: proxies.XDS.WatchStandings}, event.NewRing(time.Now())
	enrollment := newEnrollment(c, settings, enrolled, local, core)
	port, remote := newAdminPort(c, listening)
	api := admin.New(admin.Config{
		Socket: c.socket(adminSocket), Logger: levels.Of(c.Log, "admin"), Registry: settings.Objects, Access: settings.AdminAccess, Snapshot: state.Snapshot, Folded: state.Folded,
		Federation: federation, Trust: adminapi.Trust{Core: core}, Reckon: core.Reckon, AskRules: core.AskRules, Audit: core.Audit(), OwnAudit: core.OwnAudit(),
		Workloads: proxies, WorkloadSocket: c.socket(workloadSocket), Proxies: proxies.Proxies, Inspect: proxies.Inspector.Ask, Plan: proxies.XDS.Plan, Secrets: secrets,
		Lacks: proxies.XDS.Lacks, Machines: enrollment, Gateways: adminapi.Gateways{Find: cluster.Gateways, Peers: core}, Listening: listening,
		Traffic: telemetry.Metrics, Look: federation.Look, Traces: metrics.Traces(), Queries: telemetry.Queries(), Tap: telemetry.MeshTap(core),
		Past: &recorder.History, Events: events, Observers: metrics.Observers(), Checks: allChecks(cluster, local, allocator, core),
		Remote: remote, Backup: settings.Backup, Record: core.Record,
	})
	return platform.Run(ctx, platform.Elected{}, append(
		cluster.Parts(platform.ControlPlane{
			ServeAdmin: api.Serve, MoveGateways: core.Move, Findings: local.Findings.ByObject, Omitted: core.LeftOut, GatewayReady: proxies.Tracker.GatewayReady,
			Membership: platform.Membership{Trust: stored.Membership().Trust, Found: federation.InitUnattended, Join: federation.Join},
		}),
		platform.AnyReplica(state.Run), platform.AnyReplica(issuers.Run), platform.AnyReplica(telemetry.Run),
		platform.AnyReplica(func(ctx context.Context) error {
			if err := errors.Join(secrets.Load(ctx), cluster.Load(ctx)); err != nil {
				return err
			}
			return replica.Watch(ctx)
		}),
		platform.LeaderOnly(allocator.Run), platform.LeaderOnly(core.Run), platform.LeaderOnly(proxies.Run),
		platform.LeaderOnly(api.Run), platform.LeaderOnly(metrics.Run), platform.LeaderOnly(recorder.Run), localGateway(c, enrollment),
		platform.LeaderOnly(func(ctx context.Context) error { return port.Run(ctx, api.Serve, metrics.Serve) }),
		platform.LeaderOnly(func(ctx context.Context) error { return local.RecordEvents(ctx, core, events) }),
	)...)
}

// newLocal builds the parts that concern only this cluster: the telemetry stores and the server for proxies.
func newLocal(c Config, state *world.Owner, replica platform.Replica, cluster platform.Cluster, m *membership.Membership, listening func()) (*observability.Cluster, *machines.Store, error) {
	enrolled, err := machines.Open(c.Dir, cluster.Settings().Keeper)
	if err != nil {
		return nil, nil, err
	}
	telemetry, err := observability.New(observability.Config{
		Name: func() mesh.ClusterName { name, _ := m.Self(); return name }, AllowTap: c.AllowTap, Prometheus: c.Prometheus, OTLP: c.OTLP, Log: c.Log,
	})
	if err != nil {
		return nil, nil, err
	}
	if c.Counts != nil {
		c.Counts(telemetry.Metrics)
	}
	proxies, err := proxyserver.New(proxyserver.Config{
		Dir: c.Dir, Socket: c.socket(workloadSocket), Listen: c.Listen, AgentReturn: c.AgentReturn, State: state, Membership: m, Platform: cluster.Settings(),
		Serving: replica.Serving(), VerifyGateway: replica.VerifyGateway, Metrics: telemetry.Metrics, Spans: telemetry.AddSpans, Logs: telemetry.AddLogs, Tap: telemetry.Tap, Log: c.Log,
		Machines: enrolled, SharedSocket: c.GatewayUser != "", Listening: listening,
	})
	return &observability.Cluster{State: state, Membership: m, Proxies: proxies, Telemetry: telemetry}, enrolled, err
}

// newPeers builds the part that connects to other clusters.
func newPeers(c Config, cluster platform.Cluster, stored *peers.State, local *observability.Cluster) (*peers.Core, error) {
	state, telemetry, settings := local.State, local.Telemetry, cluster.Settings()
	return peers.New(peers.Config{
		Dir: c.Dir, Keeper: settings.Keeper, State: stored, Revision: settings.Revision, Advanced: settings.Advanced, Now: c.Now, Log: levels.Of(c.Log, "federation"),
		Listen: cluster.ListenFederation, Watch: state.Watch, Send: state.Send, Admit: config.Producer,
		View: func() (catalog.View, bool) {
			s, gateways := state.Snapshot(), local.Proxies.Tracker.Gateways()
			return catalog.View{
				Trust: s.Trust, Services: s.Services, Backends: s.Backends, Rules: s.Rules, Reconnects: gateways.Reconnects, Draining: gateways.Draining,
			}, s.Ready
		},
		WatchGateways: local.Proxies.Tracker.WatchGateways,
		Accepted:      func(of mesh.ClusterName) []rule.Acceptance { return analyze.Accepted(state.Snapshot(), of) },
		Progress:      local.Proxies.Progress, Progressed: local.Proxies.Follower.Watch,
		Calls: peers.Calls{
			Served: telemetry.Metrics.Served, Observers: func() []*mesh.Observers { return state.Snapshot().Observers() }, Pulse: local.Pulse,
			Told: telemetry.AddRemote, Tap: telemetry.LocalTap(), Record: c.RecordFederation, Spans: telemetry.Traces.Get,
		},
	})
}

// newAdminPort builds the listener for remote administration. On Kubernetes the API server has that role.
func newAdminPort(c Config, listening func()) (*adminport.Port, *admin.Remote) {
	port := adminport.New(adminport.Config{Dir: c.Dir, Listen: c.AdminListen, Listening: listening, Now: c.Now, Log: levels.Of(c.Log, "admin")})
	if c.Kubernetes != nil {
		return port, nil
	}
	return port, &admin.Remote{Book: port.Book, Address: port.Address()}
}

// allChecks lists the checks that follow the admin server's own.
func allChecks(cluster platform.Cluster, local *observability.Cluster, allocator *commit.Committer, core *peers.Core) func(context.Context) []*adminpb.Check {
	return func(ctx context.Context) []*adminpb.Check {
		s, p, now := local.State.Snapshot(), local.Proxies, time.Now()
		return adminrpc.Checks(slices.Concat([]health.Check{
			cluster.CheckStorage(ctx), checks.Ledger(p.Ledger), checks.Store(local.Telemetry.Metrics.Gaps(), p.Intake.Lost()), checks.Logs(p.Signals.Unwritten(), now),
			checks.Applications(s.Workloads, p.Tracker.All()), checks.Addresses(allocator.Without()), checks.Secrets(s.Certificates(), now),
		}, checks.HostLoads(p.Tracker.All(), now), checks.SPIRE(p.SPIRE.Health()), checks.Collector(local.Telemetry.Collector), core.Checks(), cluster.Checks(ctx)))
	}
}
