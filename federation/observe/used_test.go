package observe

import (
	"bytes"
	"fmt"
	"maps"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// sent counts n requests of west's clients to a service in another cluster, of which each took so many attempts.
func sent(t *Tally, now time.Time, to mesh.ClusterName, service string, code uint16, n, attempts uint64) {
	s := traffic.Series{
		Source: traffic.Party{Cluster: "west", Workload: "web"}, Destination: traffic.Party{Cluster: to, Workload: service + "-v1"},
		Service: shop(service).ClusterSetHost(), Protocol: mesh.HTTP, Code: code,
	}
	c := traffic.Counts{Requests: n}
	c.Buckets[3] = n
	t.Add(now, &s, &c)
	s.Code = 0
	t.Add(now, &s, &traffic.Counts{Attempts: n * attempts})
}

// clients are counts by "CLUSTER SERVICE CODE", and those of attempts without a code.
func clients(told Reading) map[string]uint64 {
	out := map[string]uint64{}
	for _, r := range told.Rows {
		if r.Reporter == traffic.Source {
			service, _, _ := mesh.ParseHost(r.Service)
			key := fmt.Sprintf("%s %s", r.Destination.Cluster, service.Name)
			out[key] += r.Attempts
			if r.Requests > 0 {
				out[fmt.Sprintf("%s %d", key, r.Code)] += r.Requests
			}
		}
	}
	return out
}

// TestUsed: a cluster is told what clients elsewhere have seen of its services. Nobody else is, whatever is granted.
func TestUsed(t *testing.T) {
	grant := &mesh.Observers{Clusters: []mesh.ClusterName{"north"}, Namespaces: []string{"*"}, Callers: true}
	tests := []struct {
		why     string
		e       *Exporter
		viewer  mesh.ClusterName
		want    map[string]uint64
		without string
	}{
		{"east's service", west(), "east", map[string]uint64{"east cart": 24, "east cart 200": 10, "east cart 500": 2}, "stock"},
		{"north's service", west(), "north", map[string]uint64{"north stock": 3, "north stock 200": 3}, "cart"},
		{"a grant is for services and callers of west", west(grant), "north", map[string]uint64{"north stock": 3, "north stock 200": 3}, "cart"},
	}
	for _, test := range tests {
		tally, r := NewTally(start), &Reader{}
		sent(tally, start.Add(time.Second), "east", "cart", 200, 1000, 1) // which agents bring back after a start
		now := start.Add(settled)
		read(t, r, now, digest(test.e, tally, now, test.viewer), peerOf(test.e, test.viewer))
		sent(tally, now, "east", "cart", 200, 10, 2)
		sent(tally, now, "east", "cart", 503, 2, 2)
		sent(tally, now, "north", "stock", 200, 3, 1)
		sent(tally, now, "west", "ratings", 200, 7, 1) // at home, where the servers tell
		sent(tally, now, "", "ratings", 503, 7, 0)     // no server was found
		response := digest(test.e, tally, now, test.viewer)
		if got := clients(read(t, r, now, response, peerOf(test.e, test.viewer))); !maps.Equal(got, test.want) {
			t.Errorf("%s: %s reads %v, want %v", test.why, test.viewer, got, test.want)
		}
		raw, err := proto.Marshal(response)
		if err != nil || bytes.Contains(raw, []byte(test.without)) {
			t.Errorf("%s: %s gets %q, in which is %q (%v)", test.why, test.viewer, raw, test.without, err)
		}
	}
}

// TestUsedLate: after a pause nobody knows when the clients' calls were, and they must not seem lost. What comes next counts.
func TestUsedLate(t *testing.T) {
	e, tally, r := west(), NewTally(start.Add(-settled)), &Reader{}
	now := start
	for i, test := range []struct {
		pause time.Duration
		want  uint64
	}{{0, 0}, {2 * time.Second, 1}, {time.Minute, 0}, {2 * time.Second, 1}} {
		now = now.Add(test.pause)
		response := digest(e, tally, now, "east")
		response.PeriodMs = 2000
		if got := clients(read(t, r, now, response, peerOf(e, "east")))["east cart"]; got != test.want {
			t.Errorf("digest %d: %d attempts, want %d", i, got, test.want)
		}
		sent(tally, now, "east", "cart", 200, 1, 1)
	}
}

// TestBadUsed: what cannot be right of what clients have seen is dropped and counted.
func TestBadUsed(t *testing.T) {
	e := west()
	cart := func(n uint64) *observepb.Service {
		return &observepb.Service{Namespace: "shop", Name: "cart", First: 2, Buckets: []uint64{n}}
	}
	wrap := func(number uint64, used ...*observepb.Service) *observepb.ObserveResponse {
		return &observepb.ObserveResponse{Own: encode(&observepb.Digest{Incarnation: 1, Number: number, Numbering: e.Catalogue.numbering, Used: used})}
	}
	for _, test := range []struct {
		why     string
		used    []*observepb.Service
		want    uint64
		dropped int
	}{
		{"as it should be", []*observepb.Service{cart(15)}, 5, 0},
		{"twice", []*observepb.Service{cart(15), cart(19)}, 5, 1},
		{"counts that have fallen", []*observepb.Service{cart(9)}, 0, 1},
		{"fewer attempts than none", []*observepb.Service{{Namespace: "shop", Name: "cart", Retries: -1}}, 0, 1},
		{"no name", []*observepb.Service{{Place: proto.Uint32(1)}}, 0, 1},
	} {
		r := &Reader{}
		whole := peerOf(e, "east")
		whole.Catalogue = e.Catalogue // as from an exporter of 0.3.0
		read(t, r, start, wrap(1, cart(10)), whole)
		told := read(t, r, start, wrap(2, test.used...), whole)
		if got := clients(told)["east cart"]; got != test.want || told.Dropped != test.dropped {
			t.Errorf("%s: %d attempts and %d dropped, want %d and %d", test.why, got, told.Dropped, test.want, test.dropped)
		}
	}
}
