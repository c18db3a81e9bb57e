package stat

import (
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

func TestRowHas4xxAndTheLatencyThatClientsSaw(t *testing.T) {
	const slow, fast = 11, 1 // buckets
	store, now := telemetry.New(func() mesh.ClusterName { return "east" }), time.Unix(1_800_000_000, 0)
	store.Heard(now.Add(-time.Hour), "east")
	for code, n := range map[uint16]uint64{200: 30, 404: 10} {
		for reporter, bucket := range map[traffic.Reporter]int{traffic.Source: slow, traffic.Destination: fast} {
			counts := traffic.Counts{Requests: n}
			counts.Buckets[bucket] = n
			store.Add(now.Add(-2*time.Second), "east", traffic.Series{
				Reporter: reporter, Protocol: mesh.HTTP, Code: code, Service: "web.shop.svc.cluster.local",
				Source: traffic.Party{Cluster: "east"}, Destination: traffic.Party{Cluster: "east"},
			}, counts)
		}
	}
	row := Of(Seen{Now: now, Window: store.Window(now, time.Minute)}, Services, nil)[0]
	if all, rejected := row.Calls.Responses, row.Calls.Rejected; all != 40 || rejected != 10 || row.Calls.Errors != 0 {
		t.Errorf("%d of %d responses are 4xx, with %d errors; want 10 of 40, and none", rejected, all, row.Calls.Errors)
	}
	if row.Calls.Waited[slow] != 40 || row.Calls.Took[fast] != 40 {
		t.Errorf("clients waited %v, and servers took %v", row.Calls.Waited, row.Calls.Took)
	}
}
