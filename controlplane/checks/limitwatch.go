package checks

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/limits"
)

// This file measures what expires or fills, for `isthmus check` and the metrics. Package limits has the list.

const (
	// interval separates two measurements, and timeout limits one. A scrape only reads the last one.
	interval, timeout = time.Minute, 3 * time.Second
	// probeInterval separates two probes, because a key store may log or bill each signature.
	probeInterval = 5 * time.Minute
)

// LimitSource returns the readings of one part. It omits what it cannot measure, and must allow concurrent calls.
type LimitSource func(context.Context) []limits.Reading

// LimitMonitor collects the readings of all parts. Set its fields before the first call.
type LimitMonitor struct {
	Sources []LimitSource
	// Probe runs only in the background, and only for the metrics: its limits have checks of their own.
	Probe func() []limits.Reading

	measured, probed atomic.Pointer[[]limits.Reading]
}

// Run measures until ctx ends.
func (m *LimitMonitor) Run(ctx context.Context) error {
	var due time.Time
	for ticks := time.Tick(interval); ; {
		m.measure(ctx)
		if now := time.Now(); now.After(due) {
			readings := m.Probe()
			m.probed.Store(&readings)
			if len(readings) > 0 && !slices.ContainsFunc(readings, func(r limits.Reading) bool { return r.Reached(now) }) {
				due = now.Add(probeInterval)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticks:
		}
	}
}

// Readings returns the last measurement.
func (m *LimitMonitor) Readings() (readings []limits.Reading) {
	for _, last := range []*[]limits.Reading{m.measured.Load(), m.probed.Load()} {
		if last != nil {
			readings = append(readings, *last...)
		}
	}
	return readings
}

// Check starts a measurement. The function that it returns waits for that, and adds the warnings to the other checks.
func (m *LimitMonitor) Check(ctx context.Context) func([]health.Check) []health.Check {
	measured := make(chan []limits.Reading, 1)
	go func() { measured <- m.measure(ctx) }()
	return func(checks []health.Check) []health.Check { return limits.Merge(checks, <-measured, time.Now()) }
}

// measure returns all readings, and retains the worst of each limit.
func (m *LimitMonitor) measure(ctx context.Context) []limits.Reading {
	measuring, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	results := make([][]limits.Reading, len(m.Sources))
	var sources sync.WaitGroup
	for i, source := range m.Sources {
		sources.Go(func() { results[i] = source(measuring) })
	}
	sources.Wait()
	all, now := slices.Concat(results...), time.Now()
	var worst []limits.Reading
	for _, l := range limits.All {
		if sorted := limits.Worst(l, all, now); len(sorted) > 0 {
			worst = append(worst, sorted[0])
		}
	}
	if ctx.Err() == nil { // a cancelled check has gaps
		m.measured.Store(&worst)
	}
	return all
}
