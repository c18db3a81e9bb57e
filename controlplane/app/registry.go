package app

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"

	clientv3 "go.etcd.io/etcd/client/v3"

	adminpb "isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/controlplane/allocate/commit"
	"isthmus.dev/isthmus/discovery/etcd"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/levels"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

// source tells the owner of the state what the registry has, until ctx ends.
type source interface {
	Run(ctx context.Context) error
}

// registry is where this cluster's services and configuration are, and what the control plane has given out: etcd, or the Kubernetes
// that it runs in.
type registry struct {
	objects   admin.Registry
	allocated commit.Store
	leap      uint32 // of commit.Config
	source    func(send func(context.Context, ...mesh.Update) error) source
	// keeper has keys and documents, too; nil: they are on the disk alone.
	keeper store.Keeper
	check  func(context.Context) *adminpb.Check
	// watch does what the registry needs done meanwhile. It ends with an error when the registry has given up for good: the process then has to start again.
	watch func(context.Context) error
	close func() error
	// revision is that of what this control plane publishes; 0: it goes on from what is on the disk.
	revision uint64
	advanced func(revision uint64) error // of peers.Config
	// leaders is where one tells the next.
	leaders *store.Dir
	health  *health
	kube    *kube.Client // nil where it is etcd, as the two above
}

func openRegistry(ctx context.Context, c Config) (*registry, error) {
	if len(c.Etcd.Endpoints) > 0 {
		client, err := etcd.External(ctx, c.Etcd)
		if err != nil {
			return nil, err
		}
		if err := c.Etcd.CheckKeyMode(); err != nil {
			c.Log.Warn("the etcd client key is not private", "err", err, "hint", hint.Of(err))
		}
		objects := etcd.NewStore(client)
		if err := objects.ClaimFormat(ctx); err != nil {
			return nil, errors.Join(err, client.Close())
		}
		return etcdRegistry(c, client, objects), nil
	}
	server, err := etcd.Embedded(ctx, etcd.EmbeddedConfig{
		Dir: filepath.Join(c.Dir, "etcd"), RunDir: c.socket("etcd"), Logger: levels.Of(c.Log, "registry"),
	})
	if err != nil {
		return nil, err
	}
	if err := server.Store().ClaimFormat(ctx); err != nil {
		return nil, errors.Join(err, server.Close())
	}
	r := etcdRegistry(c, server.Client(), server.Store())
	r.close = server.Close
	r.check = func(context.Context) *adminpb.Check {
		return checkDisk("the registry has free space", server.Space())
	}
	r.watch = func(ctx context.Context) error {
		select {
		case <-ctx.Done():
			return nil
		case <-server.Failed():
			return server.Err()
		}
	}
	return r, nil
}

// etcdRegistry is one outside.
func etcdRegistry(c Config, client *clientv3.Client, objects *etcd.Store) *registry {
	return &registry{
		objects: objects, allocated: objects, close: client.Close, watch: untilEnd,
		check: func(context.Context) *adminpb.Check { return checkDisk("the registry is an external etcd", nil) },
		source: func(send func(context.Context, ...mesh.Update) error) source {
			return etcd.NewSource(etcd.SourceConfig{Store: objects, Logger: levels.Of(c.Log, "registry"), Send: send})
		},
	}
}

func untilEnd(ctx context.Context) error { <-ctx.Done(); return nil }

// checkDisk is the check of the disk that the registry is on.
func checkDisk(well string, err error) *adminpb.Check {
	if err != nil {
		return &adminpb.Check{Id: "disk", Status: "fail", Message: err.Error(), Hint: hint.Of(err)}
	}
	return &adminpb.Check{Id: "disk", Status: "ok", Message: well}
}

func (r *registry) end(log *slog.Logger) {
	if err := r.close(); err != nil {
		log.Warn("the registry did not close cleanly", "err", err)
	}
}
