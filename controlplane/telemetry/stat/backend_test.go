package stat

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
)

const canary = "canary.shop.svc.cluster.local"

func eastStore() *telemetry.Store { return telemetry.New(func() mesh.ClusterName { return "east" }) }

// counted lists the calls and errors of each subject.
func counted(s Seen, kind Kind) (out []string) {
	for _, r := range Of(s, kind, nil) {
		out = append(out, fmt.Sprintf("%s %d/%d", r.Name, r.Calls.Number, r.Calls.Errors))
	}
	return out
}

// drawnEdges lists the chosen edges with their calls, denials, and whether any were lost.
func drawnEdges(s Seen, c Choice, level Level) (out []string) {
	chosen, _ := c.Of(c.Edges(s, level))
	for e := range chosen {
		out = append(out, fmt.Sprintf("%s/%s>%s %d denied=%d lost=%t",
			e.Source.Cluster, e.Source.Workload, e.Service.Name, e.Calls().Number, e.Calls().Refused(), e.Lost != nil && *e.Lost > 0))
	}
	return out
}

func wantLines(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func TestRoutedRequestCountsAtBackendAndOnceInTotals(t *testing.T) {
	for _, in := range []string{"east", "west"} {
		store := eastStore()
		s := traffic.Series{
			Source: party("east/shop/web"), Destination: party(in + "/shop/pod"), Service: ratings, Backend: canary,
			Protocol: mesh.HTTP, Code: 500,
		}
		s.Source.App = "web"
		requests := traffic.Counts{Requests: 40, Attempts: 40}
		requests.Buckets[2] = 40
		store.Add(begin, "east", s, requests)
		s.Reporter, requests.Attempts = server, 0
		if in == "west" { // a summary has neither backends nor workloads
			s.Backend, s.Source, s.Destination = "", traffic.Party{Cluster: "east"}, traffic.Party{Cluster: "west", Namespace: "shop"}
		}
		store.Add(begin, mesh.ClusterName(in), s, requests)
		seen := Look(store, begin.Add(20*time.Second), time.Minute, nil)
		wantLines(t, "services", counted(seen, Services), "canary 40/40", "ratings 40/40")
		wantLines(t, "clusters", counted(seen, Clusters), in+" 40/40")
		wantLines(t, "workloads", counted(seen, Workloads), "pod 40/40")
		wantLines(t, "all edges", drawnEdges(seen, Choice{}, ByWorkload), "east/web>ratings 40 denied=0 lost=false")
		wantLines(t, "the backend's edges", drawnEdges(seen, Choice{Name: "canary"}, ByWorkload), "east/web>canary 40 denied=0 lost=false")
		graph := drawnEdges(seen, Choice{Name: "canary", Hops: 2}, ByService)
		want := []string{"east/web>ratings 40 denied=0 lost=false", in + "/ratings>canary 40 denied=0 lost=false"}
		slices.Sort(want)
		wantLines(t, "the graph", graph, want...)
	}
}

func TestRoutedConnectionCountsOnce(t *testing.T) {
	store := eastStore()
	store.Add(begin, "east", traffic.Series{
		Source: party("east/shop/web"), Destination: party("east/shop/pod"), Service: ratings, Backend: canary, Protocol: mesh.TCP,
	}, traffic.Counts{Opened: 5, Closed: 5})
	told{"east", server, "east/shop", "east/shop/pod", canary, 0, 5, 0}.tell(store, begin)
	seen := Look(store, begin.Add(20*time.Second), time.Minute, nil)
	wantLines(t, "services", counted(seen, Services), "canary 5/0", "ratings 5/0")
	wantLines(t, "clusters", counted(seen, Clusters), "east 5/0")
	wantLines(t, "edges", drawnEdges(seen, Choice{}, ByWorkload), "east/web>ratings 5 denied=0 lost=false")
}

func TestRequestsThatOnlyTheServerDetectsCountOnce(t *testing.T) {
	store := eastStore()
	told{"east", caller, "east/shop/web", "east/shop/pod", ratings, 0, 5, 0}.tell(store, begin)
	told{"east", server, "east/shop", "east/shop/pod", ratings, 200, 7, 0}.tell(store, begin)
	seen := Look(store, begin.Add(20*time.Second), time.Minute, nil)
	wantLines(t, "services", counted(seen, Services), "ratings 7/0")
	wantLines(t, "edges", drawnEdges(seen, Choice{}, ByWorkload), "east/web>ratings 7 denied=0 lost=false")
}

func TestTCPDenialFindsItsClientByIdentity(t *testing.T) {
	store := eastStore()
	s := traffic.Series{Destination: party("west/shop/ledger-v1"), Service: ledger, Protocol: mesh.TCP}
	for _, client := range []string{"good", "bad"} {
		s.Source = party("east/shop/" + client)
		s.Source.App = client
		store.Add(begin, "east", s, traffic.Counts{Opened: 20, Closed: 20})
	}
	told{"west", server, "east", "west/shop", ledger, 0, 40, 0}.tell(store, begin)
	s.Reporter, s.Denial = server, denial.Cause{Reason: denial.Authorization}
	s.Source.Workload, s.Source.App, s.Destination = "", "", traffic.Party{Cluster: "west", Namespace: "shop"}
	store.Add(begin, "west", s, traffic.Counts{Denied: 20})
	seen := Look(store, begin.Add(20*time.Second), time.Minute, nil)
	for _, level := range []Level{ByWorkload, ByService} {
		wantLines(t, "edges", drawnEdges(seen, Choice{}, level),
			"east/bad>ledger 20 denied=20 lost=false", "east/good>ledger 20 denied=0 lost=false")
	}
}
