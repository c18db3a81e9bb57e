package observe

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// busy is a cluster with so many services, each with a day's requests in seven buckets, 1 of 1,000 failed, by three clusters, of whose
// services it calls as many.
func busy(services int, observers ...*mesh.Observers) *Moment {
	var names []mesh.ServiceName
	all := map[mesh.ServiceName]*mesh.Service{}
	m := &Moment{Incarnation: uint64(start.UnixMilli()), Number: 40_000}
	for i := range services {
		name := shop(fmt.Sprintf("service-%05d", i))
		names, all[name] = append(names, name), &mesh.Service{Name: name, Export: &mesh.Export{}}
		s := Served{Service: name, Protocol: mesh.HTTP, Minute: uint64(i)}
		for b, n := range []uint64{120, 90_000, 300_000, 60_000, 9_000, 1_200, 90} {
			s.Buckets[b+1] = n
		}
		s.Failed = 460
		for _, c := range []mesh.ClusterName{"c-001", "c-002", "c-003"} {
			s.Callers = append(s.Callers, Called{Cluster: c, Calls: 150_000, Failed: 150})
		}
		m.Served = append(m.Served, s)
		s.Callers, s.Attempts = nil, 480_411
		for _, c := range []mesh.ClusterName{"c-001", "c-002", "c-003"} {
			m.Used = append(m.Used, Used{c, s})
		}
	}
	slices.SortStableFunc(m.Used, func(a, b Used) int { return cmp.Compare(a.Cluster, b.Cluster) })
	m.Exporter = &Exporter{Self: &mesh.Member{Name: "west", Namespaces: []string{"*"}}, Services: immutable.From(all), Observers: observers, Catalogue: NamesOf(names)}
	return m
}

// size is what a message takes on the wire, with what carries it.
func size(m *Moment, viewer mesh.ClusterName) int {
	response, _ := m.For(viewer)
	response.PeriodMs = 60_000
	return proto.Size(response) + Framing
}

// TestFigures: what a digest takes, and what a viewer of a whole federation gets.
func TestFigures(t *testing.T) {
	open := &mesh.Observers{Clusters: []mesh.ClusterName{"east"}, Namespaces: []string{"*"}, Callers: true}
	perService := func(o ...*mesh.Observers) float64 {
		return float64(size(busy(1010, o...), "east")-size(busy(10, o...), "east")) / 1000
	}
	ten, all := size(busy(10), "east"), size(busy(10, open), "east")
	used := size(busy(10), "c-001") - ten // three clusters call the viewer's services
	for _, f := range []struct {
		what      string
		got, most float64
	}{
		{"bytes a service", perService(), 26},
		{"bytes a service with three callers", perService(open), 50},
		{"bytes a service that clients here call", float64(used) / 10, 60},
		{"bytes/s of 1,000 clusters with 10 services each, every 60 s", float64(1000*all+3*used) / Wish(1000, true, false).Seconds(), 9000},
		{"bytes/s of 50 clusters, every 2 s", float64(50*all+3*used) / Wish(50, true, false).Seconds(), 14_000},
	} {
		t.Logf("figure: %s: %.1f, %.0f at most", f.what, f.got, f.most)
		if f.got > f.most {
			t.Errorf("%s: %.1f, %.0f at most", f.what, f.got, f.most)
		}
	}
	t.Logf("a digest of 10 services: %d bytes; with callers: %d", ten, all)
}

// TestBudget: whatever is asked for, an exporter keeps to what it may tell: first less often, then less, then to fewer.
func TestBudget(t *testing.T) {
	for _, test := range []struct {
		viewers, services int
		least             time.Duration
		cut               bool
	}{
		{3, 10, Shortest, false},
		{100, 10, 0, false},
		{1000, 10, 0, false},
		{50, 2000, Longest, true},
	} {
		m, l := busy(test.services), &Leases{}
		for i := range test.viewers {
			l.Ask(start, mesh.ClusterName(fmt.Sprintf("c-%03d", i)), Shortest)
		}
		sent, seconds, turn := 0, 0, Turn{}
		for now := start; now.Before(start.Add(10 * time.Minute)); now = now.Add(Tick) {
			for viewer := range l.of {
				l.Ask(now, viewer, Shortest)
			}
			turn = l.Turn(now)
			m.Room, m.made = turn.Room, nil
			for _, viewer := range append(turn.First, turn.Next...) {
				response, whole := m.For(viewer)
				l.Sent(now, viewer, whole)
				if now.Sub(start) >= 2*time.Minute { // the first ones came at once
					sent += proto.Size(response) + Framing
				}
			}
			if now.Sub(start) >= 2*time.Minute {
				seconds++
			}
		}
		budget := bytesPerSecond + bytesPerViewer*test.viewers
		t.Logf("figure: %d viewers of %d services: every %s, room %d, %d bytes/s of %d", test.viewers, test.services, turn.Least, turn.Room, sent/seconds, budget)
		if sent/seconds > budget+budget/20 {
			t.Errorf("%d viewers of %d services: %d bytes/s, %d at most", test.viewers, test.services, sent/seconds, budget)
		}
		if test.least != 0 && turn.Least != test.least || (turn.Room > 0) != test.cut {
			t.Errorf("%d viewers of %d services: every %s and room for %d, want every %s, cut: %t", test.viewers, test.services, turn.Least, turn.Room, test.least, test.cut)
		}
	}
}

// TestWish: of a few others a cluster always asks, of many only while somebody looks, or if it is to record.
func TestWish(t *testing.T) {
	for _, test := range []struct {
		others         int
		looked, record bool
		want           time.Duration
	}{
		{2, false, false, 5 * time.Second}, {2, true, false, 2 * time.Second}, {2, false, true, 5 * time.Second},
		{Few, false, false, 5 * time.Second}, {Few + 1, false, false, 0}, {Few + 1, false, true, 5 * time.Second},
		{500, true, false, 30 * time.Second}, {500, false, true, 30 * time.Second}, {5000, false, true, Longest},
	} {
		if got := Wish(test.others, test.looked, test.record); got != test.want {
			t.Errorf("Wish(%d, looked %t, record %t) = %s, want %s", test.others, test.looked, test.record, got, test.want)
		}
	}
}

// TestLeases: a lease ends unless it is renewed, and there are not too many.
func TestLeases(t *testing.T) {
	l := &Leases{}
	for i := range maxViewers {
		if !l.Ask(start, mesh.ClusterName(fmt.Sprint("c", i)), Shortest) {
			t.Fatalf("viewer %d is refused", i)
		}
	}
	if l.Ask(start, "late", Shortest) || !l.Ask(start.Add(LeaseTime/2), "c0", Shortest) {
		t.Error("one more is let in, or one that renews is not")
	}
	if turn := l.Turn(start.Add(LeaseTime)); len(turn.First) != 1 || turn.First[0] != "c0" || !l.Ask(start.Add(LeaseTime), "late", Shortest) {
		t.Errorf("after the others have ended: %v", turn)
	}
}

// TestCut: the busiest services are told, and how many others there are.
func TestCut(t *testing.T) {
	m := busy(100)
	m.Room = 1000
	response, whole := m.For("east")
	told, err := new(Reader).Read(start, response, &Peer{Name: "west", Self: "east", Catalogue: m.Exporter.Catalogue, Member: func(mesh.ClusterName) bool { return true }})
	if err != nil || told.Rest < 50 || told.Rest > 90 || whole < 2000 || proto.Size(response) > 2*m.Room {
		t.Errorf("%d bytes of %d, %d services left out, %v", proto.Size(response), whole, told.Rest, err)
	}
	if got := m.made[string(bytesOf(offered, 100))].served; got[len(got)-1] != 99 || len(got)+told.Rest != 100 {
		t.Errorf("told are %v, want the last ones", got)
	}
}

func bytesOf(s sight, n int) []byte {
	out := make([]byte, n)
	for i := range out {
		out[i] = byte(s)
	}
	return out
}

// BenchmarkAdd is what a count costs beside the store.
func BenchmarkAdd(b *testing.B) {
	t, c := NewTally(start), traffic.Counts{Requests: 1}
	s := &traffic.Series{Reporter: traffic.Destination, Source: traffic.Party{Cluster: "east"}, Service: shop("reviews").ClusterSetHost(), Protocol: mesh.HTTP, Code: 200}
	for b.Loop() {
		t.Add(start, s, &c)
	}
}
