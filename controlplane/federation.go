package controlplane

import (
	"context"
	"time"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/controlplane/admin/clusterdrain"
	"isthmus.dev/isthmus/controlplane/admin/inspection"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/proxies/inuse"
	"isthmus.dev/isthmus/controlplane/telemetry/observability"
	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/dataformat"
	"isthmus.dev/isthmus/rule"
)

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
		ListClients:   inspection.Member{Snapshot: state.Snapshot, Window: telemetry.Metrics.Window, Started: time.Now()}.ListClients,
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

func newInvitations(core *federation.Core) platform.Invitations {
	return platform.Invitations{Membership: core.Membership(), Audit: core.Audit(), Record: core.Record, CreateToken: core.Hubs().CreateToken}
}

func newGateways(c Config, cluster platform.Cluster, core *federation.Core) admin.Gateways {
	return admin.Gateways{Find: cluster.Gateways, Peers: core, DeclaredHubs: c.Kubernetes != nil && c.Kubernetes.Federation.Via != ""}
}

// openFederation reads this cluster's membership, keys and federation documents.
func (l *leader) openFederation(ctx context.Context) (*federation.State, error) {
	return federation.Open(federation.StateConfig{
		Dir: l.Dir, Keeper: l.settings.Keeper, Now: l.Now, Log: loglevel.Of(l.Log, "federation"), RootKeys: l.rootKeys(ctx, l.settings),
	})
}

// newMembership builds the RPCs that found, join and leave a federation.
func (l *leader) newMembership() *admin.Membership {
	return admin.NewMembership(admin.MembershipConfig{
		State:          l.state,
		Peers:          l.core,
		SPIRE:          l.local.Proxies.SPIRE,
		OwnSPIRE:       l.SPIREDir != "",
		Gateways:       l.cluster.Gateways,
		NodeRegions:    l.settings.NodeRegions,
		Progress:       l.local.Proxies.Follower.Progress,
		Pulse:          l.local.ExactPulse,
		WorkloadSocket: l.socket(workloadSocket),
		MetricsAddress: l.settings.MetricsAddress,
		PrometheusURL:  l.Prometheus.URL,
		Log:            l.Log,
	})
}
