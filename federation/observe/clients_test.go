package observe

import (
	"maps"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

func calledBy(t *Tally, now time.Time, cluster mesh.ClusterName, app string, code uint16, n uint64) {
	counts := traffic.Counts{Requests: n}
	counts.Buckets[2] = n
	t.Add(now, &traffic.Series{
		Reporter: traffic.Destination, Source: traffic.Party{Cluster: cluster, Namespace: "shop", Workload: app, App: app},
		Service: shop("reviews").LocalHost(), Protocol: mesh.HTTP, Code: code,
	}, &counts)
}

// clientRows are request counts by "CLUSTER/APP", with " failed" appended for errors.
func clientRows(r Reading) map[string]uint64 {
	out := map[string]uint64{}
	for _, row := range r.Rows {
		key := string(row.Source.Cluster) + "/" + row.Source.App
		if row.Failed() {
			key += " failed"
		}
		out[key] += row.Requests
	}
	return out
}

func grantToEast(namespace string, callers, traces bool) *mesh.Observers {
	return &mesh.Observers{Clusters: []mesh.ClusterName{"east"}, Namespaces: []string{namespace}, Callers: callers, Traces: traces}
}

func TestClientWorkloadsAreNamedOnlyWithCallersAndTraces(t *testing.T) {
	hidden := map[string]uint64{"east/": 3, "/": 12, "/ failed": 2}
	clusters := map[string]uint64{"east/": 3, "north/": 5, "north/ failed": 2, "west/": 7}
	workloads := map[string]uint64{"east/": 3, "north/web": 5, "north/web failed": 2, "west/cart": 7}
	for name, tt := range map[string]struct {
		exporter *Exporter
		want     map[string]uint64
	}{
		"no grant":                    {west(), hidden},
		"traces":                      {west(grantToEast("shop", false, true)), hidden},
		"callers":                     {west(grantToEast("shop", true, false)), clusters},
		"traces of another namespace": {west(grantToEast("shop", true, false), grantToEast("bank", true, true)), clusters},
		"both":                        {west(grantToEast("shop", true, true)), workloads},
		"both in two grants":          {west(grantToEast("shop", true, false), grantToEast("*", false, true)), workloads},
	} {
		e, tally, r, now := tt.exporter, NewTally(start), &Reader{}, start
		next := func() map[string]uint64 {
			return clientRows(read(t, r, now, digest(e, tally, now, "east"), peerOf(e, "east")))
		}
		next()
		// The second round adds to known rows. The third follows a pause in which the exporter forgets them.
		for round, pause := range []time.Duration{0, 2 * time.Second, 5 * time.Minute} {
			now = now.Add(pause)
			if got := next(); len(got) > 0 {
				t.Errorf("%s, before round %d: got %v again", name, round, got)
			}
			calledBy(tally, now, "east", "web", 200, 3)
			calledBy(tally, now, "north", "web", 200, 5)
			calledBy(tally, now, "north", "web", 503, 2)
			calledBy(tally, now, "west", "cart", 200, 7)
			if got := next(); !maps.Equal(got, tt.want) {
				t.Errorf("%s, round %d: got %v, want %v", name, round, got, tt.want)
			}
		}
	}
}

func TestReportedClientsCannotChangeTotals(t *testing.T) {
	e, tally, r := west(grantToEast("shop", true, true)), NewTally(start), &Reader{}
	read(t, r, start, digest(e, tally, start, "east"), peerOf(e, "east"))
	calledBy(tally, start, "north", "web", 200, 5)
	calledBy(tally, start, "east", "web", 200, 3)
	response := digest(e, tally, start, "east")
	response.Own = encode(&observepb.Digest{Clients: []*observepb.Client{
		{Cluster: "north", Workload: "a\nb", Calls: 1, Fresh: 1},
		{Cluster: "north", Workload: "web", App: "web", Service: 9, Calls: 1, Fresh: 1},
		{Cluster: "east", Workload: "forged", App: "forged", Calls: 1, Fresh: 1},
		{Cluster: "north", Workload: "web", App: "web", Calls: 1 << 62, Failed: 9, Fresh: 1},
		{Cluster: "north", Workload: "web", App: "web", Calls: 1, Fresh: 1},
	}})
	got := read(t, r, start, response, peerOf(e, "east"))
	if want := map[string]uint64{"north/web": 5, "east/": 3}; !maps.Equal(clientRows(got), want) || got.Dropped != 2 {
		t.Errorf("got %v and %d dropped, want %v and 2", clientRows(got), got.Dropped, want)
	}
}
