package streamplan

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/federation/streams/peering"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
)

func nameOf(i int) mesh.ClusterName { return mesh.ClusterName(fmt.Sprint("c", i)) }

// federation has the authority c0.
func federation(size, self int) *mesh.Trust {
	t := &mesh.Trust{Self: nameOf(self)}
	for i := range size {
		t.Members = append(t.Members, mesh.Member{Name: nameOf(i), Authority: i == 0})
	}
	return t
}

// running returns the plan of c1. It must be called in a synctest bubble.
func running(t *testing.T, size int, options peering.Options) *Plan {
	trust := federation(size, 1)
	p := New(options, func() *mesh.Trust { return trust })
	ctx, cancel := context.WithCancel(t.Context())
	var run sync.WaitGroup
	run.Go(func() { p.Run(ctx) })
	t.Cleanup(func() {
		cancel()
		run.Wait()
	})
	settle()
	return p
}

func settle() {
	time.Sleep(time.Second)
	synctest.Wait()
}

// selected returns the members whose Want satisfies f.
func selected(p *Plan, f func(Want) bool) (out []mesh.ClusterName) {
	for _, m := range p.source().Members {
		if want, changed := p.Want(m.Name); changed != nil && f(want) {
			out = append(out, m.Name)
		}
	}
	return out
}

func streamed(w Want) bool { return w.Stream }
func idle(w Want) bool     { return !w.Stream }

func version(sequence uint64) mesh.CatalogueVersion {
	return mesh.CatalogueVersion{Incarnation: 1, Revision: 1, Sequence: sequence}
}

func service(to ...mesh.ClusterName) *mesh.ExportedService {
	return &mesh.ExportedService{
		Name: mesh.ServiceName{Namespace: "shop", Name: "cart"}, To: to, Ports: []mesh.Port{{Number: 8080}},
		Slots: []mesh.Slot{{Healthy: 1, Total: 2}},
	}
}

// fetch does what a successful fetch does.
func fetch(p *Plan, name mesh.ClusterName, sequence uint64, s *mesh.ExportedService) {
	p.Dialling(name)
	services := map[mesh.ServiceName]*mesh.ExportedService{s.Name: s}
	p.Holding(name, &mesh.Catalogue{Cluster: name, Version: version(sequence), Services: services})
	p.Notice(name, version(sequence))
	p.Connected(name)
	p.Current(name, false)
}

func unused() peering.Uses { return func(_, _, _ string) bool { return false } }

func TestNeighboursConnectAllMembersInFewHops(t *testing.T) {
	const size = 300
	trust, neighbours := federation(size, 0), map[mesh.ClusterName][]mesh.ClusterName{}
	for i := range size {
		trust.Self = nameOf(i)
		for _, walk := range walks(trust, 3) {
			neighbours[trust.Self] = append(neighbours[trust.Self], walk[0])
		}
	}
	for name, others := range neighbours {
		for _, other := range others {
			if !slices.Contains(neighbours[other], name) {
				t.Fatalf("%s has the neighbour %s, which has %v", name, other, neighbours[other])
			}
		}
	}
	hops := map[mesh.ClusterName]int{"c0": 0}
	for queue := []mesh.ClusterName{"c0"}; len(queue) > 0; queue = queue[1:] {
		for _, next := range neighbours[queue[0]] {
			if _, seen := hops[next]; !seen {
				hops[next], queue = hops[queue[0]]+1, append(queue, next)
			}
		}
		if hops[queue[0]] > 6 {
			t.Fatalf("%s is %d hops from c0, want at most 6", queue[0], hops[queue[0]])
		}
	}
	if len(hops) != size {
		t.Errorf("c0 reaches %d of %d members", len(hops), size)
	}
}

func TestSmallFederationIsAFullMesh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := running(t, peering.DefaultFullMesh, peering.Options{Uses: unused})
		if got := selected(p, func(w Want) bool { return w != Want{Stream: true, Imports: true} }); len(got) > 0 || p.Bystanders() != nil {
			t.Errorf("%v have no stream with frequent heartbeats; bystanders: %v", got, p.Bystanders())
		}
	})
}

func TestStreamsFollowUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var used atomic.Bool
		var changed bell.Bell
		p := running(t, 200, peering.Options{
			WatchUses: changed.Watch, Uses: func() peering.Uses { return func(_, _, _ string) bool { return used.Load() } },
		})
		base := selected(p, streamed)
		if len(base) > 7 || !slices.Contains(base, "c0") {
			t.Fatalf("streams to %v, want the authority and six neighbours", base)
		}
		others := selected(p, idle)
		exporter, private := others[0], others[1]
		fetch(p, exporter, 1, service())
		fetch(p, private, 1, service("c7"))
		for _, use := range []bool{false, true, false} {
			used.Store(use)
			changed.Ring()
			if settle(); !use {
				time.Sleep(linger)
			}
			if want, _ := p.Want(exporter); want != (Want{Stream: use, Imports: use}) || !p.Idle(private) {
				t.Errorf("in use %t: exporter %+v, exporter to others idle %t", use, want, p.Idle(private))
			}
		}
	})
}

func TestNeighboursThatForwardNothingAreBridged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := running(t, 200, peering.Options{Uses: unused})
		walk := p.walks[0]
		p.Failed(walk[0])
		p.Failed(walk[1])
		if want, _ := p.Want(walk[2]); !want.Notices || p.Idle(walk[0]) || !p.Idle(walk[3]) {
			t.Errorf("streams to %v, want %v among them", selected(p, streamed), walk[:3])
		}
		if p.Connected(walk[0]); !p.Idle(walk[2]) {
			t.Error("the substitute stays after the neighbour has returned")
		}
	})
}

func encode(name mesh.ClusterName, sequence uint64) []byte {
	return binary.AppendUvarint(append(append([]byte{byte(len(name))}, name...), 1, 1), sequence)
}

func TestForgedNoticeCostsPacedFetchesAndIsNotForwarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := running(t, 1000, peering.Options{Uses: unused})
		victim := selected(p, idle)[0]
		fetch(p, victim, 5, service())
		fetches := 0
		for range 600 {
			if err := p.TakeNotices(encode(victim, 1<<60)); err != nil {
				t.Fatal(err)
			}
			if due, _ := p.Due(victim); !due.After(time.Now()) {
				fetch(p, victim, 5, service())
				fetches++
			}
			time.Sleep(time.Second)
		}
		if fetches == 0 || fetches > 10+fetchesAtOnce {
			t.Errorf("%d fetches in ten minutes, want about one a minute", fetches)
		}
		raw, cursor := p.NoticesSince(0)
		if want := encode(victim, 5); !slices.Equal(raw, want) {
			t.Errorf("forwarded %v, want only the version that is held, %v", raw, want)
		}
		fetch(p, victim, 6, service())
		if raw, _ = p.NoticesSince(cursor); !slices.Equal(raw, encode(victim, 6)) {
			t.Errorf("after a real change, forwarded %v", raw)
		}
	})
}

func TestNoticeDuringAFetchCausesAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := running(t, 100, peering.Options{Uses: unused})
		name := selected(p, idle)[0]
		fetch(p, name, 1, service())
		if due, _ := p.Due(name); time.Until(due) < minBackground {
			t.Errorf("a current catalogue is due in %v", time.Until(due))
		}
		p.Dialling(name)
		p.Notice(name, version(2))
		p.Current(name, false)
		if due, _ := p.Due(name); time.Until(due) > time.Second {
			t.Errorf("an outdated catalogue is due in %v", time.Until(due))
		}
	})
}

func TestTurnsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := running(t, 100, peering.Options{})
		count := func(d time.Duration, finish bool) (n int) {
			for end := time.After(d); ; n++ {
				select {
				case done := <-p.Turns():
					if finish {
						done()
					}
				case <-end:
					return n
				}
			}
		}
		if n := count(turnLimit/2, false); n != concurrentDials {
			t.Errorf("%d dials hang at once, want %d", n, concurrentDials)
		}
		if n := count(time.Minute, true); n < 50*dialsPerSecond || n > 61*dialsPerSecond+dialsAtOnce {
			t.Errorf("%d dials in a minute, want about %d a second", n, dialsPerSecond)
		}
	})
}

func TestListingIgnoresEndpoints(t *testing.T) {
	for what, test := range map[string]struct {
		change func(*mesh.ExportedService)
		signer string
		listed bool
	}{
		"another pod":    {func(s *mesh.ExportedService) { s.Slots[0].Healthy++ }, "first", false},
		"no healthy pod": {func(s *mesh.ExportedService) { s.Slots[0].Healthy = 0 }, "first", true},
		"a port":         {func(s *mesh.ExportedService) { s.Ports = []mesh.Port{{Number: 80}} }, "first", true},
		"a route":        {func(s *mesh.ExportedService) { s.VirtualServices = [][]byte{{'1'}} }, "first", true},
		"a drain":        {func(s *mesh.ExportedService) { s.Draining = true }, "first", true},
		"another signer": {func(*mesh.ExportedService) {}, "second", true},
	} {
		p, next := New(peering.Options{}, func() *mesh.Trust { return nil }), service()
		p.Published(version(1), []byte("first"), false, []*mesh.ExportedService{service()})
		test.change(next)
		p.Published(version(2), []byte(test.signer), false, []*mesh.ExportedService{next})
		if got := p.Listed(version(2)); (got == version(2)) != test.listed {
			t.Errorf("%s: listed in version %v, want a change: %t", what, got, test.listed)
		}
	}
}

func FuzzNotices(f *testing.F) {
	f.Add(encode("c2", 3))
	f.Add([]byte{200, 1, 'c'})
	f.Add(slices.Repeat(encode("c2", 3), maxNotices+1))
	trust := federation(20, 1)
	f.Fuzz(func(t *testing.T, raw []byte) {
		p := New(peering.Options{}, func() *mesh.Trust { return trust })
		_ = p.TakeNotices(raw) // any error is acceptable
		if forwarded, _ := p.NoticesSince(0); len(forwarded) > 0 {
			t.Errorf("forwarded %v without holding a catalogue", forwarded)
		}
	})
}

func TestLoweredThresholdsLeaveIdleMembersAmongThree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plans, idlePairs := map[mesh.ClusterName]*Plan{}, 0
		for i := range 3 {
			trust := federation(3, i)
			plans[trust.Self] = New(peering.Options{}.SparseAbove(1), func() *mesh.Trust { return trust })
		}
		for name, p := range plans {
			idlePairs += len(selected(p, idle))
			for other, theirs := range plans {
				if p.Mutual(other) && theirs.Idle(name) {
					t.Errorf("%s expects a subscription from %s, which wants none", name, other)
				}
			}
		}
		if idlePairs != 2 {
			t.Errorf("%d streams are not wanted, want 2", idlePairs)
		}
	})
}
