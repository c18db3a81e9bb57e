package observe

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func shop(name string) mesh.ServiceName { return mesh.ServiceName{Namespace: "shop", Name: name} }

// west exports reviews to all, and ledger to north alone; payroll it does not.
func west(observers ...*mesh.Observers) *Exporter {
	services := map[mesh.ServiceName]*mesh.Service{
		shop("ledger"):  {Name: shop("ledger"), Export: &mesh.Export{To: []mesh.ClusterName{"north"}}},
		shop("payroll"): {Name: shop("payroll")},
		shop("reviews"): {Name: shop("reviews"), Export: &mesh.Export{}},
	}
	return &Exporter{
		Self: &mesh.Member{Name: "west", Namespaces: []string{"*"}}, Services: immutable.From(services), Observers: observers,
		Catalogue: NamesOf([]mesh.ServiceName{shop("ledger"), shop("reviews")}),
	}
}

// called counts n requests of 1 to 5 ms.
func called(t *Tally, now time.Time, caller mesh.ClusterName, service string, code uint16, n uint64) {
	c := traffic.Counts{Requests: n}
	c.Buckets[2] = n
	t.Add(now, &traffic.Series{
		Reporter: traffic.Destination, Source: traffic.Party{Cluster: caller}, Service: shop(service).ClusterSetHost(), Protocol: mesh.HTTP, Code: code,
	}, &c)
}

// digest is what west tells a viewer now.
func digest(e *Exporter, t *Tally, now time.Time, viewer mesh.ClusterName) *observepb.ObserveResponse {
	counted, number := t.Look(now)
	m := &Moment{Exporter: e, Incarnation: t.Incarnation, Number: number, Counted: counted}
	out, _ := m.For(viewer)
	return out
}

func peerOf(e *Exporter, viewer mesh.ClusterName) *Peer {
	var held []mesh.ServiceName
	for _, name := range e.Catalogue.list {
		if s := e.Services.At(name); s == nil || s.Export == nil || mesh.Admits(s.Export.To, viewer) {
			held = append(held, name)
		}
	}
	return &Peer{Name: "west", Self: viewer, Catalogue: NamesOf(held), Member: func(c mesh.ClusterName) bool {
		return c == "east" || c == "west" || c == "north"
	}}
}

// rows are counts by "CALLER SERVICE CODE".
func rows(told Reading) map[string]uint64 {
	out := map[string]uint64{}
	for _, r := range told.Rows {
		service, _, _ := mesh.ParseHost(r.Service)
		out[fmt.Sprintf("%s %s %d", r.Source.Cluster, service.Name, r.Code)] += r.Requests
	}
	return out
}

func read(t *testing.T, r *Reader, now time.Time, response *observepb.ObserveResponse, from *Peer) Reading {
	t.Helper()
	told, err := r.Read(now, response, from)
	if err != nil {
		t.Fatalf("Read(%v): %v", response, err)
	}
	return told
}

// TestSight: what a cluster may not see is not in the bytes that it gets.
func TestSight(t *testing.T) {
	everything := &mesh.Observers{Clusters: []mesh.ClusterName{"east"}, Namespaces: []string{"*"}, Callers: true}
	totals := &mesh.Observers{Clusters: []mesh.ClusterName{"east"}, Namespaces: []string{"shop"}}
	tests := []struct {
		why     string
		grant   *mesh.Observers
		viewer  mesh.ClusterName
		want    map[string]uint64
		without []string // in the bytes
	}{
		{"exports to it, and itself as a caller", nil, "east", map[string]uint64{"east reviews 200": 10, " reviews 200": 5, " reviews 500": 2}, []string{"payroll", "ledger", "north", "shop"}},
		{"an export to it alone", nil, "north", map[string]uint64{"north reviews 200": 5, " reviews 200": 10, " reviews 500": 2, "north ledger 200": 3}, []string{"payroll", "east", "shop"}},
		{"a grant is for those it names", everything, "north", map[string]uint64{"north reviews 200": 5, " reviews 200": 10, " reviews 500": 2, "north ledger 200": 3}, []string{"payroll", "east", "shop"}},
		{"services without callers", totals, "east", map[string]uint64{"east reviews 200": 10, " reviews 200": 5, " reviews 500": 2, " ledger 200": 3, " payroll 200": 7}, []string{"north", "west"}},
		{"everything", everything, "east", map[string]uint64{"east reviews 200": 10, "north reviews 200": 5, "west reviews 500": 2, "north ledger 200": 3, "west payroll 200": 7}, nil},
		{"another namespace", &mesh.Observers{Clusters: []mesh.ClusterName{"east"}, Namespaces: []string{"prod"}, Callers: true}, "east", map[string]uint64{"east reviews 200": 10, " reviews 200": 5, " reviews 500": 2}, []string{"payroll", "ledger", "north"}},
	}
	for _, test := range tests {
		e, tally, r := west(), NewTally(start), &Reader{}
		if test.grant != nil {
			e = west(test.grant)
		}
		read(t, r, start, digest(e, tally, start, test.viewer), peerOf(e, test.viewer))
		called(tally, start, "east", "reviews", 200, 10)
		called(tally, start, "north", "reviews", 200, 5)
		called(tally, start, "west", "reviews", 503, 2)
		called(tally, start, "north", "ledger", 200, 3)
		called(tally, start, "west", "payroll", 200, 7)
		called(tally, start, "east", "made-up", 200, 1) // by a caller
		response := digest(e, tally, start, test.viewer)
		if got := rows(read(t, r, start, response, peerOf(e, test.viewer))); !maps.Equal(got, test.want) {
			t.Errorf("%s: %s reads %v, want %v", test.why, test.viewer, got, test.want)
		}
		raw, err := proto.Marshal(response)
		if err != nil {
			t.Fatal(err)
		}
		for _, word := range append(test.without, "made-up") {
			if bytes.Contains(raw, []byte(word)) {
				t.Errorf("%s: %s gets %q, in which is %q", test.why, test.viewer, raw, word)
			}
		}
	}
}

// TestRevoked: a grant that is gone is gone with the next digest, and a service that is seen later does not bring what was
// counted before.
func TestRevoked(t *testing.T) {
	grant := &mesh.Observers{Clusters: []mesh.ClusterName{"east"}, Namespaces: []string{"*"}, Callers: true}
	tally, r := NewTally(start), &Reader{}
	for i, test := range []struct {
		e    *Exporter
		want map[string]uint64
	}{
		{west(), map[string]uint64{}},
		{west(), map[string]uint64{" reviews 200": 1}},
		{west(grant), map[string]uint64{" reviews 200": 1}}, // how much of it was whose is not known yet
		{west(grant), map[string]uint64{"north reviews 200": 1, "west payroll 200": 1}},
		{west(), map[string]uint64{" reviews 200": 1}},
	} {
		if got := rows(read(t, r, start, digest(test.e, tally, start, "east"), peerOf(test.e, "east"))); !maps.Equal(got, test.want) {
			t.Errorf("digest %d: %v, want %v", i, got, test.want)
		}
		called(tally, start, "north", "reviews", 200, 1)
		called(tally, start, "west", "payroll", 200, 1)
	}
}

// TestRestart: an exporter that counts from nothing again is never negative, and one that was away tells the last minute at its time.
func TestRestart(t *testing.T) {
	e, tally, r := west(), NewTally(start), &Reader{}
	called(tally, start, "east", "reviews", 200, 100)
	if got := rows(read(t, r, start, digest(e, tally, start, "east"), peerOf(e, "east"))); len(got) != 0 {
		t.Errorf("at first: %v, and nobody knows when that was", got)
	}
	restarted := NewTally(start.Add(time.Minute))
	called(restarted, start.Add(time.Minute), "east", "reviews", 200, 3)
	if got := rows(read(t, r, start.Add(time.Minute), digest(e, restarted, start, "east"), peerOf(e, "east"))); got["east reviews 200"] != 3 {
		t.Errorf("after a restart: %v, want 3 of east", got)
	}

	now := start.Add(10*time.Minute + 5*time.Second)
	for i := range 10 { // 1 every 10 s, 90 s long
		called(restarted, now.Add(time.Duration(i-9)*10*time.Second), "east", "reviews", 200, 1)
	}
	counted, number := restarted.Look(now)
	m := Moment{Exporter: e, Incarnation: restarted.Incarnation, Number: number, Counted: counted}
	var got []string
	for _, before := range []int64{7, 4, 1, 0} {
		then := m
		if before > 0 {
			then.Counted, then.Ago = restarted.Before(now, before)
		}
		response, _ := then.For("east")
		told := read(t, r, now, response, peerOf(e, "east"))
		got = append(got, fmt.Sprint(now.Sub(told.At), rows(told)["east reviews 200"]))
	}
	if want := "1m5s 0|35s 3|5s 3|0s 1"; strings.Join(got, "|") != want {
		t.Errorf("the last minute is %v, want %s", got, want)
	}
}

// TestBadInput: what cannot be right is dropped and counted, and the rest of the digest counts.
func TestBadInput(t *testing.T) {
	e := west()
	service := func(place uint32, n uint64) *observepb.Service {
		return &observepb.Service{Place: &place, First: 2, Buckets: []uint64{n}}
	}
	wrap := func(d *observepb.Digest) *observepb.ObserveResponse {
		return &observepb.ObserveResponse{Digest: encode(d)}
	}
	base := func(services ...*observepb.Service) *observepb.Digest {
		return &observepb.Digest{Incarnation: 1, Number: 2, Numbering: e.Catalogue.numbering, Services: services}
	}
	tests := []struct {
		why     string
		digest  *observepb.Digest
		want    map[string]uint64
		dropped int
	}{
		{"as it should be", base(service(1, 15)), map[string]uint64{" reviews 200": 5}, 0},
		{"a service beyond the catalogue", base(service(7, 1), service(1, 15)), map[string]uint64{" reviews 200": 5}, 1},
		{"a service twice", base(service(1, 15), service(1, 19)), map[string]uint64{" reviews 200": 5}, 1},
		{"a count that has fallen", base(service(1, 9)), map[string]uint64{}, 1},
		{"more than is ever counted", base(service(1, 1<<60)), map[string]uint64{}, 1},
		{"buckets that there are not", base(&observepb.Service{Place: proto.Uint32(1), First: 1 << 31, Buckets: []uint64{1}}), map[string]uint64{}, 1},
		{"a name that is none", base(&observepb.Service{Name: "../etc", Namespace: "shop", Fresh: 1}), map[string]uint64{}, 1},
		{"a protocol that there is not", base(&observepb.Service{Place: proto.Uint32(1), Protocol: 9}), map[string]uint64{}, 1},
		{"a caller that is no member", func() *observepb.Digest {
			d := base(service(1, 15))
			d.Callers = []*observepb.Caller{{Cluster: "nowhere", Services: []uint32{0}, Calls: []uint64{5}, Failed: []uint64{0}, Fresh: []uint32{1}}}
			return d
		}(), map[string]uint64{" reviews 200": 5}, 1},
		{"a caller with more calls than there were", func() *observepb.Digest {
			d := base(service(1, 15))
			d.Callers = []*observepb.Caller{{Cluster: "north", Services: []uint32{0}, Calls: []uint64{500}, Failed: []uint64{600}, Fresh: []uint32{1}}}
			return d
		}(), map[string]uint64{"north reviews 200": 5}, 0},
		{"lists of different lengths", func() *observepb.Digest {
			d := base(service(1, 15))
			d.Callers = []*observepb.Caller{{Cluster: "north", Services: []uint32{0, 0}, Calls: []uint64{5}}}
			return d
		}(), map[string]uint64{" reviews 200": 5}, 1},
	}
	for _, test := range tests {
		r, first := &Reader{}, base(service(1, 10))
		first.Number = 1
		whole := peerOf(e, "east")
		whole.Catalogue = e.Catalogue // as from an exporter of 0.3.0
		read(t, r, start, wrap(first), whole)
		told := read(t, r, start, wrap(test.digest), whole)
		got := rows(told)
		if !maps.Equal(got, test.want) || told.Dropped != test.dropped {
			t.Errorf("%s: %v and %d dropped, want %v and %d", test.why, got, told.Dropped, test.want, test.dropped)
		}
	}
	other := base(service(1, 15))
	other.Numbering++
	if _, err := new(Reader).Read(start, wrap(other), peerOf(e, "east")); !errors.Is(err, ErrNumbering) {
		t.Errorf("a digest about another catalogue: %v, want %v", err, ErrNumbering)
	}
	if _, err := new(Reader).Read(start, &observepb.ObserveResponse{Digest: []byte("\xff\xff")}, peerOf(e, "east")); err == nil {
		t.Error("half a digest is read")
	}
}

// FuzzRead: whatever a member sends, it is about that member's services and clients, never more than it says and never negative.
func FuzzRead(f *testing.F) {
	e, tally := west(&mesh.Observers{Clusters: []mesh.ClusterName{"east"}, Namespaces: []string{"*"}, Callers: true}), NewTally(start)
	tally.begun = start.Add(-settled)
	for i := range 3 {
		called(tally, start, "north", "reviews", 200, uint64(i))
		sent(tally, start, "east", "cart", 200, 2, 2)
		called(tally, start, "west", "payroll", 503, 1)
		response := digest(e, tally, start, "east")
		f.Add(response.Digest, response.Own, response.Digest)
	}
	f.Fuzz(func(t *testing.T, one, own, two []byte) {
		r := &Reader{}
		for _, response := range []*observepb.ObserveResponse{{Digest: one, Own: own}, {Digest: two}, {Digest: two, Own: own}} {
			told, err := r.Read(start, response, peerOf(e, "east"))
			if err != nil {
				continue
			}
			for _, row := range told.Rows {
				var in uint64
				for _, n := range row.Buckets {
					in += n
				}
				self := row.Destination.Cluster
				if row.Reporter == traffic.Source {
					self = row.Source.Cluster
				}
				if self != "west" || row.Requests > 1<<50 || in > row.Requests {
					t.Fatalf("Read(%q, %q) has %+v", response.Digest, response.Own, row)
				}
			}
		}
	})
}
