//go:build integration

package suspect

import (
	"testing"
	"time"
)

func TestScansArePacedByTheirCost(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		why   string
		costs []time.Duration
		want  [3]time.Duration // by need
	}{
		{"a quiet node", []time.Duration{ms, ms, ms, ms}, [3]time.Duration{1000 * ms, 250 * ms, 250 * ms}},
		{"one slow scan", []time.Duration{ms, ms, ms, 90 * ms}, [3]time.Duration{1000 * ms, 250 * ms, 250 * ms}},
		{"a slow first scan", []time.Duration{90 * ms}, [3]time.Duration{1000 * ms, 250 * ms, 250 * ms}},
		{"a node that became busy", []time.Duration{ms, 6 * ms, 6 * ms, 6 * ms, 6 * ms}, [3]time.Duration{1000 * ms, 600 * ms, 250 * ms}},
		{"a crowded node", []time.Duration{20 * ms, 20 * ms, 20 * ms, 20 * ms}, [3]time.Duration{1000 * ms, 1000 * ms, 500 * ms}},
		{"the limit on CPU", []time.Duration{80 * ms, 80 * ms, 80 * ms, 80 * ms}, [3]time.Duration{2000 * ms, 2000 * ms, 2000 * ms}},
	} {
		var p pace
		for _, cost := range c.costs {
			p.record(cost)
		}
		if got := [3]time.Duration{p.interval(resting), p.interval(watching), p.interval(judging)}; got != c.want {
			t.Errorf("%s: intervals while resting, watching and judging are %v, want %v", c.why, got, c.want)
		}
	}
}

func TestCostExcludesWaiting(t *testing.T) {
	const pause = 200 * time.Millisecond
	if cost := cpuTime(func() { time.Sleep(pause) }); cost <= 0 || cost >= pause {
		t.Errorf("sleeping for %v cost %v", pause, cost)
	}
}
