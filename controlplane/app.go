// Package controlplane wires one control plane together. app.go has the parts of every replica, and leader.go those of the leader.
// Read each from top to bottom: a part is built from those before it. The other files have the parts' settings.
// The parts are the packages below this one, of which platform hides where the control plane runs.
package controlplane

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus/collectors"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes"
	"isthmus.dev/isthmus/controlplane/platform/standalone"
	"isthmus.dev/isthmus/controlplane/proxies/proxyserver"
	"isthmus.dev/isthmus/controlplane/replica"
	"isthmus.dev/isthmus/controlplane/replica/forward"
	"isthmus.dev/isthmus/controlplane/replica/mirror"
	"isthmus.dev/isthmus/controlplane/telemetry/selfmetrics"
	"isthmus.dev/isthmus/controlplane/telemetry/tap"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rootkey/vault"
	"isthmus.dev/isthmus/trust/spire"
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
	if c.SPIREDir != "" { // an earlier leader in this pod has left an intermediate CA there, which nothing would renew
		if err := spire.Seed(c.SPIREDir); err != nil {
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
		err := serve(ctx, c, p)
		if ctx.Err() != nil && (errors.Is(err, world.ErrStopped) || errors.Is(err, context.Canceled)) {
			return nil // a part that wanted to tell the owner something while all of them were ending
		}
		return err
	}))...)
}

// process holds the parts that run on every replica.
type process struct {
	Config
	owner    *world.Owner
	state    *mirror.State
	platform platform.Replica
	server   *proxyserver.Server
	// vault renews the Vault token, if there is one.
	vault *vault.Client
	// ready calls Config.Ready, once.
	ready func()
	// replicas and follower are zero if there can be no other replica. leader is set once this one leads others.
	replicas replica.Config
	follower *replica.Follower
	leader   atomic.Pointer[replica.Leader]
	// forwarder is set for replicas on plain machines.
	forwarder *forward.Forwarder
}

// serve connects to the registry and serves proxies, as a follower until this replica is elected.
func serve(ctx context.Context, c Config, p platform.Platform) (err error) {
	owner := world.New(world.Config{Logger: loglevel.Of(c.Log, "world"), Collector: c.OTLP.Endpoint != ""})
	r := &process{Config: c, owner: owner, ready: func() {}}
	if r.state = mirror.New(r.owner); c.Ready != nil {
		r.ready = sync.OnceFunc(c.Ready)
	}
	if r.platform, err = p.Connect(ctx, r.state); err != nil {
		return err
	}
	defer func() {
		if err := r.platform.Close(); err != nil {
			c.Log.Warn("the registry did not close cleanly", "err", err)
		}
	}()
	serving := r.platform.Serving()
	serving.Gateway.HubPorts = c.HubPorts
	server := proxyserver.Config{
		Socket: c.socket(workloadSocket), Listen: c.Listen, SharedSocket: c.GatewayUser != "", State: r.state, Serving: serving, VerifyGateway: r.platform.VerifyGateway, Log: c.Log,
	}
	if c.AllowTap {
		server.Tap = tap.New(c.Log)
	}
	if r.server, err = proxyserver.New(server); err != nil {
		return err
	}
	if serving.ExposeMetrics != nil {
		serving.ExposeMetrics(selfmetrics.OfCluster(r.clusterName, r.server.Meter, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})))
	}
	parts := []platform.Part{platform.AnyReplica(r.owner.Run), platform.AnyReplica(r.platform.Watch), platform.AnyReplica(r.server.Run)}
	r.vault = vault.New(c.RootKey.Vault)
	parts = append(parts, platform.AnyReplica(r.renewVaultToken))
	if c.Loaded != nil {
		parts = append(parts, platform.AnyReplica(r.reportLoaded))
	}
	if serving.Replicas == nil {
		return platform.Run(ctx, r.platform, append(parts, platform.LeaderOnly(r.lead))...)
	}
	r.replicas = replica.Config{State: r.state, Server: r.server, Serving: serving, Log: c.Log}
	r.follower = replica.NewFollower(r.replicas)
	if c.Kubernetes == nil {
		if r.forwarder, err = r.newForwarder(ctx); err != nil {
			return err
		}
		parts = append(parts, platform.AnyReplica(r.forwarder.Run))
	}
	return r.runReplicated(ctx, parts)
}

// reportLoaded calls Config.Loaded.
func (r *process) reportLoaded(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for range r.state.Watch(ctx) {
		if r.state.Snapshot().Ready {
			r.Loaded()
			break
		}
	}
	return nil
}

// clusterName is empty while the cluster is in no federation.
func (r *process) clusterName() mesh.ClusterName {
	if trust := r.state.Snapshot().Trust; trust != nil {
		return trust.Self
	}
	return ""
}

// runReplicated runs parts, the follower and the election. When ctx ends, they continue until the proxies have moved to other replicas.
func (r *process) runReplicated(ctx context.Context, parts []platform.Part) error {
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	return platform.Run(running, r.platform, append(parts,
		platform.AnyReplica(func(running context.Context) error {
			defer stop()
			following, stopFollowing := context.WithCancel(running)
			var follower sync.WaitGroup
			follower.Go(func() { r.follower.Run(following) })
			defer follower.Wait()
			defer stopFollowing()
			for opened := r.follower.Opened(); ; opened = nil {
				select {
				case <-opened:
					r.ready()
				case <-running.Done():
					return nil
				case <-ctx.Done():
					if leader := r.leader.Load(); r.follower.Draining() || leader != nil && leader.Serving() > 0 {
						r.server.Port.Drain(running)
					}
					return nil
				}
			}
		}),
		platform.LeaderOnly(func(running context.Context) error {
			if ctx.Err() != nil {
				return nil // another replica should lead
			}
			r.follower.Promote()
			r.leader.Store(replica.NewLeader(r.replicas))
			return r.lead(running)
		}),
	)...)
}
