package standalone

import (
	"context"
	"slices"
	"time"

	"isthmus.dev/isthmus/discovery/etcd"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/limits"
)

// Limits implements platform.Cluster.
func (c *cluster) Limits(ctx context.Context) (readings []limits.Reading) {
	if c.embedded != nil {
		readings = c.embedded.Limits()
	} else {
		readings = c.Etcd.Limits(ctx, c.external)
	}
	// Machines are refused before the quota is reached. Their warning ends where that of the quota begins.
	nearQuota := slices.ContainsFunc(readings, func(r limits.Reading) bool {
		return r.Limit.Kind == limits.Fills && r.Status(time.Now()) != health.OK
	})
	if pool, used, ok := c.space(ctx); ok && !nearQuota {
		readings = append(readings, limits.MachineSpace.Of("", int64(used)<<20, int64(pool.Size-pool.Reserve)<<20))
	}
	return append(readings, etcd.DiskLimits(c.Dir)...)
}
