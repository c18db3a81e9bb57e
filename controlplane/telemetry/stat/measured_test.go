package stat

import (
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

func TestBackendsWithOneWorkloadNameAreMeasuredApart(t *testing.T) {
	const stable, canary = "reviews-stable.shop.svc.clusterset.local", "reviews-canary.shop.svc.clusterset.local"
	s, client, pods := telemetry.New(func() mesh.ClusterName { return "east" }), party("east/shop/web"), party("west/shop/reviews")
	for host, n := range map[mesh.Host]uint64{stable: 3, canary: 1} {
		c := traffic.Counts{Requests: n}
		c.Buckets[2] = n
		series := traffic.Series{Source: client, Destination: pods, Service: reviews, Backend: host, Protocol: mesh.HTTP, Code: 200, Route: "r"}
		s.Add(begin, "east", series, c)
	}
	parts := []Part{{"west", stable, []traffic.Party{pods}}, {"west", canary, []traffic.Party{pods}}}
	got := Measured(s.Window(begin, time.Minute), client, reviews, []string{"r"}, parts)
	for i, want := range []float64{0.75, 0.25} {
		if got[i] == nil || *got[i] != want {
			t.Errorf("%s has the share %v, want %v", parts[i].Host, got[i], want)
		}
	}
}
