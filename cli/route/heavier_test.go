package route

import (
	"slices"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

func TestIdleClusterThatGetsLoadIsHeavier(t *testing.T) {
	doc := docOfForecast(&adminpb.ForecastResponse{Clusters: []*adminpb.ForecastCluster{
		{Name: "idle", After: 5}, {Name: "unused"}, {Name: "lost", Before: 5}, {Name: "busy", After: 5, Factor: new(1.5)},
	}}, 2)
	if !slices.Equal(doc.Heavier, []string{"idle"}) {
		t.Errorf("got %v, want only idle", doc.Heavier)
	}
}
