package main

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

const (
	// memoryRatio is the part of the cgroup's memory limit that the Go runtime aims to stay below. The rest is for memory
	// that it does not manage, such as the executable and the state files on tmpfs.
	memoryRatio = 0.9
	// memoryRefresh is how often the cgroup's limit is read again, because Kubernetes can resize a running pod.
	memoryRefresh = time.Minute
)

// loadingGrowth replaces growth until the state is complete. The heap is still small then, and most of what is read is garbage at once.
const loadingGrowth = 150

// collectLess sets loadingGrowth unless GOGC is set, and returns the function that ends it, or nil.
func collectLess(setGrowth func(percent int) int) (end func()) {
	if os.Getenv("GOGC") != "" {
		return nil
	}
	before := setGrowth(loadingGrowth)
	return func() { setGrowth(before) }
}

// limitMemory derives the Go runtime's soft memory limit from the cgroup's limit until ctx ends. It does nothing if
// GOMEMLIMIT is set.
func limitMemory(ctx context.Context, cgroup memlimit.Provider, log *slog.Logger) {
	_, err := memlimit.Set(memlimit.WithProvider(cgroup), memlimit.WithRatio(memoryRatio), memlimit.WithRefreshInterval(ctx, memoryRefresh))
	if err != nil && !errors.Is(err, memlimit.ErrNoCgroup) && !errors.Is(err, memlimit.ErrCgroupsNotSupported) {
		log.Warn("cannot derive a memory limit from the cgroup", "err", err, "hint", "set GOMEMLIMIT")
	}
}
