package standalone

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/machines/registration"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/mesh/quota"
)

// statusTimeout limits the request for the database's size.
const statusTimeout = time.Second

// allMachines is one party here. The package machines divides the registry between them.
const allMachines quota.Party = "machines"

// space returns etcd's quota and how much of it is in use, history included. ok is false if etcd does not respond,
// or is older than 3.6 and so reports no quota.
func (c *cluster) space(ctx context.Context) (pool quota.Pool, used int, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	status, err := c.etcdStatus(ctx)
	pool = quota.Pool{
		Unit: "MiB of the registry",
		Fix:  "delete unused objects, or compact etcd; only administrators can write to the reserve",
	}.Sized(int(status.GetDbSizeQuota() >> 20))
	return pool, int(status.GetDbSizeInUse() >> 20), err == nil && pool.Size > 0
}

func (c *cluster) etcdStatus(ctx context.Context) (*etcdserverpb.StatusResponse, error) {
	if c.embedded == nil { // any member that is up
		return etcdserverpb.NewMaintenanceClient(c.external.ActiveConnection()).Status(ctx, &etcdserverpb.StatusRequest{})
	}
	status, err := c.embedded.Client().Status(ctx, "")
	return (*etcdserverpb.StatusResponse)(status), err
}

// unreserved is the registry without the space that is reserved for the administrator.
type unreserved struct {
	platform.Registry
	space func(context.Context) (pool quota.Pool, used int, ok bool)
}

// Commit implements platform.Registry. The writes that revoke a machine always pass.
func (r unreserved) Commit(ctx context.Context, changes ...config.Change) ([]int64, error) {
	byMachine := func(c config.Change) bool { return registration.OwnerOf(config.Stored{JSON: c.JSON}).Machine != "" }
	if i := slices.IndexFunc(changes, byMachine); i >= 0 {
		pool, used, ok := r.space(ctx)
		if err := pool.Admit(allMachines, 0, used, 1); ok && err != nil {
			return nil, fmt.Errorf("write %s: %w", changes[i].Name, err)
		}
	}
	return r.Registry.Commit(ctx, changes...)
}
