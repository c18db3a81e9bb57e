package view

import (
	"encoding/json"
	"math"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

// TestChart: a gap is null, as is what no number says; of many lines the greatest are drawn, and the others counted.
func TestChart(t *testing.T) {
	line := func(cluster string, values ...float64) *adminpb.QuerySeries {
		return &adminpb.QuerySeries{Labels: map[string]string{"destination_cluster": cluster}, Values: values}
	}
	r := &adminpb.QueryResponse{Rest: 2, Series: []*adminpb.QuerySeries{line("idle", 0, 0, 0), line("west", 1, math.NaN(), 0), line("north", math.Inf(1), 5, math.NaN())}}
	c := ChartOf("rate", "up", r, 2)
	text, err := json.Marshal([]any{c.Rest, c.Lines[0].Name, c.Lines[0].Values, c.Lines[1].Name, c.Lines[1].Values})
	if want := `[3,"north",[null,5,null],"west",[1,null,0]]`; err != nil || string(text) != want {
		t.Errorf("got %s, %v, want %s", text, err, want)
	}
	one, other := &adminpb.QuerySeries{Labels: map[string]string{"__name__": "up", "a": "1", "b": "2"}}, &adminpb.QuerySeries{Labels: map[string]string{"__name__": "up", "a": "3"}}
	for _, test := range []struct {
		all  []*adminpb.QuerySeries
		want string
	}{{[]*adminpb.QuerySeries{one}, "__name__=up a=1 b=2"}, {[]*adminpb.QuerySeries{one, other}, "a=1 b=2"}, {[]*adminpb.QuerySeries{one, {Labels: map[string]string{"__name__": "up", "a": "3", "b": "2"}}}, "1"}} {
		if got := lineName(one.Labels, test.all); got != test.want {
			t.Errorf("of %d lines one is called %q, want %q", len(test.all), got, test.want)
		}
	}
}

func TestFederation(t *testing.T) {
	f := FederationOf("1.4", &adminpb.StatusResponse{Federation: "mesh"}, &adminpb.ListClustersResponse{Clusters: []*adminpb.Cluster{
		{Name: "east", State: "ready", Self: true, DocumentSeq: 4, Catalogue: &adminpb.Catalogue{Services: 3}}, {Name: "west", State: "blocked"},
	}}, &adminpb.ListTokensResponse{}, &adminpb.ListLinksResponse{Links: []*adminpb.Link{{Name: "partner", RefreshedSecondsAgo: -1}}})
	if m := f.Members[1]; m.Health != Down || m.Catalogue != nil || m.Pulse != nil || m.DocumentSeq != nil || m.RoundTripMs != nil {
		t.Errorf("what a cluster has not told is known: %+v", m)
	}
	if f.Members[0].Catalogue.Services != 3 || f.Links[0].RefreshedSeconds != nil {
		t.Errorf("got %+v", f)
	}
}
