package app

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	adminpb "isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/inject"
	"isthmus.dev/isthmus/controlplane/succession"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/levels"
	"isthmus.dev/isthmus/internal/several"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

// Kubernetes is the cluster that a control plane runs in, and serves.
type Kubernetes struct {
	// Pod and Address are those that the control plane runs in.
	Pod     string
	Address netip.Addr
	// Service leads pods to the replica that speaks for the cluster, Webhook the API server to any.
	Service, Webhook string
	// Sidecar is what pods get.
	Sidecar inject.Config
	// WebhookListen is a host:port at which the API server asks what becomes of new pods.
	WebhookListen string
	// RequireAdminPermission denies privileged admin requests from users who may only forward a port.
	RequireAdminPermission bool
}

// ports of a control plane in its pod, by their names in its Service.
var servedPorts = []kube.Port{{Name: "grpc-proxies", Number: 15012}}

// healthPort is where the kubelet asks whether the process does what it should: serve, or stand by for who does.
const healthPort = 15014

// runInside takes part in the election of the control plane that speaks for the cluster, and serves once it is this one. Another that takes over
// later ends it: it then starts anew, and stands by.
func runInside(ctx context.Context, config Config) error {
	kube.LogTo(levels.Of(config.Log, "kubernetes"))
	client, err := kube.Open(kube.Config{Inside: true})
	if err != nil {
		return err
	}
	health := &health{}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	failed := make(chan error, 2)
	go func() { failed <- health.serve(ctx) }()
	go func() { failed <- serveWebhook(ctx, config, client, func() { health.webhook.Store(true) }) }()
	led := make(chan error, 1)
	go func() {
		led <- client.Lead(ctx, config.Kubernetes.Pod, config.Log, func(ctx context.Context) error {
			registry, err := openKubernetes(config, client)
			if err != nil {
				return err
			}
			registry.health = health
			return inSecrets(config.Dir, serve(ctx, config, registry))
		})
	}()
	select {
	case err = <-led:
	case err = <-failed:
		cancel()
		<-led
	}
	return err
}

// inSecrets has an error that sends a person to the folder of the state say where that is kept.
func inSecrets(dir string, err error) error {
	if way := hint.Of(err); strings.Contains(way, dir) {
		return hint.Wrapf(err, "%s; on Kubernetes the state is in the Secrets labelled isthmus.dev/state in namespace %s", way, mesh.SystemNamespace)
	}
	return err
}

// health says to the kubelet how this process is.
type health struct {
	webhook atomic.Bool                 // it answers the API server
	ready   atomic.Pointer[func() bool] // of who speaks for the cluster; nil while it stands by
}

func (h *health) serve(ctx context.Context) error {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, _ *http.Request) {
		if ready := h.ready.Load(); !h.webhook.Load() || ready != nil && !(*ready)() {
			http.Error(w, "the control plane is starting", http.StatusServiceUnavailable)
		}
	})
	server := &http.Server{Addr: fmt.Sprintf(":%d", healthPort), Handler: mux, ReadHeaderTimeout: 5 * time.Second}
	stop := context.AfterFunc(ctx, func() { server.Close() })
	defer stop()
	if err := server.ListenAndServe(); ctx.Err() == nil {
		return fmt.Errorf("serve kubelet probes: %w", err)
	}
	return nil
}

// openKubernetes reads everything from the API server, and keeps there what must not be lost.
func openKubernetes(c Config, client *kube.Client) (*registry, error) {
	state := client.State(c.Dir)
	leaders, err := store.OpenKept(filepath.Join(c.Dir, "leader"), state)
	if err == nil {
		err = claimSecrets(leaders)
	}
	if err != nil {
		return nil, err
	}
	revision, err := succession.Succeed(leaders)
	if err == nil {
		err = state.Fence(leaders.Path(succession.RevisionFile))
	}
	if err != nil {
		return nil, err
	}
	copies, err := succession.RestoreCopies(c.Dir, state)
	if err != nil {
		return nil, err
	}
	allocated, err := succession.OpenAllocated(c.Dir, state)
	if err != nil {
		return nil, err
	}
	log := levels.Of(c.Log, "registry")
	return &registry{
		objects: handing{client.Registry()}, allocated: allocated, leap: succession.Leap, keeper: state, kube: client,
		revision: revision, leaders: leaders, advanced: func(to uint64) error { return succession.Advance(leaders, to) },
		close: func() error { return nil },
		watch: func(ctx context.Context) error {
			group, ctx := errgroup.WithContext(ctx)
			group.Go(func() error { copies.Run(ctx, log); return nil })
			group.Go(func() error { allocated.Run(ctx, log); return nil })
			group.Go(func() error { return state.Watch(ctx) })
			return group.Wait()
		},
		check: func(ctx context.Context) *adminpb.Check {
			damaged, err := state.Damaged(ctx)
			return checkState(damaged, cmp.Or(err, allocated.Failure(), copies.Failure()))
		},
		source: func(send func(context.Context, ...mesh.Update) error) source {
			return client.NewSource(kube.SourceConfig{Logger: log, Send: send, Keeper: state, Dir: filepath.Join(c.Dir, "valid")})
		},
	}, nil
}

// checkState is the check of the disk, where that is Secrets.
func checkState(damaged []string, unwritten error) *adminpb.Check {
	check := checkDisk("the state Secrets in namespace "+mesh.SystemNamespace+" are intact", nil)
	switch {
	case len(damaged) > 0:
		check.Status, check.Message = "fail", "Secrets that hold the state for the next control plane leader were deleted or edited: "+several.Of(damaged, 3)
		check.Hint = "restore them in namespace " + mesh.SystemNamespace + " from a backup before this control plane stops"
	case unwritten != nil:
		check.Status, check.Message = "warn", "the next control plane leader may start with outdated state: "+unwritten.Error()
		check.Hint = "nothing is lost while the other clusters are reachable; check the API server and the resource quota of the control plane's namespace, or export fewer services from the other clusters"
	}
	return check
}

// handing has whoever asks for a change make it.
type handing struct{ kube.Registry }

// Commit implements admin.Registry. There are no new versions yet.
func (h handing) Commit(ctx context.Context, changes ...config.Change) ([]int64, error) {
	writes := make([]*adminpb.Write, 0, len(changes))
	for _, c := range changes {
		writes = append(writes, &adminpb.Write{Kind: c.Name.Kind, Namespace: c.Name.Namespace, Name: c.Name.Name, Json: c.JSON, Expect: c.Expect})
	}
	if handed, err := adminrpc.HandOver(ctx, writes...); err != nil || !handed {
		if err == nil {
			err = hint.Wrap(hint.Code(status.Error(codes.FailedPrecondition, "on Kubernetes, objects cannot be changed through the control plane"), "read_only"), "use kubectl, or select the cluster with --context")
		}
		return nil, err
	}
	return make([]int64, len(changes)), nil
}

// Delete implements admin.Registry.
func (h handing) Delete(ctx context.Context, name mesh.ObjectName, expect int64) error {
	if _, err := h.Get(ctx, name); err != nil {
		return err
	}
	_, err := h.Commit(ctx, config.Change{Name: name, Expect: expect})
	return err
}

// serveInside starts what only a control plane in Kubernetes has.
func (cp *controlPlane) serveInside(ctx context.Context, group *errgroup.Group, o *operator) {
	ready := func() bool { return cp.world.Snapshot().Ready }
	cp.registry.health.ready.Store(&ready)
	group.Go(func() error {
		listener, err := listenForwarded(kube.AdminPort)
		if err != nil {
			return err
		}
		return o.server.Serve(ctx, listener)
	})
	group.Go(func() error { cp.publishRoots(ctx); return nil })
	group.Go(func() error { return cp.followGateways(ctx) })
	group.Go(func() error { return cp.markObjects(ctx) })
	group.Go(func() error { cp.announce(ctx, ready); return nil })
}

// listenForwarded listens on the pod's loopback.
func listenForwarded(port int) (net.Listener, error) {
	listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		return nil, fmt.Errorf("listen for port-forward connections: %w", err)
	}
	return listener, nil
}

// announce has the Service lead here as soon as the state is loaded.
func (cp *controlPlane) announce(ctx context.Context, ready func() bool) {
	k := cp.config.Kubernetes
	for range cp.world.Watch(ctx) {
		if ready() {
			break
		}
	}
	for ctx.Err() == nil {
		err := cp.registry.kube.Serve(ctx, k.Service, k.Pod, k.Address, servedPorts)
		if err == nil {
			return
		}
		cp.log.Warn("cannot add this control plane to its Service yet, so proxies cannot reach it", "err", err)
		pause(ctx, time.Second)
	}
}
