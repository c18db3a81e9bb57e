package stat

import (
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Another cluster's metrics summary has no principals, which does not mean that its clients used plaintext.
func TestEdgeFromAnotherClusterShowsMTLS(t *testing.T) {
	store := telemetry.New(func() mesh.ClusterName { return "east" })
	store.Add(begin, "west", traffic.Series{
		Reporter: traffic.Source, Service: reviews, Protocol: mesh.HTTP, Code: 200,
		Source: traffic.Party{Cluster: "west"}, Destination: traffic.Party{Cluster: "east", Namespace: "shop"},
	}, traffic.Counts{Requests: 5})
	told{"east", server, "west/shop/web", "east/shop/reviews-v1", reviews, 200, 5, 0}.tell(store, begin)
	for _, level := range []Level{ByWorkload, ByCluster} {
		got := edges(Look(store, begin.Add(20*time.Second), time.Minute, nil), level)
		if len(got) != 1 || got[0].MTLS == nil || !*got[0].MTLS {
			t.Errorf("level %v: got %v, want one edge with mTLS", level, got)
		}
	}
}
