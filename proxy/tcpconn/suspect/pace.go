package suspect

import (
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	scanInterval     = 250 * time.Millisecond
	idleScanInterval = time.Second
	// silentScanInterval applies while no packet leaves the network namespace.
	silentScanInterval = 5 * time.Second

	// An interval is at least this many times the cost of a scan, so scans take at most 4% of a CPU.
	leastSpacing = 25
	// While all peers answer, scans aim at 1% of a CPU. That goal never delays them beyond idleScanInterval.
	routineSpacing = 100
)

// need is how soon the next scan is wanted.
type need int

const (
	resting  need = iota // connections carry only PINGs
	watching             // connections carry requests, and all peers answer
	judging              // a connection waits, or a peer is suspected
)

// pace spaces scans by their cost. The kernel walks the sockets of all network namespaces for each scan, so the cost depends
// on the whole node.
type pace struct {
	// costs are those of the latest scans. The lowest counts, because a single scan may also pay for a garbage collection.
	costs [4]time.Duration
	next  int
}

func (p *pace) record(cost time.Duration) {
	p.costs[p.next] = cost
	p.next = (p.next + 1) % len(p.costs)
}

func (p *pace) interval(n need) time.Duration {
	cost := slices.Min(p.costs[:])
	interval := scanInterval
	switch n {
	case resting:
		interval = idleScanInterval
	case watching:
		interval = min(max(routineSpacing*cost, scanInterval), idleScanInterval)
	}
	return max(interval, leastSpacing*cost)
}

// cpuTime returns the CPU time that f takes, or 0 if it is unknown. Elapsed time would include waiting for a CPU, and would
// slow detection on a busy node or under a CPU limit.
func cpuTime(f func()) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var before, after unix.Timespec
	err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &before)
	f()
	if err != nil || unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &after) != nil {
		return 0
	}
	return time.Duration(after.Nano() - before.Nano())
}
