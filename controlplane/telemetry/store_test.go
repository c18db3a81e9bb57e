//go:build integration

package telemetry

import (
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func east() mesh.ClusterName { return "east" }

func call(from, to string, code uint16) traffic.Series {
	return traffic.Series{
		Source:      traffic.Party{Cluster: "east", Namespace: "shop", Workload: from, App: from, Version: "v1"},
		Destination: traffic.Party{Cluster: "west", Namespace: "shop", Workload: to, App: to, Version: "v1"},
		Service:     mesh.Host(to + ".shop.svc.clusterset.local"), Protocol: mesh.HTTP, Code: code,
	}
}

// took is n requests that took 1 to 5 ms each.
func took(n uint64) traffic.Counts {
	c := traffic.Counts{Requests: n, Milliseconds: 3 * float64(n)}
	c.Buckets[2] = n
	return c
}

// requests are those of a window, by the code of their answers; nil: it has none.
func requests(w Window) map[uint16]uint64 {
	var out map[uint16]uint64
	for r := range w.Rows() {
		if out == nil {
			out = map[uint16]uint64{}
		}
		out[r.Code] += r.Requests
	}
	return out
}

// Windows hold each request once, whatever their length, and say how long they are.
func TestWindow(t *testing.T) {
	s := New(east)
	ok, failed := call("web", "reviews", 200), call("web", "reviews", 503)
	for i := range 60 { // a minute
		s.Add(start.Add(time.Duration(i)*time.Second), "east", ok, took(10))
		if i == 30 {
			s.Add(start.Add(time.Duration(i)*time.Second), "east", failed, took(1))
		}
	}
	now := start.Add(60*time.Second - time.Millisecond)
	for _, test := range []struct {
		why        string
		d          time.Duration
		ok, failed uint64
		span       time.Duration
	}{
		{"the last ten seconds", 10 * time.Second, 100, 0, 10 * time.Second},
		{"an odd time is rounded to the steps in which counts come", 11 * time.Second, 120, 0, 12 * time.Second},
		{"all", time.Minute, 600, 1, time.Minute},
		{"more than there is", time.Hour, 600, 1, time.Minute},
	} {
		w := s.Window(now, test.d)
		if got := requests(w); got[200] != test.ok || got[503] != test.failed || w.Span != test.span-time.Millisecond {
			t.Errorf("%s: Window(%s) has %v in %s, want %d and %d in %s", test.why, test.d, got, w.Span, test.ok, test.failed, test.span)
		}
	}
	if w := s.Window(now.Add(time.Minute), 10*time.Second); requests(w) != nil || !w.Heard["east"].Equal(start.Add(59*time.Second)) {
		t.Errorf("a minute after the last report: %v, heard %s", requests(w), w.Heard["east"])
	}
}

// TestEarlier: a window may end long ago, as finely as counts are told apart there; of what nobody knows the span is 0.
func TestEarlier(t *testing.T) {
	s := New(east)
	for i := range 3000 { // each second has another number
		s.Add(start.Add(time.Duration(i)*time.Second), "east", call("web", "reviews", 200), took(uint64(i)))
	}
	sum := func(from, to int) (n uint64) {
		for i := from; i < to; i++ {
			n += uint64(i)
		}
		return n
	}
	for _, test := range []struct {
		at   int
		d    time.Duration
		want uint64
		span time.Duration
	}{
		{2950, 10 * time.Second, sum(2940, 2950), 10 * time.Second},
		{2503, time.Minute, sum(2440, 2500), time.Minute}, // ten seconds are one then
		{600, time.Minute, sum(540, 600), time.Minute},
		{30, time.Minute, sum(0, 40), 30 * time.Second}, // twenty are
		{-10, time.Minute, 0, 0},
	} {
		w := s.Window(start.Add(time.Duration(test.at)*time.Second), test.d)
		if got := requests(w)[200]; got != test.want || w.Span != test.span {
			t.Errorf("the %v before second %d have %d in %v, want %d in %v", test.d, test.at, got, w.Span, test.want, test.span)
		}
	}
}

func TestHeard(t *testing.T) {
	s := New(east)
	if w := s.Window(start, time.Minute); w.Span != 0 || len(w.Heard) != 0 {
		t.Errorf("nothing was heard: %+v", w)
	}
	s.Heard(start, "west")
	if w := s.Window(start.Add(time.Second), time.Minute); !w.Heard["west"].Equal(start) || requests(w) != nil {
		t.Errorf("west was heard: %+v", w)
	}
}

func TestConcurrent(t *testing.T) {
	s := New(east)
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for i := range 1000 {
				s.Add(start.Add(time.Duration(i)*10*time.Millisecond), "east", call("web", "reviews", 200), took(1))
				if i%100 == 0 {
					s.Window(start, time.Minute)
					ask(t, s, start.Add(10*time.Second), `sum(rate(istio_requests_total[10s]))`)
				}
			}
		})
	}
	all.Wait()
	if got := requests(s.Window(start.Add(10*time.Second), time.Minute))[200]; got != 8000 {
		t.Errorf("%d requests, want 8000", got)
	}
}

// What is told late counts at its time: in the windows that reach back to it, and in no other.
func TestLate(t *testing.T) {
	s := New(east)
	series := call("web", "reviews", 200)
	late := func(at time.Time, n uint64) {
		s.AddAll(at, "west", func(yield func(traffic.Series, traffic.Counts) bool) { yield(series, took(n)) })
	}
	s.Add(start, "west", series, took(1))
	now := start.Add(100 * time.Second)
	s.Add(now, "west", series, took(2))
	for _, ago := range []time.Duration{65, 65, 45, 25, 5} {
		late(now.Add(-ago*time.Second), 10)
	}
	late(start.Add(-time.Hour), 1000) // before anything was kept
	check := func(now time.Time) {
		t.Helper()
		for ago, want := range map[time.Duration]uint64{10: 12, 30: 22, 50: 32, 70: 52, 1000: 53} {
			if got := requests(s.Window(now, now.Sub(start)-100*time.Second+ago*time.Second))[200]; got != want {
				t.Errorf("%s later, the %d s before have %d, want %d", now.Sub(start)-100*time.Second, ago, got, want)
			}
		}
	}
	check(now)
	s.Heard(now.Add(10*time.Second), "west")
	check(now.Add(10 * time.Second))
	s.Heard(now.Add(10*time.Minute), "west") // by now in frames of ten seconds
	if got := requests(s.Window(now.Add(10*time.Minute), time.Hour))[200]; got != 53 {
		t.Errorf("an hour has %d, want 53", got)
	}
}
