//go:build integration

package federation

import (
	"flag"
	"fmt"
	"math"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fedbench"
	"isthmus.dev/isthmus/trust/rotation"
)

var (
	simMembers = flag.Int("members", 0, "run TestSimulatedFigures at full length, in a federation of this size")
	simResults = flag.String("results", "", "add the figures of -members to this JSON file, and plot it as an SVG file of the same name")
)

// TestSimulatedFigures measures a federation, and fails if it misses a goal. It is a test because only tests have fake time.
// Without -members the federation is small.
func TestSimulatedFigures(t *testing.T) {
	size, services, documents, spokesSparseAbove := 7, 200, 5, 1
	if *simMembers != 0 {
		size, services, documents, spokesSparseAbove = *simMembers, 10_000, 1000, 0
	}
	if size <= fedbench.Busiest+1 || size > 1000 {
		t.Fatalf("-members is %d, expected %d to 1000", size, fedbench.Busiest+2)
	}
	r := fedbench.Result{Members: size, Sampled: size - len(simLight(size-1))}
	t.Logf("figure: %d simulated members, %v one way; bytes are received TCP payload, TLS included; times are fake time", size, simDelay)
	if r.Sampled < size {
		t.Logf("figure: bytes are those of a sample of %d members; the others fetch and import only from it, with fewer neighbours", r.Sampled)
		t.Logf("figure: the rotation includes the longest wait for catalogues, because the others never fetch each other's")
	}
	t.Run("documents", func(t *testing.T) {
		r.DocumentHeapBytes = simDocumentHeap(t, size, documents)
		t.Logf("figure: heap of a member after %d documents: %.1f MB", documents, r.DocumentHeapBytes/1e6)
	})
	t.Run("large catalogue", func(t *testing.T) {
		simulate(t, min(size, 10), func(s *simulation) { r.LargeChangeBytes = s.largeChangeBytes(services) })
	})
	t.Run("federation", func(t *testing.T) {
		simulate(t, size-1, func(s *simulation) { s.measure(&r) }) // the join that is measured adds the last member
	})
	t.Run("spokes", func(t *testing.T) {
		r.SpokeEvictionSeconds = simSpokeEviction(t, size, spokesSparseAbove).Seconds()
		t.Logf("figure: an eviction reaches all spokes of two hubs after the first hub was lost: %.1f s", r.SpokeEvictionSeconds)
	})
	if t.Failed() {
		return
	}
	simCheckGoals(t, r)
	if *simResults == "" {
		return
	}
	results, err := fedbench.Store(*simResults, r)
	if err == nil {
		err = os.WriteFile(strings.TrimSuffix(*simResults, ".json")+".svg", fedbench.Plot(results), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func simCheckGoals(t *testing.T, r fedbench.Result) {
	for _, goal := range []struct {
		name       string
		got, limit float64
	}{
		{"bytes for a join", r.JoinBytes, 200e3},
		{"bytes for a change in a large catalogue", r.LargeChangeBytes, 4e3},
		{"idle bytes/s", r.IdleBytesPerSecond, 5e3},
		{"heap for documents", r.DocumentHeapBytes, 30e6},
		{"seconds for an endpoint change", r.ChangeSeconds, 1},
		{"seconds for an eviction", r.EvictionSeconds, 10},
		{"seconds for an eviction among spokes", r.SpokeEvictionSeconds, 30},
		{"seconds for a rotation", r.RotationSeconds, 300},
	} {
		if goal.got > goal.limit {
			t.Errorf("%s: %.1f, want at most %.0f", goal.name, goal.got, goal.limit)
		}
	}
}

// simDocumentHeap returns the heap of an authority that has written count more documents after the last admission.
func simDocumentHeap(t *testing.T, size, count int) float64 {
	s := &simulation{t: t, dir: simDir(t)}
	defer func() { _ = os.RemoveAll(s.dir) }()
	authority := s.found(size)
	for range size - 1 {
		s.admit(authority, s.add(1))
	}
	for i := range count {
		moved := mesh.Gateway{Address: netip.AddrPortFrom(s.members[0].gateway.Addr(), uint16(20_000+i))}
		s.check(authority.Authority().Move(t.Context(), s.members[0].name, []mesh.Gateway{moved}))
	}
	with := simHeap()
	runtime.KeepAlive(authority)
	return with - simHeap()
}

func simHeap() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}

func (s *simulation) largeChangeBytes(services int) float64 {
	s.members[simHub].export(services)
	s.converge("a large export")
	time.Sleep(fedbench.Window) // the traffic of the start subsides
	bytes, _ := s.changeBytes(s.idle())
	s.t.Logf("figure: bytes per importer for one endpoint change among %d services, with %d members: %.0f", services, len(s.members), bytes)
	return bytes
}

func (s *simulation) measure(r *fedbench.Result) {
	time.Sleep(fedbench.Window) // the traffic of the start subsides
	idle, busiest := s.idle(), s.members[fedbench.Busiest]
	r.IdleBytesPerSecond = idle[busiest].total()
	s.t.Logf("figure: idle bytes/s into a member with %d exporters and %d importers: %v",
		len(busiest.exporters), len(s.importers(busiest)), idle[busiest])
	s.t.Logf("figure: idle bytes/s into the authority: %v; into another hub: %v", idle[s.members[0]], idle[s.members[1]])

	for _, rate := range idle {
		r.Total.IdlePerSecond += rate.total()
	}

	r.ChangeBytes, r.Total.Change = s.changeBytes(idle)
	s.t.Logf("figure: bytes per importer for one endpoint change among %d services: %.0f", fedbench.Services(simHub), r.ChangeBytes)
	r.ChangeSeconds = s.changeTime().Seconds()
	s.t.Logf("figure: an endpoint change reaches the importers, p99: %.2f s", r.ChangeSeconds)

	var took time.Duration
	var bytes simTraffic
	bytes, r.Total.Join = s.cost(sampled(s.members[fedbench.Hubs:]), idle, func() {
		s.join(1, 0)
		took = s.converge("a join")
	})
	r.JoinBytes = bytes.total()
	s.t.Logf("figure: bytes into a member for one join, mean: %v; all have its services after %v", bytes, took)

	r.RotationSeconds = s.rotate().Seconds()
	s.t.Logf("figure: a root CA rotation without soak or proxies: %.1f s", r.RotationSeconds)

	evicted := s.evict(s.members[len(s.members)-1])
	others := slices.DeleteFunc(s.running(), func(m *simMember) bool { return m == evicted })
	r.EvictionSeconds = simP99(s.await("an eviction", others, 10*time.Millisecond, s.oldDocument)).Seconds()
	s.t.Logf("figure: an eviction reaches the members, p99: %.2f s", r.EvictionSeconds)
}

// received runs f, waits for the end of a window, and returns what each member received per second, and for how many seconds.
func (s *simulation) received(f func()) (rates map[*simMember]simTraffic, seconds float64) {
	began, before := time.Now(), map[*simMember]simTraffic{}
	for _, m := range s.running() {
		before[m] = m.traffic()
	}
	f()
	time.Sleep(fedbench.Window - time.Since(began)%fedbench.Window)
	rates, seconds = map[*simMember]simTraffic{}, time.Since(began).Seconds()
	for _, m := range s.running() {
		rates[m] = simTraffic{}.plus(1/seconds, m.traffic().plus(-1, before[m]))
	}
	return rates, seconds
}

func (s *simulation) idle() map[*simMember]simTraffic {
	rates, _ := s.received(func() {})
	return rates
}

// cost returns what is received because of f, beyond the idle traffic: the mean of some members, and the sum of all.
func (s *simulation) cost(members []*simMember, idle map[*simMember]simTraffic, f func()) (mean simTraffic, sum float64) {
	rates, seconds := s.received(f)
	for _, m := range members {
		mean = mean.plus(seconds/float64(len(members)), rates[m].plus(-1, idle[m]))
	}
	for kind := range mean {
		mean[kind] = max(0, mean[kind]) // a quiet minute of one kind must not hide the cost of another
	}
	for m, rate := range rates {
		sum += seconds * (rate.total() - idle[m].total())
	}
	return mean, sum
}

// changeBytes returns the cost of one endpoint change: on an importer's connection to the exporter, and in the whole federation.
// It makes many, so that they stand out from the idle traffic.
func (s *simulation) changeBytes(idle map[*simMember]simTraffic) (perImporter, sum float64) {
	exporter := s.members[simHub]
	importers := s.importers(exporter)
	changes := 10
	if len(importers) > 10 && len(s.members) < 50 { // affordable, and the sizes that real control planes confirm
		changes = 40
	}
	mean, sum := s.cost(sampled(importers), idle, func() {
		for range changes {
			s.propagate(exporter, importers)
			time.Sleep(time.Second)
		}
	})
	return mean[simHubStream] / float64(changes), sum / float64(changes)
}

// changeTime changes an endpoint in each of the first 15 members, and returns the p99 over all their importers.
func (s *simulation) changeTime() time.Duration {
	var took []time.Duration
	for _, exporter := range sampled(s.members[:min(15, len(s.members))]) {
		took = append(took, s.propagate(exporter, s.importers(exporter))...)
	}
	return simP99(took)
}

func simP99(samples []time.Duration) time.Duration {
	slices.Sort(samples)
	return samples[int(math.Ceil(0.99*float64(len(samples))))-1]
}

// rotate returns the time until every member has the last document of a rotation. The federation must then converge.
func (s *simulation) rotate() time.Duration {
	began, core := time.Now(), s.members[0].core
	begun, err := core.Rotate(rotation.Rotation{})
	s.check(err)
	s.await("the start of a rotation", s.members[:1], time.Second, func(*simMember) string {
		if course := core.Course(); course != nil && course.ID == begun.ID && course.Over {
			return ""
		}
		waiting := core.Gate(time.Now()).Waiting
		return fmt.Sprintf("waits for %d: %+v", len(waiting), waiting[:min(3, len(waiting))])
	})
	s.await("the end of a rotation", s.running(), 100*time.Millisecond, s.oldDocument)
	took := time.Since(began)
	for _, m := range s.running() {
		if root := m.core.Membership().Issuing().Root; root != begun.To {
			s.t.Errorf("after the rotation %s issues under root CA %s, not %s", m.name, root, begun.To)
		}
	}
	s.converge("a rotation")
	return took
}
