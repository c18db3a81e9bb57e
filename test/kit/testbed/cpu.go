package testbed

import (
	"context"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/demo/topology"
)

// LimitCPU limits the pod's sidecar to a tenth of a core until the test ends.
func (p *Pod) LimitCPU(tb testing.TB) {
	tb.Helper()
	tb.Cleanup(p.bed.throttle(p.Sidecar())(tb))
}

// MeterCPU starts to count the CPU time of the agents and Envoys of all sidecars and east-west gateways. It includes
// processes that start or exit before stop is called, but not those that do both.
func (b *Bed) MeterCPU(tb testing.TB) (stop func() time.Duration) {
	tb.Helper()
	first, last := map[int]time.Duration{}, map[int]time.Duration{}
	read := func(group processes, into map[int]time.Duration) {
		for _, p := range group {
			if used, err := (processes{p}).cpuTime(); err == nil { // one that has exited keeps its last reading
				into[p.Pid] = used
			}
		}
	}
	running := b.proxies(tb)
	read(running, first)
	ctx, cancel := context.WithCancel(tb.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
			read(running, last)
		}
	}()
	return func() (sum time.Duration) {
		cancel()
		<-done
		read(b.proxies(tb), last)
		for pid, used := range last {
			sum += used - first[pid]
		}
		return sum
	}
}

func (b *Bed) proxies(tb testing.TB) processes {
	tb.Helper()
	doc, err := b.control.Status(tb.Context())
	check(tb, err)
	var agents []int
	for _, c := range doc.Clusters {
		for _, co := range c.Components {
			if co.PID > 0 && slices.Contains([]topology.Kind{topology.KindSidecar, topology.KindGateway}, topology.Kind(co.Kind)) {
				agents = append(agents, co.PID)
			}
		}
	}
	group, err := withChildren(agents...)
	check(tb, err)
	return group
}
