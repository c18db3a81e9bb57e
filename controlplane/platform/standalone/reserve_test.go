//go:build integration

package standalone

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/quota"
	"isthmus.dev/isthmus/test/kit/etcdtest"
)

func TestRegistryReserveIsForTheAdministrator(t *testing.T) {
	for name, settings := range map[string]Config{
		"embedded": {Dir: t.TempDir(), Run: t.TempDir(), Log: slog.New(slog.DiscardHandler)},
		"external": replicaOf(t, etcdtest.StartCluster(t)),
	} {
		t.Run(name, func(t *testing.T) {
			c, ctx := &cluster{Config: settings, state: world.New(world.Config{})}, t.Context()
			if err := c.connect(ctx); err != nil {
				t.Fatal(err)
			}
			defer c.Closer.Close()
			machines := c.Settings().Machines.(unreserved)
			machines.space = func(ctx context.Context) (quota.Pool, int, bool) {
				pool, used, ok := c.space(ctx)
				return pool.Sized(4), used, ok // filling the real quota would take minutes
			}
			object := func(i int) config.Change {
				return config.Change{
					Name: mesh.ObjectName{Kind: config.KindWorkloadEntry, Namespace: "shop", Name: fmt.Sprint("w", i)},
					JSON: []byte(`{"metadata":{"annotations":{"isthmus.dev/machine":"m"}}}` + strings.Repeat(" ", 1<<19)),
				}
			}
			var err error
			written := 0
			for ; err == nil && written < 100; written++ {
				_, err = machines.Commit(ctx, object(written))
				time.Sleep(20 * time.Millisecond) // etcd updates its size every 100 ms
			}
			if hint.CodeOf(err) != quota.Code || written < 2 {
				t.Fatalf("write %d of a machine: got %v, want a refusal once 3 MiB are in use", written, err)
			}
			if _, err := c.Settings().Objects.Commit(ctx, object(written)); err != nil {
				t.Errorf("the administrator's write: %v", err)
			}
			if _, err := machines.Commit(ctx, config.Change{Name: object(0).Name, Expect: config.AnyVersion}); err != nil {
				t.Errorf("a machine's deletion: %v", err)
			}
		})
	}
}
