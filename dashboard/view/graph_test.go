package view

import (
	"maps"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

func TestGraphKeepsLostClusterAndMarksHiddenClients(t *testing.T) {
	lost := Place{Cluster: "west", Health: Down, Unreachable: "dead", Routing: "withdrawn"}
	known := Services{Items: []Service{
		{Namespace: "shop", Name: "ledger", Places: []Place{lost}},
		{Namespace: "shop", Name: "reviews", Places: []Place{lost, {Cluster: "north", Health: Well}}},
	}}
	external := edge("east", "web", "example.com", "", calls(6, 0), nil, 0)
	external.ServiceNamespace = ""
	g := GraphOf(&adminpb.EdgesResponse{Edges: []*adminpb.Edge{
		edge("east", "ingress", "web", "east", calls(6, 0), calls(6, 0), 0),
		edge("east", "web", "ledger", "", calls(6, 6), nil, 0),
		edge("east", "web", "reviews", "", calls(6, 6), nil, 0),
		edge("south", "", "reviews", "north", nil, calls(6, 0), 0),
		edge("", "", "reviews", "north", nil, calls(6, 0), 0),
		external,
	}}, known, "", nil)
	kinds := map[string]string{}
	for _, n := range g.Nodes {
		kinds[n.ID] = n.Kind
	}
	want := map[string]string{
		"east/shop/ingress": "workload", "east/shop/web": "service", "west/shop/ledger": "service", "west/shop/reviews": "service",
		"north/shop/reviews": "service", "/shop/reviews": "unserved", "south": "clients", "north//": "unidentified",
		"//example.com": "external",
	}
	if !maps.Equal(kinds, want) {
		t.Errorf("nodes %v\nwant  %v", kinds, want)
	}
	for _, r := range g.Roads {
		if r.From == "east/shop/web" && r.To == "west/shop/ledger" && r.Health == Failing {
			return
		}
	}
	t.Errorf("no failing edge leads to the lost cluster: %+v", g.Roads)
}
