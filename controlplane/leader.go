package controlplane

import (
	"context"
	"errors"
	"time"

	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/controlplane/admin/clusterdrain"
	"isthmus.dev/isthmus/controlplane/allocate/commit"
	"isthmus.dev/isthmus/controlplane/checks"
	"isthmus.dev/isthmus/controlplane/machines"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/adminport"
	"isthmus.dev/isthmus/controlplane/platform/defaults"
	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/controlplane/telemetry/observability"
	"isthmus.dev/isthmus/controlplane/world/jwks"
	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/internal/loglevel"
)

// leader holds the parts that run only on the leader, in the order in which they are built.
type leader struct {
	*process
	cluster    platform.Cluster
	settings   platform.Settings
	local      *observability.Cluster
	core       *federation.Core
	drain      *clusterdrain.Controller
	secrets    *admin.Secrets
	issuers    *jwks.Keeper
	allocator  *commit.Committer
	trust      admin.ScheduledTrust
	metrics    *observability.Server
	membership *admin.Membership
	recorder   *admin.Recorder
	events     *event.Ring
	enrollment *machines.Service
	port       *adminport.Port
	remote     *admin.Remote
	monitor    *checks.LimitMonitor
	api        *admin.Server
	// listening is called once each for the admin socket, the admin port and the port for proxies.
	listening func()
}

// lead builds the leader's parts and runs them.
func (r *process) lead(ctx context.Context) error {
	l := &leader{process: r, listening: afterCalls(3, r.ready)}
	if err := l.open(ctx); err != nil {
		return err
	}
	l.build()
	l.local.Proxies.Activate()
	return platform.Run(ctx, platform.Elected{}, l.parts()...)
}

// open builds the parts that read stored state.
func (l *leader) open(ctx context.Context) (err error) {
	if l.cluster, err = l.platform.Open(ctx); err != nil {
		return err
	}
	l.settings = l.cluster.Settings()
	stored, err := l.openFederation(ctx)
	if err != nil {
		return err
	}
	if err := defaults.Mark(l.Dir, l.settings.Keeper); err != nil {
		return err
	}
	if l.local, err = l.newLocal(l.settings, stored.Membership()); err != nil {
		return err
	}
	if l.core, l.drain, err = l.newFederation(ctx, l.cluster, stored, l.local); err != nil {
		return err
	}
	if l.secrets, err = admin.OpenSecrets(l.Dir, l.settings.Keeper, l.state, l.Log); err != nil {
		return err
	}
	// These precede the allocator's first state: a gateway that got its servers without their certificates would close them.
	if err := errors.Join(l.secrets.Load(ctx), l.cluster.Load(ctx)); err != nil {
		return err
	}
	l.issuers, err = l.newIssuers(l.settings)
	return err
}

// build builds the other parts.
func (l *leader) build() {
	l.allocator = l.newAllocator(l.settings, l.local)
	l.trust = admin.Trust{Core: l.core}.WithSchedule(l.RootRotationInterval, loglevel.Of(l.Log, "federation"))
	l.local.Schedule = l.trust.Schedule
	l.metrics = l.newMetrics()
	l.membership = l.newMembership()
	l.recorder = l.newRecorder()
	l.events = event.NewRing(time.Now())
	l.enrollment = newEnrollment(l.Config, l.settings, l.local.Proxies.Machines, l.local, l.core, l.events)
	l.port, l.remote = l.newAdminPort(l.settings, l.listening)
	l.monitor = l.newMonitor(l.cluster, l.local, l.allocator, l.core, l.enrollment, l.remote, l.metrics.Observers())
	l.api = l.newAdmin()
}

// parts lists what runs.
func (l *leader) parts() []platform.Part {
	run := platform.LeaderOnly
	return append(l.cluster.Parts(l.forPlatform()),
		run(l.issuers.Run),
		run(l.monitor.Run),
		run(l.local.Telemetry.Run),
		run(l.enrollment.Run),
		run(func(ctx context.Context) error { return l.serveAsLeader(ctx, l.local.Proxies, l.settings, l.listening) }),
		run(l.allocator.Run),
		run(l.core.Run),
		run(l.local.Proxies.Run),
		run(l.trust.Schedule.Run),
		l.adminAPI(l.api, l.listening),
		run(l.metrics.Run),
		run(l.recorder.Run),
		l.localGateway(l.enrollment),
		run(func(ctx context.Context) error { return l.port.Run(ctx, l.api.Serve, l.metrics.Serve) }),
		run(func(ctx context.Context) error { return l.local.RecordEvents(ctx, l.core, l.events) }),
		run(func(ctx context.Context) error { return newCollector(l.local, l.core).Follow(ctx, l.events) }),
		run(func(ctx context.Context) error { return observability.LogEvents(ctx, l.events, l.Log) }),
	)
}

// newAdmin builds the admin API, which stands above all other parts.
func (l *leader) newAdmin() *admin.Server {
	return admin.New(admin.Config{
		Socket:         l.socket(adminSocket),
		WorkloadSocket: l.socket(workloadSocket),
		Listening:      l.listening,
		Logger:         loglevel.Of(l.Log, "admin"),
		Registry:       l.settings.Objects,
		Access:         l.settings.AdminAccess,
		Remote:         l.remote,
		Backup:         l.settings.Backup,
		State:          l.owner,
		Proxies:        l.local.Proxies,
		Inspect:        l.inspect(),
		Peers:          l.core,
		Telemetry:      l.stores(),
		Checks:         l.allChecks(l.cluster, l.local, l.allocator, l.core, l.enrollment, l.monitor),
		Federation:     l.membership,
		Trust:          &l.trust,
		Secrets:        l.secrets,
		Gateways:       newGateways(l.Config, l.cluster, l.core),
		Drain:          l.drain,
		Inspection:     newInspection(l.local, l.core, l.settings, l.inspect()),
		Roots:          admin.Roots{Peers: l.core},
		Transfer:       l.core.Transfer(),
		Restores:       newRestores(l.local, l.core),
		Machines:       l.enrollment,
	})
}

// forPlatform is what the platform's own parts use.
func (l *leader) forPlatform() platform.ControlPlane {
	return platform.ControlPlane{
		ServeAdmin:   l.api.Serve,
		ServeTeams:   l.api.ServeTeams,
		MoveGateways: l.core.Move,
		UseHubs:      l.core.Hubs().Use,
		Findings:     l.local.Findings.ByObject,
		Omitted:      l.core.LeftOut,
		GatewayReady: l.local.Proxies.Tracker.GatewayReady,
		Served:       l.local.Proxies.Served,
		Acknowledged: l.local.Proxies.Acknowledged,
		Proxies:      l.local.Proxies.Proxies,
		Invitations:  newInvitations(l.core),
		Membership:   platform.Membership{Trust: l.local.Membership.Trust, Found: l.membership.InitUnattended, Join: l.membership.Join},
	}
}
