package kubecost

import (
	"slices"
	"testing"
	"time"
)

// background runs f, which must return when the benchmark's context ends.
func background(b *testing.B, f func()) {
	done := make(chan struct{})
	go func() { defer close(done); f() }()
	b.Cleanup(func() { <-done })
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[len(sorted)/2] + sorted[(len(sorted)-1)/2]) / 2
}

// meter measures the CPU that changes cost some processes, beyond what they use when idle.
type meter struct {
	processes
	// window is the shortest time from one change to the next.
	window time.Duration
	// idle has the millicores of windows without a change.
	idle []float64
}

func newMeter(b *testing.B, of processes, window time.Duration, idleWindows int) meter {
	m := meter{processes: of, window: window}
	of.settle(b, 2*time.Second)
	for range idleWindows {
		used, seconds := m.measure(b, func() {})
		m.idle = append(m.idle, used/seconds)
	}
	return m
}

func (m meter) measure(b *testing.B, change func()) (ms, seconds float64) {
	const quiet = 100 * time.Millisecond
	stop, begun := m.stopwatch(b), time.Now()
	change()
	time.Sleep(m.window - quiet - time.Since(begun))
	m.settle(b, quiet)
	return stop()
}

// cost returns the ms of CPU that a change takes in its window.
func (m meter) cost(b *testing.B, change func()) float64 {
	used, seconds := m.measure(b, change)
	return used - seconds*median(m.idle)
}

// stopwatch returns a function that gives the CPU time and the wall time since this call.
func (all processes) stopwatch(b *testing.B) func() (ms, seconds float64) {
	before, begun := all.cpu(b), time.Now()
	return func() (float64, float64) { return all.cpu(b) - before, time.Since(begun).Seconds() }
}
