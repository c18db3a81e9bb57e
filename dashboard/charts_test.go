//go:build integration

package dashboard

import (
	"fmt"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// The clock is fake, so that a busy machine causes no timeout.
func TestChartsOfAFullStoreFitTheQueryLimit(t *testing.T) { synctest.Test(t, chartsOfAFullStore) }

func chartsOfAFullStore(t *testing.T) {
	store, now := telemetry.New(func() mesh.ClusterName { return "east" }), time.Unix(1_800_000_000, 0)
	for _, pause := range []time.Duration{time.Hour - 30*time.Second, 30 * time.Second} {
		for i := range 20_000 {
			series := traffic.Series{
				Source:      traffic.Party{Cluster: "east", Namespace: "shop", Workload: fmt.Sprint("client-", i%20)},
				Destination: traffic.Party{Cluster: "east", Namespace: "shop", Workload: fmt.Sprint("server-", i/20)},
				Protocol:    mesh.HTTP, Code: []uint16{200, 200, 0, 503}[i%4],
			}
			counts := traffic.Counts{Requests: 6}
			counts.Buckets[0] = 6
			if i%4 == 0 {
				series.Protocol, series.Code, counts = mesh.TCP, 0, traffic.Counts{Closed: 6}
			}
			store.Add(now, "east", series, counts)
		}
		now = now.Add(pause)
	}
	last := map[string]float64{}
	for _, c := range charts {
		expression := fmt.Sprintf(c.expression, `destination_cluster="east"`, "source_cluster", "1m")
		result := must(telemetry.NewQueries(store, nil).Range(t.Context(), now, expression, now.Add(-chartSpan), now, chartStep))
		for _, line := range must(result.Matrix()) {
			last[c.name] = line.Floats[len(line.Floats)-1].F
		}
	}
	if math.Round(100*last["errors"]/last["rate"]) != 50 {
		t.Errorf("half of the calls failed, but the charts show %v", last)
	}
}
