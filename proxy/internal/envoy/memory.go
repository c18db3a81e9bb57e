package envoy

import (
	"errors"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"isthmus.dev/isthmus/mesh"
)

// memoryLimit returns the memory limit in bytes by which an ingress gateway sheds load, or 0. Envoy shares the agent's cgroup.
func memoryLimit(cfg Config) uint64 {
	if cfg.Bootstrap.Kind != mesh.Ingress {
		return 0
	}
	limit, err := memlimit.FromCgroup()
	switch {
	case err == nil:
		cfg.Log.Info("the gateway sheds load near its memory limit", "bytes", limit)
		return limit
	case !errors.Is(err, memlimit.ErrNoLimit) && !errors.Is(err, memlimit.ErrNoCgroup) && !errors.Is(err, memlimit.ErrCgroupsNotSupported):
		cfg.Log.Info("cannot read the cgroup's memory limit, so the gateway assumes none", "err", err)
	}
	return 0
}
