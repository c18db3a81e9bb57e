package observe

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

func TestFailuresNeedAGrant(t *testing.T) {
	grant := func(namespace string, callers, traces bool) *Exporter {
		return west(&mesh.Observers{Clusters: []mesh.ClusterName{"east"}, Namespaces: []string{namespace}, Callers: callers, Traces: traces})
	}
	for _, tt := range []struct {
		why      string
		exporter *Exporter
		want     map[string]uint64
	}{
		{"no grant", west(), nil},
		{"another namespace", grant("prod", true, true), nil},
		{"services", grant("shop", false, false), map[string]uint64{"destination / > west v2 503 UF": 3}},
		{"callers", grant("shop", true, false), map[string]uint64{"destination north/ > west v2 503 UF": 3}},
		{"traces", grant("shop", true, true), map[string]uint64{"destination north/web > west v2 503 UF": 3, "source west/cart >   503 UH": 5}},
	} {
		tally, r := NewTally(start), &Reader{}
		called(tally, start, "north", "reviews", 200, 9)
		tally.Add(start, &traffic.Series{
			Reporter: traffic.Destination, Source: traffic.Party{Cluster: "north", Namespace: "shop", App: "web"}, Code: 503, Flags: "UF",
			Destination: traffic.Party{Cluster: "west", Version: "v2"}, Service: shop("reviews").ClusterSetHost(), Protocol: mesh.HTTP,
		}, &traffic.Counts{Requests: 3})
		tally.Add(start, &traffic.Series{
			Source: traffic.Party{Cluster: "west", Namespace: "shop", App: "cart"}, Code: 503, Flags: "UH",
			Service: shop("mail").ClusterSetHost(), Protocol: mesh.HTTP,
		}, &traffic.Counts{Requests: 5})
		at := func(now time.Time) map[string]uint64 {
			out := map[string]uint64{}
			for _, f := range read(t, r, now, digest(tt.exporter, tally, now, "east"), peerOf(tt.exporter, "east")).Failures {
				from, to := f.Source, f.Destination
				out[fmt.Sprintf("%s %s/%s > %s %s %d %s", f.Reporter, from.Cluster, from.App, to.Cluster, to.Version, f.Code, f.Flags)] += f.Requests
			}
			return out
		}
		if got := at(start.Add(30 * time.Second)); !maps.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.why, got, tt.want)
		}
		if got := at(start.Add(80 * time.Second)); len(got) > 0 {
			t.Errorf("%s: got %v after more than a minute", tt.why, got)
		}
	}
}

func TestInvalidFailuresAreDropped(t *testing.T) {
	e := west()
	response := digest(e, NewTally(start), start, "east")
	response.Own = encode(&observepb.Digest{Failures: []*observepb.Failure{
		{Host: "<b>", Code: 500}, {Flags: "U\nH"}, {Version: "v 2"}, {Code: 200}, {Code: 1<<16 + 500}, {Number: 1 << 60}, {Protocol: 9},
	}})
	if got := read(t, &Reader{}, start, response, peerOf(e, "east")); len(got.Failures) > 0 || got.Dropped != 7 {
		t.Errorf("got %+v, want no failures and 7 dropped", got)
	}
}
