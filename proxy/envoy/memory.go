package envoy

import (
	"errors"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"isthmus.dev/isthmus/mesh"
)

// memoryLimit returns the proxy's memory limit in bytes, or 0. Envoy shares the agent's cgroup.
func memoryLimit(cfg Config) uint64 {
	if cfg.Bootstrap.Kind == mesh.EastWest {
		return 0
	}
	limit, err := memlimit.FromCgroup()
	switch {
	case err == nil:
		cfg.Log.Info("the proxy adapts to its memory limit", "bytes", limit)
		return limit
	case !errors.Is(err, memlimit.ErrNoLimit) && !errors.Is(err, memlimit.ErrNoCgroup) && !errors.Is(err, memlimit.ErrCgroupsNotSupported):
		cfg.Log.Info("cannot read the cgroup's memory limit, so the proxy assumes none", "err", err)
	}
	return 0
}
