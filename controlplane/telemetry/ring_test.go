//go:build integration

package telemetry

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	gometrics "runtime/metrics"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// What a window has is what came in its span, to the request, whatever the ring has joined, dropped or used again.
func TestRingKeepsAll(t *testing.T) {
	type event struct {
		at     time.Time
		series traffic.Series
		n      uint64
	}
	for seed := range uint64(3) {
		random := rand.New(rand.NewPCG(seed, 0))
		s, now := New(east), start.Add(time.Duration(random.IntN(10_000))*time.Millisecond)
		var all []event
		for range 3000 {
			pause := time.Duration(random.IntN(3000)) * time.Millisecond
			if random.IntN(400) == 0 {
				pause = time.Duration(random.IntN(100)) * time.Minute
			}
			now = now.Add(pause)
			e := event{now, call("web", fmt.Sprint("s", random.IntN(100)+int(now.Sub(start).Hours())*50), 200), uint64(random.IntN(300))}
			all = append(all, e)
			s.Add(now, "east", e.series, took(e.n))
			if random.IntN(20) != 0 {
				continue
			}
			w := s.Window(now, time.Duration(random.IntN(4000))*time.Second)
			want, got := map[traffic.Series]uint64{}, map[traffic.Series]uint64{}
			for _, e := range all {
				if e.n > 0 && !e.at.Before(now.Add(-w.Span)) {
					want[e.series] += e.n
				}
			}
			for r := range w.Rows() {
				got[r.Series] += r.Requests
			}
			if !maps.Equal(got, want) {
				t.Fatalf("seed %d, %s after the start, in %s:\ngot  %v\nwant %v", seed, now.Sub(start), w.Span, got, want)
			}
		}
		if n := len(s.own.places); n > 250 {
			t.Errorf("seed %d: %d rows are kept of services that ended long ago", seed, n)
		}
	}
}

// Another cluster can make no end of names: what this one counts of its own calls stays whole, and so do the sums.
func TestHostile(t *testing.T) {
	s, ours := New(east), call("web", "reviews", 200)
	now := start
	for i := range 15_000 {
		now = now.Add(20 * time.Millisecond)
		caller := traffic.Series{
			Reporter: traffic.Destination, Source: traffic.Party{Cluster: "west", Workload: fmt.Sprint("w", i), App: strings.Repeat("a", i%250)},
			Destination: ours.Source, Service: mesh.Host(fmt.Sprint("s", i)), Protocol: mesh.HTTP, Code: 200,
		}
		s.Add(now, "east", caller, took(1))
		caller.Source.Cluster, caller.Destination.Cluster = "east", "north"
		s.Add(now, "north", caller, took(1))
		if i%100 == 0 {
			s.Add(now, "east", ours, took(1))
		}
	}
	by := map[mesh.ClusterName]uint64{}
	for r := range s.Window(now, time.Hour).Rows() {
		if r.Reporter == traffic.Source {
			by["east"] += r.Requests
		} else if r.From == "east" {
			by["west"] += r.Requests
		} else {
			by["north"] += r.Requests
		}
	}
	if want := map[mesh.ClusterName]uint64{"east": 150, "west": 15_000, "north": 15_000}; !maps.Equal(by, want) {
		t.Errorf("requests %v, want %v", by, want)
	}
	if n := len(s.others.places); n > 2*(largestPeer+1) || len(s.own.places) != 3 { // one, and the losses of two
		t.Errorf("%d rows of others, %d of our own", n, len(s.own.places))
	}
}

// What cannot be true, or shown, is refused and counted.
func TestRefused(t *testing.T) {
	s := New(east)
	fallen := took(3)
	fallen = fallen.Since(took(5))
	s.Add(start, "east", call("web", "reviews", 200), fallen)
	s.Add(start, "east", call("web", strings.Repeat("x", 1<<20), 200), took(1))
	s.Add(start, "east", call("web", "a\nb", 200), took(1))
	s.Add(start, "east", call("web", "a\xff", 200), took(1))
	now := start.Add(step)
	if w := s.Window(now, time.Minute); requests(w) != nil {
		t.Errorf("requests by code: %v", requests(w))
	}
	if got, want := ask(t, s, now, metricRefused), fmt.Sprintf(`{__name__="%s", cluster="east"} => 4`, metricRefused); got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if got, want := s.Gaps(), (Gaps{Refused: 4}); got != want {
		t.Errorf("gaps are %+v, want %+v", got, want)
	}
}

// The store stays within its bytes: the oldest counts go first, and windows say so.
func TestBounded(t *testing.T) {
	s := New(east)
	s.own.limit = 400 << 10
	now := start
	for range 600 {
		now = now.Add(2 * time.Second)
		for i := range 300 {
			s.Add(now, "east", call("web", fmt.Sprint("s", i), 200), took(uint64(i)))
		}
	}
	w := s.Window(now, time.Hour)
	if s.own.held+s.own.bytes > s.own.limit || w.Span < 3*time.Minute || w.Span > 19*time.Minute {
		t.Errorf("%d bytes, a window of %s", s.own.held+s.own.bytes, w.Span)
	}
	if got, want := requests(w)[200], uint64(w.Span/step+1)*300*299/2; got != want {
		t.Errorf("%d requests in %s, want %d", got, w.Span, want)
	}
	if kept := s.Gaps().Kept; (kept - w.Span).Abs() > coarse*step {
		t.Errorf("it says that it keeps %s, and has %s", kept, w.Span)
	}
}

// TestThousand: there is room for what a thousand clusters tell of ten services each, of which each has three others as callers, with all
// their names; and it takes the memory that is charged for it.
func TestThousand(t *testing.T) {
	const clusters, services, callers = 999, 10, 3
	name := func(i int) mesh.ClusterName { return mesh.ClusterName(fmt.Sprintf("c%03d", i%clusters)) }
	before := live()
	s := New(east)
	for i := range clusters {
		s.AddAll(start, name(i), func(yield func(traffic.Series, traffic.Counts) bool) {
			for j := range services * callers {
				yield(traffic.Series{
					Reporter: traffic.Destination, Source: traffic.Party{Cluster: name(i + 1 + j%callers)}, Destination: traffic.Party{Cluster: name(i), Namespace: "shop"},
					Service: mesh.Host(fmt.Sprintf("cart-%s-%d.shop.svc.clusterset.local", name(i), j/callers)), Protocol: mesh.HTTP, Code: 200,
				}, took(10))
			}
		})
	}
	for i := range 3 { // what comes now takes more until it is over, but never comes from all at once
		s.Heard(start.Add(time.Duration(i)*step), "east")
	}
	took, charged := live()-before, s.others.held+s.others.bytes
	if rows := len(s.others.places); rows != clusters*services*callers || s.Gaps() != (Gaps{}) {
		t.Errorf("%d rows, and %+v", rows, s.Gaps())
	}
	if 10*took > 11*charged || 2*took < charged {
		t.Errorf("it takes %d bytes, and %d are charged", took, charged)
	}
	runtime.KeepAlive(s)
}

// live are the bytes that are in use.
func live() int {
	runtime.GC()
	// Package unique frees its entries in cleanups, which run late on a busy machine.
	cleanups := []gometrics.Sample{{Name: "/gc/cleanups/queued:cleanups"}, {Name: "/gc/cleanups/executed:cleanups"}}
	for gometrics.Read(cleanups); cleanups[1].Value.Uint64() < cleanups[0].Value.Uint64(); gometrics.Read(cleanups) {
		runtime.Gosched()
	}
	runtime.GC() // what was weakly held
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}
