package forecast_test

import (
	"fmt"
	"iter"
	"testing"

	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/explain/forecast"
	"isthmus.dev/isthmus/mesh"
)

// TestGaps: a share that is another than it should be is told, unless chance explains it, or a change.
func TestGaps(t *testing.T) {
	state := east(t)
	north := state.Apply(offers("west")) // nobody but north has reviews
	gone := state.Apply(mesh.SetRemote{Cluster: "north"})
	for _, test := range []struct {
		why         string
		north, west uint64 // requests for reviews that each has got; all should go to north
		before      []explain.Mesh
		want        string
	}{
		{"as it should be", 5000, 0, nil, ""},
		{"some were sent again elsewhere", 4950, 50, nil, ""},
		{"ten calls say nothing", 0, 10, nil, ""},
		{"nor do 99", 0, 99, nil, ""},
		{"a third goes elsewhere", 400, 200, nil, "north 67 % for 100 %, west 33 % for 0 %"},
		{"north was away for some of the time", 400, 200, []explain.Mesh{meshOf(north), meshOf(gone)}, ""},
		{"something else was otherwise", 400, 200, []explain.Mesh{meshOf(north)}, "north 67 % for 100 %, west 33 % for 0 %"},
	} {
		w := counted(called("reviews", "north", test.north), called("reviews", "west", test.west))
		earlier := iter.Seq[explain.Mesh](func(yield func(explain.Mesh) bool) {
			for _, m := range test.before {
				if !yield(m) {
					return
				}
			}
		})
		got := ""
		for _, g := range forecast.Gaps(meshOf(state), earlier, forecast.Busiest(w, "east")) {
			if got != "" {
				got += ", "
			}
			got += fmt.Sprintf("%s %.0f %% for %.0f %%", g.To.Cluster, 100*g.Measured, 100*g.Predicted)
			if f := g.Finding(); f.Object != "Service shop/reviews" || f.Code != mesh.CodeElsewhere || f.Fix == "" {
				t.Errorf("%s: finding %+v", test.why, f)
			}
		}
		if got != test.want {
			t.Errorf("%s: %q, want %q", test.why, got, test.want)
		}
	}
}
