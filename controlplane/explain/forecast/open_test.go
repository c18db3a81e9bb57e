package forecast_test

import (
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/explain/forecast"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

func TestHeldConnectionLosesItsServer(t *testing.T) {
	state := east(t)
	change, err := explain.ParseChange("cluster:north=gone")
	if err != nil {
		t.Fatal(err)
	}
	next, err := explain.Apply(state, []explain.Change{change}, nil, "shop")
	if err != nil {
		t.Fatal(err)
	}
	for counts, want := range map[traffic.Counts]float64{{Open: 3}: 3, {Opened: 2}: 2, {Received: 100}: 1} {
		store, now := telemetry.New(func() mesh.ClusterName { return "east" }), time.Unix(10_000, 0)
		store.Add(now, "east", called("ledger", "north", 0).Series, counts)
		f := forecast.Of(meshOf(state), meshOf(next), store.Window(now.Add(time.Second), time.Minute))
		if len(f.Unserved) != 1 || len(f.Edges) != 2 || f.Edges[0].OpenAfter != want || f.Edges[1].OpenBefore != want || f.Edges[1].Before != 0 {
			t.Errorf("got %+v, want %g connections without a server, and no rate", f, want)
		}
	}
}
