package main

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"

	"isthmus.dev/isthmus/internal/backoff"
)

// A node runs many agents, and most of them allocate little. Collecting their garbage early costs almost no CPU, and saves
// memory. An agent that allocates quickly, as for access logs, gets Go's default instead.
const (
	// The heap grows by so many percent between collections.
	quietGrowth, busyGrowth = 25, 100
	// An agent is busy if it allocates more than busyBytes in a growthInterval.
	busyBytes      = 512 << 10
	growthInterval = 5 * time.Second
)

// replaceBufferPool must run before any use of gRPC. Its default pool has no size between 32 KiB and 1 MiB, so a message of
// 33 KiB would occupy a whole MiB.
func replaceBufferPool() {
	pool, err := mem.NewBinaryTieredBufferPool(8, 10, 12, 14, 15, 16, 17, 18, 19, 20) // powers of two
	if err == nil {
		experimental.SetDefaultBufferPool(pool)
	}
}

// disableHugePages also applies to Envoy, which inherits the setting. A node that has them always on would round each sparsely
// used part of a heap up to 2 MiB.
func disableHugePages() {
	_ = unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0) // a sandbox without the call has no huge pages
}

// paceCollector adapts the garbage collector to the rate of allocation until ctx ends. It does nothing if GOGC is set.
// GOMEMLIMIT applies either way.
func paceCollector(ctx context.Context, allocated func() uint64, setGrowth func(percent int) int) {
	if os.Getenv("GOGC") != "" {
		return
	}
	growth, before := busyGrowth, allocated()
	for backoff.Sleep(ctx, growthInterval) {
		want, now := quietGrowth, allocated()
		if now-before > busyBytes {
			want = busyGrowth
		}
		if want != growth {
			setGrowth(want)
		}
		growth, before = want, now
	}
}

// releaseMemory returns what a busy time has left, which would take the runtime minutes.
func releaseMemory() {
	runtime.GC() // the buffers in a sync.Pool, such as gRPC's, survive one collection
	debug.FreeOSMemory()
}

// saveMemory runs paceCollector for this process.
func saveMemory(ctx context.Context) {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	allocated := func() uint64 {
		metrics.Read(sample)
		return sample[0].Value.Uint64()
	}
	paceCollector(ctx, allocated, func(percent int) int {
		if percent == quietGrowth {
			defer releaseMemory()
		}
		return debug.SetGCPercent(percent)
	})
}
