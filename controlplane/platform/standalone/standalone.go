// Package standalone is the platform of plain machines: a control plane with a data directory, and etcd as its registry.
// A single control plane stores its state in the directory. Replicas store it in an external etcd (replica.go, leader.go).
package standalone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"sync/atomic"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/backup"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/discovery/etcd"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/internal/netlisten"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/identity"
)

// Names of sockets in Config.Run.
const (
	// FederationSocket, the longest name, is where gateways forward other control planes.
	FederationSocket = "federation.sock"
	// MetricsSocket serves the Prometheus API.
	MetricsSocket = "metrics.sock"
)

// Config of a Platform.
type Config struct {
	// Dir is the data directory, Run the directory for sockets.
	Dir, Run string
	// Etcd is an external registry; without endpoints, etcd is embedded in this process, below Dir.
	Etcd etcd.ExternalConfig
	// Listen is the HOST:PORT for proxies on other machines; empty: none. FederationListen, if valid, replaces FederationSocket.
	Listen           string
	FederationListen netip.AddrPort
	// ReplicaListen, if valid, is the name and address of one of several replicas, whose state is in the external etcd.
	ReplicaListen netip.AddrPort
	// SharedSockets lets other users connect to FederationSocket.
	SharedSockets bool
	Log           *slog.Logger
}

// Platform implements platform.Platform.
type Platform struct{ config Config }

// New returns the platform of a plain machine.
func New(c Config) Platform { return Platform{config: c} }

// Parts implements platform.Platform.
func (Platform) Parts() []platform.Part { return nil }

// Connect implements platform.Platform.
func (p Platform) Connect(ctx context.Context, state platform.State) (platform.Replica, error) {
	lock, restored, err := backup.Use(p.config.Dir)
	if err != nil {
		return nil, err
	}
	c := &cluster{Config: p.config, state: state, lock: lock, restored: restored}
	if c.ReplicaListen.IsValid() {
		err = checkAlone(ctx, lock)
	} else if err = checkNoCopy(c.Dir); err == nil {
		err = claimDirectory(c.Dir)
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	if err := c.connect(ctx); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	if c.ReplicaListen.IsValid() {
		r, err := c.join(ctx)
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		return r, nil
	}
	if err := c.checkNoReplicas(ctx); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	// A full registry must start, so that objects can be deleted. The next start marks it.
	if err := c.objects.ClaimFormat(ctx); err != nil && hint.CodeOf(err) != "registry_full" {
		return nil, errors.Join(err, c.Close())
	}
	if err := c.finishRestore(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("finish the restore of %s: %w", c.Dir, err), c.Close())
	}
	return c, nil
}

// cluster implements platform.Replica and platform.Cluster. Its single replica is always the leader.
type cluster struct {
	platform.Elected
	Config
	io.Closer
	state    platform.State
	objects  *etcd.Store
	embedded *etcd.Server     // nil if etcd is external
	external *clientv3.Client // nil if etcd is embedded

	gatewayReady func() bool  // set by Parts
	forwarded    atomic.Int64 // open connections of other clusters

	lock     io.Closer      // keeps restores out of the data directory
	restored *backup.Record // nil if the data directory was never restored
	leap     uint32         // commit.Config.Leap; 0 except at the first start after a restore
}

// Close closes the registry and unlocks the data directory.
func (c *cluster) Close() error { return errors.Join(c.Closer.Close(), c.lock.Close()) }

func (c *cluster) connect(ctx context.Context) error {
	if len(c.Etcd.Endpoints) > 0 {
		client, err := etcd.External(ctx, c.Etcd)
		if err != nil {
			return err
		}
		if err := c.Etcd.CheckKeyMode(); err != nil {
			c.Log.Warn("the etcd client key is not private", "err", err, "hint", hint.Of(err))
		}
		c.Closer, c.objects, c.external = client, etcd.NewStore(client), client
		return nil
	}
	server, err := etcd.Embedded(ctx, etcd.EmbeddedConfig{Dir: filepath.Join(c.Dir, "etcd"), RunDir: c.socket("etcd"), Logger: loglevel.Of(c.Log, "registry")})
	if err != nil {
		return err
	}
	c.Closer, c.objects, c.embedded = server, server.Store(), server
	return nil
}

func (c *cluster) socket(name string) string { return filepath.Join(c.Run, name) }

func (c *cluster) Serving() platform.Serving {
	return platform.Serving{Gateway: translate.Options{Federation: c.federationAddress()}}
}

func (c *cluster) Open(context.Context) (platform.Cluster, error) { return c, nil }

func (c *cluster) Load(context.Context) error { return nil }

func (c *cluster) Settings() platform.Settings {
	return c.afterRestore(platform.Settings{
		Objects: c.objects, Allocations: c.objects, SendHealth: c.state.Send,
		MetricsAddress: c.socket(MetricsSocket), MachineAddress: c.machineAddress, MachineRole: c.machineRole, Backup: c.backUp,
		Machines: unreserved{Registry: c.objects, space: c.space}, RaiseFormat: c.raiseFormat,
	})
}

func (c *cluster) Watch(ctx context.Context) error {
	return etcd.NewSource(etcd.SourceConfig{Store: c.objects, Logger: loglevel.Of(c.Log, "registry"), Send: c.state.Send}).Run(ctx)
}

// Parts stops the control plane when the embedded etcd fails: only a restart recovers it.
func (c *cluster) Parts(cp platform.ControlPlane) []platform.Part {
	c.gatewayReady = cp.GatewayReady
	if c.embedded == nil {
		return nil
	}
	return []platform.Part{platform.AnyReplica(func(ctx context.Context) error {
		select {
		case <-ctx.Done():
			return nil
		case <-c.embedded.Failed():
			return c.embedded.Err()
		}
	})}
}

func (c *cluster) Gateways(_ context.Context, given []string) ([]string, error) { return given, nil }

// VerifyGateway reads the registry, because a gateway's WorkloadEntry is not part of the mesh state.
func (c *cluster) VerifyGateway(ctx context.Context, r identity.Record) error {
	_, err := c.objects.Get(ctx, mesh.ObjectName{Kind: config.KindWorkloadEntry, Namespace: r.Namespace, Name: r.Instance})
	switch {
	case errors.Is(err, config.ErrNotFound):
		return status.Errorf(codes.PermissionDenied, "cannot renew the certificate of %s: it is not registered any more", r)
	case err != nil:
		return status.Errorf(codes.Unavailable, "look up %s: %v", r, err)
	}
	return nil
}

func (c *cluster) ListenFederation(ctx context.Context) (net.Listener, error) {
	listener, err := c.listenFederation(ctx)
	if err != nil {
		return nil, err
	}
	return countingListener{Listener: listener, open: &c.forwarded}, nil
}

func (c *cluster) ListenMetrics(ctx context.Context) (net.Listener, error) {
	return netlisten.Private(c.socket(MetricsSocket))
}

func (c *cluster) CheckStorage(ctx context.Context) health.Check {
	if c.embedded == nil {
		check := c.objects.Health(ctx)
		check.ID = "disk"
		return check
	}
	return health.Unless(c.embedded.Space(), "disk", health.Fail, "the registry has free space")
}

// Checks warns while other clusters cannot reach this one, or the client key of an external etcd does not load or is not private.
func (c *cluster) Checks(ctx context.Context) []health.Check {
	checks := c.checkGateway(ctx)
	if c.embedded != nil {
		return checks
	}
	if err := cmp.Or(c.Etcd.CheckFiles(), c.Etcd.CheckKeyMode()); err != nil {
		checks = append(checks, health.Unless(err, "etcd-key", health.Warn, ""))
	}
	return checks
}
