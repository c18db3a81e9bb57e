package history

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

var noon = time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)

// moment is one in which the clusters are called something.
func moment(after time.Duration, clusters string) Moment {
	return Moment{At: noon.Add(after), Snapshot: empty, Clusters: []byte(clusters)}
}

var empty = world.Folded{}.Snapshot()

func TestAt(t *testing.T) {
	var h History
	if _, err := h.At(noon); hint.CodeOf(err) != CodeForgotten {
		t.Errorf("before anything: %v", err)
	}
	h.Add(moment(0, "a"))
	h.Add(moment(10*time.Second, "a")) // nothing is another
	h.Add(moment(20*time.Second+100*time.Millisecond, "b"))
	h.Add(moment(20*time.Second+300*time.Millisecond, "c")) // within the same second
	h.Add(moment(15*time.Second, "d"))                      // the clock was set back
	h.Add(moment(50*time.Minute, "e"))
	for _, test := range []struct {
		after time.Duration
		want  string
	}{{0, "a"}, {20 * time.Second, "a"}, {21 * time.Second, "d"}, {49 * time.Minute, "d"}, {50 * time.Minute, "e"}, {2 * time.Hour, "e"}} {
		if m, err := h.At(noon.Add(test.after)); err != nil || string(m.Clusters) != test.want {
			t.Errorf("after %v: %v, %v, want %s", test.after, m, err, test.want)
		}
	}
	if _, err := h.At(noon.Add(-time.Second)); hint.CodeOf(err) != CodeForgotten || hint.Of(err) == "" {
		t.Errorf("before the first: %v (%s)", err, hint.Of(err))
	}
	// An hour later the first is gone; what held at its end is known still.
	h.Add(moment(61*time.Minute, "e"))
	if m, err := h.At(noon.Add(2 * time.Minute)); err != nil || string(m.Clusters) != "d" {
		t.Errorf("an hour later: %v, %v", m, err)
	}
	if s := h.Size(noon.Add(61 * time.Minute)); s.Moments != 2 || !s.From.Equal(noon.Add(time.Minute)) {
		t.Errorf("an hour later: %+v", s)
	}
	h.Add(moment(3*time.Hour, "e"))
	if s := h.Size(noon.Add(3 * time.Hour)); s.Moments != 1 || s.Bytes != 0 {
		t.Errorf("nothing has changed for long: %+v", s)
	}
}

// TestSince: the states of a while, each once, if all of them are known.
func TestSince(t *testing.T) {
	var h History
	if _, ok := h.Since(noon); ok {
		t.Error("something is known before anything was noted")
	}
	var all []*world.Snapshot
	for i := range 10 {
		m := moment(time.Duration(i/2*10)*time.Second+time.Duration(i%2)*time.Second, fmt.Sprint(i)) // every other time only the clusters are others
		if i%2 == 0 {
			all = append(all, world.Folded{}.Snapshot())
		}
		m.Snapshot = all[i/2]
		h.Add(m)
	}
	for _, test := range []struct{ since, want int }{{45, 1}, {40, 1}, {39, 2}, {0, 5}, {-1, 0}} {
		got, ok := h.Since(noon.Add(time.Duration(test.since) * time.Second))
		if ok != (test.want > 0) || len(got) != test.want || ok && (got[0] != all[4] || got[len(got)-1] != all[5-test.want]) {
			t.Errorf("since %d s: %d, %v, want %d", test.since, len(got), ok, test.want)
		}
	}
}

// TestThin: where there is too little room, old times are told apart less finely than new ones, and what is missing is a number.
func TestThin(t *testing.T) {
	h := History{limit: 100 << 10}
	const changes = 3000
	for i := range changes {
		h.Add(moment(time.Duration(i)*time.Second, fmt.Sprintf("%01000d", i)))
	}
	s := h.Size(noon.Add(changes * time.Second))
	if s.Bytes > h.limit || s.Bytes < h.limit/2 || s.Thinned+uint64(s.Moments) != changes {
		t.Errorf("%+v", s)
	}
	late := 0
	for _, m := range h.moments {
		if m.At.After(noon.Add(changes / 2 * time.Second)) {
			late++
		}
	}
	if early := s.Moments - late; early < 5 || late < 2*early || s.From.After(noon.Add(changes/3*time.Second)) {
		t.Errorf("of the first half %d are left, of the second %d; from %v", early, late, s.From)
	}
}

// Sizes of BenchmarkHour, and what it may take.
const (
	clusters  = 1000
	services  = 10_000
	exporters = 10 // of each service
	hourBytes = 200 << 20
)

// BenchmarkHour keeps an hour in which something changes each second: how many workloads answer for a service in another cluster, or a workload
// of this one. It fails when that takes more than it may, or than is counted.
func BenchmarkHour(b *testing.B) {
	for b.Loop() {
		state, remote := federation()
		random := rand.New(rand.NewPCG(1, 2))
		var h History
		at := noon
		h.Add(Moment{At: at, Snapshot: state.Snapshot()})
		before := heap()
		var took time.Duration
		for i := range int(Span / time.Second) {
			if i%4 == 0 {
				state = state.Apply(mesh.SetHealth{Name: pod(random.IntN(services / exporters)), Ready: i%8 == 0})
			} else {
				of := random.IntN(len(remote))
				remote[of] = changed(remote[of], uint32(i))
				state = state.Apply(mesh.SetRemote{Cluster: remote[of].Cluster, Catalogue: remote[of]})
			}
			at = at.Add(time.Second)
			start := time.Now()
			h.Add(Moment{At: at, Snapshot: state.Snapshot()})
			took += time.Since(start)
		}
		real, size := heap()-before, h.Size(at)
		b.ReportMetric(float64(real)/(1<<20), "MB")
		b.ReportMetric(float64(size.Bytes)/(1<<20), "counted-MB")
		b.ReportMetric(float64(size.Thinned), "thinned")
		b.ReportMetric(took.Seconds()*1000/Span.Seconds(), "ms/change")
		if real > hourBytes || float64(real) > 1.3*float64(size.Bytes)+(8<<20) {
			b.Errorf("an hour takes %d MB, %d are counted, %d may be", real>>20, size.Bytes>>20, hourBytes>>20)
		}
		runtime.KeepAlive(&h)
		runtime.KeepAlive(remote)
	}
}

func name(i int) mesh.ServiceName {
	return mesh.ServiceName{Namespace: "shop", Name: fmt.Sprint("s", i)}
}
func pod(i int) mesh.WorkloadName {
	return mesh.WorkloadName{Namespace: "shop", Name: fmt.Sprint("s", i)}
}

// federation is the state of a cluster with many others, and their catalogues.
func federation() (world.Folded, []*mesh.Catalogue) {
	trust := &mesh.Trust{Federation: "example.mesh", Self: "c0"}
	ports := []mesh.Port{{Name: "http", Number: 80, Protocol: mesh.HTTP}}
	var updates []mesh.Update
	var remote []*mesh.Catalogue
	for c := range clusters {
		cluster := mesh.ClusterName(fmt.Sprint("c", c))
		trust.Members = append(trust.Members, mesh.Member{Name: cluster, Region: "eu", Namespaces: []string{"*"}})
		if c == 0 {
			continue
		}
		catalogue := &mesh.Catalogue{Cluster: cluster, Reachable: true, Services: map[mesh.ServiceName]*mesh.ExportedService{}}
		for i := range services * exporters / clusters {
			of := name((c*services/clusters + i) % services)
			catalogue.Services[of] = &mesh.ExportedService{Name: of, Ports: ports, Served: true, Slots: []mesh.Slot{{Zone: "a", Healthy: 1, Total: 1}, {Index: 1, Zone: "b", Healthy: 1, Total: 1}}}
		}
		remote = append(remote, catalogue)
		updates = append(updates, mesh.SetRemote{Cluster: cluster, Catalogue: catalogue})
	}
	for i := range services / exporters {
		updates = append(updates, mesh.SetWorkload{Workload: &mesh.Workload{Name: pod(i), Labels: map[string]string{"app": name(i).Name}, Ready: true, Zone: "a"}})
	}
	for _, source := range mesh.Sources {
		updates = append(updates, mesh.Synced{Source: source})
	}
	return world.Folded{}.Apply(append(updates, mesh.SetTrust{Trust: trust})...), remote
}

// changed is a catalogue of which one service has another number of workloads.
func changed(c *mesh.Catalogue, n uint32) *mesh.Catalogue {
	next := *c
	next.Services = map[mesh.ServiceName]*mesh.ExportedService{}
	first := true
	for of, service := range c.Services {
		if first {
			other := *service
			other.Slots = []mesh.Slot{{Zone: "a", Healthy: n, Total: n}, service.Slots[1]}
			service, first = &other, false
		}
		next.Services[of] = service
	}
	return &next
}

func heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
