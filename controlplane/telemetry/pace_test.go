//go:build integration

package telemetry

import (
	"math"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// TestPace: a proxy reports every two seconds. Each report is one number.
func TestPace(t *testing.T) {
	every := func(n int, calls uint64) []uint64 {
		out := make([]uint64, n)
		for i := range out {
			out[i] = calls
		}
		return out
	}
	join := func(all ...[]uint64) (out []uint64) {
		for _, one := range all {
			out = append(out, one...)
		}
		return out
	}
	for _, test := range []struct {
		why     string
		reports []uint64 // the last has just come
		window  time.Duration
		want    float64 // calls a second
	}{
		{"they have always come", every(100, 200), time.Minute, 100},
		{"they began in the middle of a report, four seconds ago", join(every(60, 0), []uint64{70, 200, 200}), time.Minute, 100},
		{"nobody knows how long the first report took to come together", join(every(60, 0), []uint64{70}), time.Minute, 70. / 60},
		{"the control plane has just started, and they began a moment later", join(every(3, 0), every(10, 200)), time.Minute, 100},
		{"somebody has tried it once before", join(every(60, 0), []uint64{1, 0, 0, 0, 150}, every(4, 200)), time.Minute, 100},
		{"they have stopped, begun again and stopped again", join(every(60, 200), every(8, 0), every(8, 200), every(5, 0)), time.Minute, 0},
		{"two reports in five are a rhythm, of about five calls a second", join(every(60, 0), []uint64{25, 25, 0, 0, 0, 25, 25, 0, 0, 0, 25, 25, 0, 0, 0, 25, 25, 0, 0, 0, 25, 25, 0, 0, 0, 25, 25, 0, 0, 0}), time.Minute, 5.36},
		{"they have stopped", join(every(60, 200), every(4, 0)), time.Minute, 0},
		{"three reports may be late", join(every(60, 200), every(2, 0)), time.Minute, 95},
		{"they have stopped, and begun again", join(every(60, 20), every(10, 0), every(3, 200)), time.Minute, 100},
		{"one in ten seconds is often silent for so long", join(every(60, 0), []uint64{1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0}), time.Minute, 4. / 60},
		{"many at once every ten seconds are a rhythm", join(every(60, 0), []uint64{50, 0, 0, 0, 0, 50, 0, 0, 0, 0, 50, 0, 0, 0, 0, 50, 0, 0, 0, 0, 50, 0, 0, 0, 0, 50, 0, 0, 0}), time.Minute, 5},
		{"who asks about more wants the mean", join(every(200, 0), every(3, 200)), 5 * time.Minute, 2},
	} {
		start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
		s, now := New(func() mesh.ClusterName { return "east" }), start
		for i, n := range test.reports {
			now = start.Add(time.Duration(i) * step)
			s.Heard(now, "east")
			if n > 0 {
				s.Add(now, "east", traffic.Series{Protocol: mesh.HTTP, Code: 200}, traffic.Counts{Requests: n, Buckets: [len(traffic.Bounds) + 1]uint64{1, n - 1}})
			}
		}
		got := 0.0
		for r := range s.Window(now, test.window).Rows() {
			got += r.PerSecond
		}
		if math.Abs(got-test.want) > 0.04*test.want {
			t.Errorf("%s: %.2f a second, want %.2f", test.why, got, test.want)
		}
	}
}
