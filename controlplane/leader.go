package controlplane

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/controlplane/admin/adminapi"
	"isthmus.dev/isthmus/controlplane/admin/clusterdrain"
	"isthmus.dev/isthmus/controlplane/admin/inspection"
	"isthmus.dev/isthmus/controlplane/allocate/commit"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/checks"
	"isthmus.dev/isthmus/controlplane/machines"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/adminport"
	"isthmus.dev/isthmus/controlplane/platform/defaults"
	"isthmus.dev/isthmus/controlplane/proxies/inuse"
	"isthmus.dev/isthmus/controlplane/proxies/proxyserver"
	"isthmus.dev/isthmus/controlplane/replica/forward"
	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/controlplane/telemetry/observability"
	"isthmus.dev/isthmus/controlplane/world/jwks"
	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/dataformat"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/trust/store"
)

// lead opens the stored state, builds the leader's parts and runs them.
func (r *process) lead(ctx context.Context) error {
	c, state := r.Config, r.state
	cluster, err := r.platform.Open(ctx)
	if err != nil {
		return err
	}
	settings := cluster.Settings()
	stored, err := federation.Open(federation.StateConfig{
		Dir: c.Dir, Keeper: settings.Keeper, Now: c.Now, Log: loglevel.Of(c.Log, "federation"), RootKeys: c.rootKeys(ctx, settings),
	})
	if err != nil {
		return err
	}
	if err := defaults.Mark(c.Dir, settings.Keeper); err != nil {
		return err
	}
	listening := afterCalls(3, r.ready) // the admin socket, the admin port and the port for proxies
	local, err := r.newLocal(settings, stored.Membership())
	if err != nil {
		return err
	}
	core, drain, err := r.newFederation(ctx, cluster, stored, local)
	if err != nil {
		return err
	}
	secrets, err := adminapi.OpenSecrets(c.Dir, settings.Keeper, state, c.Log)
	if err != nil {
		return err
	}
	// These precede the allocator's first state: a gateway that got its servers without their certificates would close them.
	if err := errors.Join(secrets.Load(ctx), cluster.Load(ctx)); err != nil {
		return err
	}
	issuers, err := r.newIssuers(settings)
	if err != nil {
		return err
	}
	allocator := r.newAllocator(settings, local)
	trust := adminapi.Trust{Core: core}.WithSchedule(c.RootRotationInterval, loglevel.Of(c.Log, "federation"))
	local.Schedule = trust.Schedule
	metrics := observability.NewServer(observability.ServerConfig{
		Cluster: local, Federation: core, Listen: r.listenMetrics(cluster), Expose: settings.ExposeMetrics, Collectors: settings.Collectors,
		ObserveListen: c.ObserveListen, ObserveListener: r.forwarded(forward.Observers), Dir: c.Dir, Keeper: settings.Keeper, Log: c.Log,
	})
	proxies, telemetry := local.Proxies, local.Telemetry
	federation := adminapi.NewFederation(adminapi.Config{
		State: state, Peers: core, SPIRE: proxies.SPIRE, OwnSPIRE: c.SPIREDir != "", Gateways: cluster.Gateways, Progress: proxies.Follower.Progress,
		Pulse: local.ExactPulse, WorkloadSocket: c.socket(workloadSocket), MetricsAddress: settings.MetricsAddress, PrometheusURL: c.Prometheus.URL, Log: c.Log,
	})
	recorder, events := &adminapi.Recorder{History: &local.History, Federation: federation, Proxies: proxies.Proxies, ProxiesChanged: proxies.XDS.WatchStandings}, event.NewRing(time.Now())
	enrollment := newEnrollment(c, settings, proxies.Machines, local, core, events)
	port, remote := r.newAdminPort(settings, listening)
	monitor := r.newMonitor(cluster, local, allocator, core, enrollment, remote, metrics.Observers())
	api := admin.New(admin.Config{
		Socket: c.socket(adminSocket), Logger: loglevel.Of(c.Log, "admin"), Registry: settings.Objects, Access: settings.AdminAccess, Snapshot: state.Snapshot, Folded: r.owner.Folded,
		Federation: federation, Trust: trust, Reckon: core.Reckon, AskRules: core.AskRules, Audit: core.Audit(), OwnAudit: core.OwnAudit(),
		Workloads: proxies, WorkloadSocket: c.socket(workloadSocket), Proxies: proxies.Proxies, Inspect: r.inspect(), Plan: proxies.XDS.Plan, Secrets: secrets,
		Lacks: proxies.XDS.Lacks, Machines: enrollment, Gateways: newGateways(c, cluster, core), Listening: listening,
		Traffic: telemetry.Metrics, Look: federation.Look, Traces: metrics.Traces(), Queries: telemetry.Queries(), Tap: telemetry.MeshTap(core),
		Past: &local.History, Events: events, Observers: metrics.Observers(), Checks: r.allChecks(cluster, local, allocator, core, enrollment, monitor),
		Remote: remote, Backup: settings.Backup, Record: core.Record, Drain: drain, Transfer: core.Transfer(), Failures: &telemetry.Failures,
		Roots: adminapi.Roots{Peers: core}, Restores: newRestores(local, core), Inspection: newInspection(local, core, settings),
	})
	proxies.Activate()
	return platform.Run(ctx, platform.Elected{}, append(
		cluster.Parts(platform.ControlPlane{
			ServeAdmin: api.Serve, MoveGateways: core.Move, UseHubs: core.Hubs().Use, Findings: local.Findings.ByObject, Omitted: core.LeftOut, GatewayReady: proxies.Tracker.GatewayReady,
			Served: proxies.Served, Acknowledged: proxies.Acknowledged, Proxies: proxies.Proxies, Invitations: newInvitations(core),
			Membership: platform.Membership{Trust: stored.Membership().Trust, Found: federation.InitUnattended, Join: federation.Join},
		}),
		platform.LeaderOnly(issuers.Run), platform.LeaderOnly(monitor.Run), platform.LeaderOnly(telemetry.Run), platform.LeaderOnly(enrollment.Run),
		platform.LeaderOnly(func(ctx context.Context) error { return r.serveAsLeader(ctx, proxies, settings, listening) }),
		platform.LeaderOnly(allocator.Run), platform.LeaderOnly(core.Run), platform.LeaderOnly(proxies.Run), platform.LeaderOnly(trust.Schedule.Run),
		r.adminAPI(api, listening), platform.LeaderOnly(metrics.Run), platform.LeaderOnly(recorder.Run), r.localGateway(enrollment),
		platform.LeaderOnly(func(ctx context.Context) error { return port.Run(ctx, api.Serve, metrics.Serve) }),
		platform.LeaderOnly(func(ctx context.Context) error { return local.RecordEvents(ctx, core, events) }),
		platform.LeaderOnly(func(ctx context.Context) error { return observability.LogEvents(ctx, events, c.Log) }),
	)...)
}

func newInvitations(core *federation.Core) platform.Invitations {
	return platform.Invitations{Membership: core.Membership(), Audit: core.Audit(), Record: core.Record, CreateToken: core.Hubs().CreateToken}
}

func newGateways(c Config, cluster platform.Cluster, core *federation.Core) adminapi.Gateways {
	return adminapi.Gateways{Find: cluster.Gateways, Peers: core, DeclaredHubs: c.Kubernetes != nil && c.Kubernetes.Federation.Via != ""}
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

// serveAsLeader opens the port for proxies, and serves the other replicas if there can be any.
func (r *process) serveAsLeader(ctx context.Context, proxies *proxyserver.Leader, settings platform.Settings, listening func()) error {
	if r.server.Port.Open(ctx); ctx.Err() != nil {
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

// newFederation builds the part that connects to other clusters, and loads the drain flag before that publishes anything.
func (r *process) newFederation(ctx context.Context, cluster platform.Cluster, stored *federation.State,
	local *observability.Cluster) (*federation.Core, *clusterdrain.Controller, error) {
	previewer := clusterdrain.Previewer{Folded: r.owner.Folded, Plan: local.Proxies.XDS.Plan, Window: local.Telemetry.Metrics.Window}
	core, err := newPeers(r.Config, cluster, stored, local, previewer)
	if err != nil {
		return nil, nil, err
	}
	drain, err := clusterdrain.Open(ctx, clusterdrain.Config{
		Dir: r.Dir, Keeper: cluster.Settings().Keeper, Declared: r.Drain, Send: r.state.Send, Previewer: previewer, Federation: core,
		Window: local.Telemetry.Metrics.Window,
	})
	return core, drain, err
}

// newPeers builds the part that connects to other clusters.
func newPeers(c Config, cluster platform.Cluster, stored *federation.State, local *observability.Cluster, drain clusterdrain.Previewer) (*federation.Core, error) {
	state, telemetry, settings := local.State, local.Telemetry, cluster.Settings()
	return federation.New(federation.Config{
		Dir: c.Dir, Keeper: settings.Keeper, State: stored, Revision: settings.Revision, Advanced: settings.Advanced, Now: c.Now, Log: loglevel.Of(c.Log, "federation"),
		Listen: cluster.ListenFederation, Watch: state.Watch, Send: state.Send, Admit: config.Producer, PreviewDrain: drain.For,
		RootIssuer: c.rootIssuer(settings), RootCertificateLifetime: c.RootCertificateLifetime,
		HubPorts: c.HubPorts, KeepsTunnels: func(ctx context.Context) error { return settings.RaiseFormat(ctx, dataformat.Tunnels) },
		ReportChanges: newReporter(local, c.DashboardURL).For,
		ListClients:   inspection.Member{Snapshot: state.Snapshot, Window: telemetry.Metrics.Window}.ListClients,
		IstioRoots: func() ([][]byte, bool) {
			s := state.Snapshot()
			if s.Mesh == nil || s.Mesh.Istio == nil {
				return nil, s.Ready
			}
			return s.Mesh.Istio.Roots, true
		},
		View: func() (catalog.View, bool) {
			s, gateways := state.Snapshot(), local.Proxies.Tracker.Gateways()
			return catalog.View{
				Trust: s.Trust, Services: s.Services, Backends: s.Backends, Rules: s.Rules, Reconnects: gateways.Reconnects, Draining: gateways.Draining,
				Strict: s.StrictExports, Admissions: s.Admissions, Drained: s.Drained,
			}, s.Ready
		},
		Peering: inuse.Options(inuse.Config{
			Snapshot: state.Snapshot, Watch: state.Watch, Loaded: local.Proxies.XDS.InUse, WatchLoaded: local.Proxies.XDS.WatchInUse,
			SparseAbove: c.SparseAbove,
		}),
		WatchGateways: local.Proxies.Tracker.WatchGateways,
		Accepted:      func(of mesh.ClusterName) []rule.Acceptance { return analyze.Accepted(state.Snapshot(), of) },
		Progress:      local.Proxies.Progress, Progressed: local.Proxies.Follower.Watch,
		Calls: federation.Calls{
			Served: telemetry.Metrics.Served, Observers: func() []*mesh.Observers { return state.Snapshot().Observers() }, Pulse: local.Pulse,
			Told: telemetry.AddRemote, Tap: telemetry.LocalTap(), Record: c.RecordFederation, Spans: telemetry.Traces.Get,
		},
	})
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

// allChecks lists the checks that follow the admin server's own.
func (r *process) allChecks(cluster platform.Cluster, local *observability.Cluster, allocator *commit.Committer, core *federation.Core,
	enrollment *machines.Service, monitor *checks.LimitMonitor) func(context.Context) []*adminpb.Check {
	return func(ctx context.Context) []*adminpb.Check {
		s, p, now := local.State.Snapshot(), local.Proxies, time.Now()
		withLimits := monitor.Check(ctx)
		var replicas []health.Check
		if leader := r.leader.Load(); leader != nil {
			replicas = append(replicas, leader.Check())
		}
		return adminrpc.Checks(withLimits(slices.Concat(replicas, []health.Check{
			cluster.CheckStorage(ctx), checks.Ledger(p.Ledger), checks.Store(local.Telemetry.Metrics.Gaps(), p.Lost()), checks.Logs(p.Signals.Unwritten(), now),
			checks.Applications(s.Workloads, p.Tracker.All()), checks.Addresses(allocator.Without()), checks.Secrets(s.Certificates(), now),
		}, checks.HostLoads(p.Tracker.All(), now), checks.HostReserve(s), p.CheckSPIRE(), checks.Collector(local.Telemetry.Collector), core.Checks(),
			clusterdrain.Checks(s), checks.Hosts(s), checks.IstioTrust(s, now), cluster.Checks(ctx),
			enrollment.Checks(ctx), newRestores(local, core).Checks(), local.Membership.CheckRootKeys(), local.Schedule.Checks(now),
			checks.GatewayIPv6(s.Identity, s.Workloads, p.Tracker.All()), checks.Tunnels(s.Trust, r.HubPorts, p.Tracker.Tunnels()),
			checks.GatewayGuards(s), checks.PolicyFamilies(s), checks.MemberAliases(s),
			checks.IstioChain(s.Mesh, local.Membership.Roster().Current(), now),
			checks.SockDiag(p.Tracker.All()), checks.IstioHandshake(ctx, s, new(net.Dialer).DialContext),
			checks.IstioGateways(s), checks.MeshClusters(s), checks.Releases(s, r.server.XDS.Status(), core.UnsupportedMembers()))))
	}
}
