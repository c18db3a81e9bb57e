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

func mean(values []float64) (sum float64) {
	for _, v := range values {
		sum += v
	}
	return sum / float64(len(values))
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
	before, begun := m.cpu(b), time.Now()
	change()
	time.Sleep(m.window - quiet - time.Since(begun))
	m.settle(b, quiet)
	return m.cpu(b) - before, time.Since(begun).Seconds()
}

// costs returns the ms of each of n changes.
func (m meter) costs(b *testing.B, n int, change func(turn int)) (all []float64) {
	for turn := range n {
		used, seconds := m.measure(b, func() { change(turn) })
		all = append(all, used-seconds*median(m.idle))
	}
	return all
}
