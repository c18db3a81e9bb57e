package main

import (
	"errors"
	"io/fs"
	"math"
	"os"

	"go.uber.org/automaxprocs/maxprocs"

	"isthmus.dev/isthmus/mesh"
)

// workers returns the default number of Envoy worker threads. limit is the CPU limit, or 0 if there is none, and cpus is
// the number of CPUs that the process may run on.
func workers(kind mesh.ProxyKind, limit float64, cpus int) int {
	if limit <= 0 {
		return min(workersWithoutLimit(kind), cpus)
	}
	return min(int(math.Ceil(limit)), cpus)
}

// workersWithoutLimit does not grow with the node, because each worker has its own connection pools, retry budget and
// copy of every Envoy cluster. An east-west gateway only forwards TCP, so its workers cost the least.
func workersWithoutLimit(kind mesh.ProxyKind) int {
	switch kind {
	case mesh.Sidecar:
		return 1
	case mesh.EastWest:
		return 4
	}
	return 2
}

// cpuLimit returns the CPU limit of the process's cgroup (v1 or v2), or 0 if it has none. The Go runtime reads the same
// limit, but reports no value below 2.
//
// maxprocs reveals the limit only while it sets GOMAXPROCS, and does not read it if that variable is in the environment.
// cpuLimit restores both, so call it before any goroutine that starts a process.
func cpuLimit() (limit float64, err error) {
	if value, ok := os.LookupEnv("GOMAXPROCS"); ok {
		_ = os.Unsetenv("GOMAXPROCS")
		defer func() { _ = os.Setenv("GOMAXPROCS", value) }()
	}
	undo, err := maxprocs.Set(maxprocs.RoundQuotaFunc(func(quota float64) int {
		limit = quota
		return 1
	}))
	undo()
	if errors.Is(err, fs.ErrNotExist) { // the kernel has no CPU quotas, or a sandbox such as the demo's hides the cgroups
		return 0, nil
	}
	return limit, err
}
