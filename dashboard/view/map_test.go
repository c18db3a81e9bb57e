package view

import (
	"fmt"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

// edge is calls of a caller for a service, each with its cluster: "" is none.
func edge(from, caller, service, to string, callers, servers *adminpb.Calls, lost uint64) *adminpb.Edge {
	e := &adminpb.Edge{Source: &adminpb.Party{Cluster: from, Workload: caller}, Destination: &adminpb.Party{Cluster: to}, Service: service, Callers: callers, Servers: servers}
	if caller != "" {
		e.Source.Namespace = "shop"
	}
	if service != "" {
		e.ServiceNamespace = "shop"
	}
	if callers != nil && servers != nil {
		e.Lost = &lost
	}
	return e
}

// TestWhere: what both ends have counted says how far a call got.
func TestWhere(t *testing.T) {
	for _, test := range []struct {
		why          string
		edge         *adminpb.Edge
		gone, misses bool
		want         Where
	}{
		{"all went well", edge("east", "", "", "west", calls(100, 0), calls(100, 0), 0), false, false, Nowhere},
		{"the server answered with errors", edge("east", "", "", "west", calls(100, 5), calls(100, 5), 0), false, false, AtServer},
		{"nobody knows the server's count", edge("east", "", "", "west", calls(100, 5), nil, 0), false, false, Nowhere},
		{"callers saw errors that no server made", edge("east", "", "", "west", calls(100, 5), calls(100, 0), 0), false, false, Between},
		{"some did not arrive", edge("east", "", "", "west", calls(100, 5), calls(95, 0), 5), false, false, Between},
		{"the gateway found no server", edge("west", "", "", "east", calls(100, 5), calls(95, 0), 5), false, true, AtGateway},
		{"the whole cluster is away", edge("east", "", "", "west", calls(100, 100), calls(0, 0), 100), true, false, AtLink},
	} {
		all := network{}
		all.add("a", "b", test.edge).misses = test.misses
		roads, _ := all.roads(10, func(string) bool { return test.gone })
		if roads[0].Where != test.want {
			t.Errorf("%s: %q, want %q", test.why, roads[0].Where, test.want)
		}
	}
}

// TestManyClusters: of a thousand clusters regions are drawn, with all calls between them, and one region's clusters. What fails is always there.
func TestManyClusters(t *testing.T) {
	members, pairs := &adminpb.ListClustersResponse{}, &adminpb.EdgesResponse{SpanMs: 60_000}
	name := func(i int) string { return fmt.Sprintf("c%d", i) }
	for i := range 1000 {
		members.Clusters = append(members.Clusters, &adminpb.Cluster{Name: name(i), Region: fmt.Sprintf("r%d", i%20), State: "ready"})
		for k := range 30 {
			pairs.Edges = append(pairs.Edges, edge(name(i), "", "", name((i+k*k)%1000), calls(10, 0), calls(10, 0), 0))
		}
	}
	pairs.Edges[777].Callers.Errors = 5
	all := MapOf(members, nil, pairs, "", 0)
	var requests uint64
	for _, r := range all.Roads {
		requests += r.Requests
	}
	if !all.Grouped || all.Rest > 0 || requests != 300_000 || len(all.Roads) > 400 {
		t.Errorf("%d roads with %d requests, %d more; want all 300,000 between 20 regions", len(all.Roads), requests, all.Rest)
	}
	failing := 0
	near := MapOf(members, nil, pairs, "r5", 0) // which has cluster 25, whose calls fail
	for _, r := range near.Roads {
		if r.Health == Failing {
			failing++
		}
	}
	if len(near.Roads) < mostRoads || len(near.Roads) > 2*mostRoads || near.Rest == 0 || failing != 1 {
		t.Errorf("%d roads, %d failing, %d more", len(near.Roads), failing, near.Rest)
	}
}

func TestGraph(t *testing.T) {
	known := Services{Items: []Service{
		{Namespace: "shop", Name: "reviews", Places: []Place{{Cluster: "west", Health: Degraded, Healthy: new(uint32(1)), Total: new(uint32(2))}, {Cluster: "north", Health: Well}}},
		{Namespace: "shop", Name: "idle", Places: []Place{{Cluster: "west", Health: Well}}},
	}}
	edges := &adminpb.EdgesResponse{SpanMs: 60_000, Edges: []*adminpb.Edge{
		edge("east", "web", "reviews", "west", calls(60, 0), calls(60, 0), 0), edge("east", "cart", "reviews", "west", calls(60, 0), calls(60, 0), 0),
		edge("west", "reviews", "ratings", "north", calls(60, 60), calls(60, 60), 0), edge("west", "reviews", "nobody", "", calls(6, 6), nil, 0),
		edge("", "", "reviews", "west", nil, calls(60, 0), 0),
	}}
	g := GraphOf(edges, known, "west", nil)
	got := ""
	for _, n := range g.Nodes {
		got += fmt.Sprintf("%s %s %g; ", n.ID, n.Health, n.RPS)
	}
	if want := "/shop/nobody failing 0.1; east/shop/cart unknown 0; east/shop/web unknown 0; north/shop/ratings failing 1; " +
		"west// unknown 0; west/shop/idle well 0; west/shop/reviews degraded 3; "; got != want {
		t.Errorf("nodes %s\nwant  %s", got, want)
	}
	if len(g.Roads) != 5 || g.Roads[0].Requests != 60 {
		t.Errorf("roads %+v", g.Roads)
	}
	for i := range 2 * mostNodes {
		edges.Edges = append(edges.Edges, edge("west", fmt.Sprintf("s%d", i), "reviews", "west", calls(uint64(i+1), 0), nil, 0))
	}
	if g = GraphOf(edges, known, "", nil); len(g.Nodes) != mostNodes || g.Beyond == 0 || g.Rest == 0 {
		t.Errorf("%d nodes, %d beyond, %d more roads", len(g.Nodes), g.Beyond, g.Rest)
	}
}
