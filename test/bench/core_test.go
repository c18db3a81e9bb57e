package bench

import (
	"math"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/xds"
)

// pause is the time between two changes: one has been acknowledged when the next begins.
const pause = 20 * time.Millisecond

// percentile of values, the nearest rank.
func percentile(values []float64, p float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	if len(sorted) == 0 {
		return math.NaN()
	}
	return sorted[int(math.Ceil(p/100*float64(len(sorted))))-1]
}

// update is what endpoint changes cost.
type update struct {
	ms    []float64 // of each, to the last proxy
	cpuMs float64   // of the control plane, for one
	bytes float64   // to one proxy, for one
}

// update makes n changes, or as many as fit in bound, three at least.
func (p *plane) update(b *testing.B, f *fleet, s size, n int, bound time.Duration) update {
	b.Helper()
	ctx, cancel := within(b)
	defer cancel()
	f.change(ctx, false, s.pods-1)
	f.change(ctx, true, s.pods) // both ways are warm
	var u update
	begun, bytes, cpu := time.Now(), f.bytes(), p.used()
	for i := 0; i < n && (i < 3 || time.Since(begun) < bound); i++ {
		ready := i%2 == 1
		want := s.pods
		if !ready {
			want--
		}
		time.Sleep(pause)
		c := f.change(ctx, ready, want)
		u.ms = append(u.ms, float64(c.took.Microseconds())/1000)
	}
	time.Sleep(pause)
	each := float64(len(u.ms))
	u.cpuMs = float64((p.used() - cpu).Milliseconds()) / each
	u.bytes = float64(f.bytes()-bytes) / each / float64(len(f.proxies))
	if len(u.ms)%2 == 1 {
		f.change(ctx, true, s.pods) // as it was
	}
	return u
}

// BenchmarkCoreRestart ends a control plane and starts it again. While it is away an instance leaves its registry; the
// time is from the start of the process until the first and until the last proxy knows. The proxies try again all the time.
func BenchmarkCoreRestart(b *testing.B) {
	before, figures, s := load(), figures{}, size{*services, *pods}
	p := newPlane(b, "bench")
	p.fill(s.ops()...)
	p.found()
	fleet, _ := connect(b, p, s, identities(b, p, s, min(10, *sidecars)))
	name := meshtest.ClusterName(target(), 8080)
	for round := range min(5, s.pods-1) {
		versions := make([]string, len(fleet.proxies))
		for i, proxy := range fleet.proxies {
			r, _ := proxy.State().Get(xds.EndpointType, name)
			versions[i] = r.Version
		}
		p.stop()
		gone := podAt(0, s.pods-1-round)
		p.fill(config.Change{Name: mesh.ObjectName{Kind: "WorkloadEntry", Namespace: gone.Namespace, Name: gone.Name}, Expect: config.AnyVersion})
		start := time.Now()
		p.start()
		at := fleet.all(func(i int, state xds.State) bool {
			r, ok := state.Get(xds.EndpointType, name)
			return ok && r.Version != versions[i]
		})
		figures.add("first s", slices.MinFunc(at, time.Time.Compare).Sub(start).Seconds())
		figures.add("last s", slices.MaxFunc(at, time.Time.Compare).Sub(start).Seconds())
		figures.add("bytes/proxy", float64(fleet.bytes())/float64(len(fleet.proxies)))
	}
	figures.report(b, before)
}
