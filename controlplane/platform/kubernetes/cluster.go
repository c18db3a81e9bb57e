package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"path/filepath"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/controlplane/inject/webhook"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/gatewayapi"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/guards"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/invite"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/mcs"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/controlplane/proxies/gatewaysecrets"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/internal/netlisten"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/dataformat"
	"isthmus.dev/isthmus/trust/crosscert"
	"isthmus.dev/isthmus/trust/secretwatch"
	"isthmus.dev/isthmus/trust/store"
)

// federationPort is where gateways forward other control planes. Who reaches it may do what anybody may who reaches a gateway.
const federationPort = 15013

// leadersDir holds the state that one leader leaves for the next.
const leadersDir = "leader"

// announcementFile, in leadersDir, tells followers how to reach the leader.
const announcementFile = "announcement"

// validDir holds the last valid versions of objects.
const validDir = "valid"

// stateSecrets names the stored state in errors.
const stateSecrets = "the state in the Secrets of namespace " + mesh.SystemNamespace

// cluster implements platform.Cluster.
type cluster struct {
	Config
	gateways
	client    *kube.Client
	log       *slog.Logger
	dir       string
	metrics   *ownMetrics
	state     platform.State
	secrets   *kube.State
	guards    *guards.Cache
	revision  uint64
	copies    *platform.Copies
	allocated *platform.Allocated
	declared  *declared
	source    *kube.Source
	imports   *mcs.Controller
	machines  machines
	renewal   *atomic.Pointer[webhook.Renewal]
	teams     *atomic.Pointer[netlisten.Queue]
	observed  *observed
	writes    *reconcile.Monitor

	// Set by Parts.
	invitations *invite.Controller
	proxies     func() []*adminpb.Proxy
}

// Open implements platform.Replica. It fences the previous leader's writes before it reads the rest of the state.
func (r *replica) Open(ctx context.Context) (platform.Cluster, error) {
	p, state := r.Platform, r.state
	restorable := p.client.State(p.dir)
	if err := noticeRestore(ctx, clusterState{p.client, restorable}, restorable, p.dir, p.log); err != nil {
		return nil, err
	}
	c := &cluster{Config: p.config, client: p.client, log: p.log, dir: p.dir, metrics: &p.probes.metrics, state: state, secrets: p.client.State(p.dir)}
	c.renewal, c.guards, c.teams = &p.renewal, p.guards, &p.teams
	leaders, err := store.OpenKept(filepath.Join(p.dir, leadersDir), c.secrets)
	if err == nil {
		err = claimSecrets(leaders)
	}
	if err == nil {
		c.revision, err = platform.Succeed(leaders)
	}
	if err == nil {
		err = c.secrets.Fence(leaders.Path(platform.RevisionFile))
	}
	if err == nil {
		c.copies, err = platform.RestoreCopies(p.dir, c.secrets)
	}
	if err == nil {
		c.allocated, err = platform.OpenAllocated(p.dir, c.secrets)
	}
	var ports *mcs.Ports
	if err == nil {
		ports, err = mcs.Load(leaders, c.EdgePorts)
	}
	if err != nil {
		return nil, err
	}
	c.source, c.observed, c.writes = r.source, r.observed, reconcile.NewMonitor()
	c.imports = mcs.New(mcs.Config{
		Client: p.client.Dynamic(), State: state, Namespaces: c.observed.activeNamespaces, Ports: ports, Left: hasLeft(leaders),
		Monitor: c.writes, Log: loglevel.Of(p.log, "registry"),
	})
	c.gateways = gateways{find: p.client.Gateways, via: c.Federation.Via, leaders: leaders, state: state, monitor: c.writes, log: p.log}
	c.machines = machines{api: p.client, state: state, monitor: c.writes, log: loglevel.Of(p.log, "registry")}
	c.declared = &declared{Declaration: c.Federation, secret: p.client.SystemSecret, leaders: leaders, log: loglevel.Of(p.log, "federation")}
	return c, c.declared.recall(ctx, p.client.Dynamic())
}

// claimSecrets marks the state Secrets, of which leaders is a part, with this release's format. It fails if a newer release has marked them.
func claimSecrets(leaders *store.Dir) error {
	marker, err := leaders.Read(dataformat.Name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if outdated, err := dataformat.Check(stateSecrets, marker); err != nil || !outdated {
		return err
	}
	return leaders.Write(dataformat.Name, dataformat.Marker())
}

// rootIssuer returns nil unless cert-manager certifies the root CAs.
func (c *cluster) rootIssuer() crosscert.Issuer {
	if c.CertManagerIssuer == "" {
		return nil
	}
	return NewIssuer(c.client.Dynamic(), c.CertManagerIssuer)
}

// nodeRegions lets the Helm value federation.region override the nodes' labels, also when a command creates or joins the federation.
func (c *cluster) nodeRegions(ctx context.Context) ([]string, error) {
	if c.Federation.Region != "" {
		return []string{c.Federation.Region}, nil
	}
	return c.client.NodeRegions(ctx)
}

func (c *cluster) Settings() platform.Settings {
	return platform.Settings{
		Objects: handing{c.client.Registry(), c.ClusterDomain, c.stack()}, Allocations: c.allocated, Leap: platform.Leap, Keeper: c.secrets, InheritedLedger: true, FinalDeletion: true,
		Revision: c.revision, Advanced: func(to uint64) error { return platform.Advance(c.leaders, to) },
		ClusterDNS: true, MetricsAddress: forwarded(kube.MetricsPort), ExposeMetrics: c.metrics.expose, RaiseFormat: c.raiseFormat,
		AdminAccess: platform.Access{Review: c.client.ReviewAdmin, Required: !c.WaiveAdminPermission},
		SendHealth:  c.machines.sendHealth, Machines: c.client.EntryRegistry(), MachineAddress: c.client.MachineAddress, MachineRole: machineRole,
		Announce: func(_ context.Context, announcement []byte) error {
			return c.leaders.Write(announcementFile, announcement)
		},
		RootIssuer: c.rootIssuer(), Collectors: []prometheus.Collector{c.writes}, NodeRegions: c.nodeRegions,
	}
}

// Load publishes the edge ports before the state becomes ready, so that a new leader closes no listener of an edge proxy.
// They replace those that a follower had from the previous leader.
func (c *cluster) Load(ctx context.Context) error {
	return c.state.Send(ctx, c.imports.Ports.Stored(c.state.Snapshot().EdgePorts.Keys()))
}

func (c *cluster) Parts(cp platform.ControlPlane) []platform.Part {
	log := loglevel.Of(c.log, "registry")
	c.declared.control, c.proxies = cp.Membership, cp.Proxies
	c.invitations = invite.New(invite.Config{Invitations: cp.Invitations, Client: c.client.Dynamic(), Dir: c.leaders, Log: c.declared.log})
	c.imports.Omitted = func() []mesh.Finding {
		if trust := c.state.Snapshot().Trust; trust != nil {
			return cp.Omitted()[trust.Self]
		}
		return nil
	}
	return []platform.Part{
		platform.LeaderOnly(func(ctx context.Context) error { c.copies.Run(ctx, log); return nil }),
		platform.LeaderOnly(func(ctx context.Context) error { c.allocated.Run(ctx, log); return nil }),
		platform.LeaderOnly(c.secrets.Watch),
		platform.LeaderOnly(rootPublisher{api: c.client, state: c.state, monitor: c.writes, log: c.log}.run),
		platform.LeaderOnly(func(ctx context.Context) error {
			return gatewaysecrets.Read(ctx, c.state, secretwatch.InCluster(mesh.SystemNamespace))
		}),
		platform.LeaderOnly(func(ctx context.Context) error { return c.follow(ctx, cp) }),
		platform.LeaderOnly((&statusWriter{
			api: c.client, objects: c.observed, snapshot: c.state.Snapshot, analyze: cp.Findings, monitor: c.writes, log: c.log,
		}).run),
		platform.LeaderOnly(c.imports.Run),
		platform.LeaderOnly(gatewayapi.New(gatewayapi.Config{
			Client: c.client.Dynamic(), Snapshot: cp.Served, Acknowledged: cp.Acknowledged, Monitor: c.writes, Log: log,
		}).Run),
		platform.LeaderOnly(c.provisionGateways),
		platform.LeaderOnly(func(ctx context.Context) error {
			return c.source.Persist(ctx, c.secrets, filepath.Join(c.dir, validDir))
		}),
		platform.LeaderOnly((&publisher{api: c.client, config: c.Config, state: c.state, monitor: c.writes, log: c.log}).run),
		platform.LeaderOnly(c.machines.recordReadiness),
		platform.LeaderOnly(c.declared.run),
		platform.LeaderOnly(func(ctx context.Context) error { return recordDepartures(ctx, c.state, c.leaders, c.log) }),
		platform.LeaderOnly(c.invitations.Run),
		platform.LeaderOnly(func(ctx context.Context) error {
			listener, err := listenForwarded(kube.AdminPort)
			if err != nil {
				return err
			}
			return cp.ServeAdmin(ctx, listener)
		}),
		platform.LeaderOnly(func(ctx context.Context) error {
			queue := netlisten.NewQueue(netlisten.QueueAddr("teams"))
			c.teams.Store(queue)
			defer c.teams.Store(nil)
			return cp.ServeTeams(ctx, queue)
		}),
	}
}

func (c *cluster) ListenFederation(ctx context.Context) (net.Listener, error) {
	return transport.ListenTCP(ctx, fmt.Sprintf(":%d", federationPort))
}

func (c *cluster) ListenMetrics(context.Context) (net.Listener, error) {
	return listenForwarded(kube.MetricsPort)
}

// forwarded is the address of a port on the pod's loopback, which only port forwarding reaches.
func forwarded(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// listenForwarded listens on the pod's loopback.
func listenForwarded(port int) (net.Listener, error) {
	listener, err := net.Listen("tcp", forwarded(port))
	if err != nil {
		return nil, fmt.Errorf("listen for port-forward connections: %w", err)
	}
	return listener, nil
}
