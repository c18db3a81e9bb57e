package controlplane

import (
	"context"
	"net"
	"slices"
	"time"

	"isthmus.dev/isthmus/controlplane/admin/clusterdrain"
	"isthmus.dev/isthmus/controlplane/allocate/commit"
	"isthmus.dev/isthmus/controlplane/checks"
	"isthmus.dev/isthmus/controlplane/machines"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/telemetry/observability"
	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/mesh/health"
)

// allChecks lists the checks that follow the admin server's own.
func (r *process) allChecks(cluster platform.Cluster, local *observability.Cluster, allocator *commit.Committer, core *federation.Core,
	enrollment *machines.Service, monitor *checks.LimitMonitor) func(context.Context) []health.Check {
	return func(ctx context.Context) []health.Check {
		s, p, now := local.State.Snapshot(), local.Proxies, time.Now()
		withLimits := monitor.Check(ctx)
		var replicas []health.Check
		if leader := r.leader.Load(); leader != nil {
			replicas = append(replicas, leader.Check())
		}
		all := [][]health.Check{
			replicas,
			{cluster.CheckStorage(ctx)},
			{checks.Ledger(p.Ledger)},
			{checks.Store(local.Telemetry.Metrics.Gaps(), p.Lost())},
			{checks.Logs(p.Signals.Unwritten(), now)},
			checks.Applications(s.Workloads, p.Tracker.All()),
			{checks.Addresses(allocator.Without())},
			{checks.Secrets(s.Certificates(), now)},
			checks.HostLoads(p.Tracker.All(), now),
			checks.HostReserve(s),
			p.CheckSPIRE(),
			checks.Collector(local.Telemetry.Collector),
			core.Checks(),
			clusterdrain.Checks(s),
			checks.ExporterPolicies(s),
			checks.Hosts(s),
			checks.IstioTrust(s, now),
			cluster.Checks(ctx),
			enrollment.Checks(ctx),
			newRestores(local, core).Checks(),
			local.Membership.CheckRootKeys(),
			local.Schedule.Checks(now),
			checks.GatewayIPv6(s.Identity, s.Workloads, p.Tracker.All()),
			checks.Tunnels(s.Trust, r.HubPorts, p.Tracker.Tunnels()),
			checks.GatewayGuards(s),
			checks.PolicyFamilies(s),
			checks.MemberAliases(s),
			checks.IstioChain(s.Mesh, local.Membership.Roster().Current(), now),
			checks.SockDiag(p.Tracker.All()),
			checks.IstioHandshake(ctx, s, new(net.Dialer).DialContext),
			checks.IstioGateways(s),
			checks.MeshClusters(s),
			checks.Releases(s, r.server.XDS.Status(), core.UnsupportedMembers()),
		}
		return withLimits(slices.Concat(all...))
	}
}
