package observe

import (
	"fmt"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

func TestViewersSeeOpenConnectionsAsGranted(t *testing.T) {
	from := func(c mesh.ClusterName) traffic.Series {
		return traffic.Series{
			Reporter: traffic.Destination, Protocol: mesh.GRPC, Service: shop("reviews").ClusterSetHost(),
			Source: traffic.Party{Cluster: c, Namespace: "shop", Workload: "web"},
		}
	}
	for want, grant := range map[string]mesh.Observers{
		"map[/ unknown:5 east/ mutual_tls:2]":            {},
		"map[east/ mutual_tls:2 north/ mutual_tls:5]":    {Callers: true},
		"map[east/ mutual_tls:2 north/web mutual_tls:5]": {Callers: true, Traces: true},
	} {
		grant.Clusters, grant.Namespaces = []mesh.ClusterName{"east"}, []string{"*"}
		e, tally, r := west(&grant), NewTally(start), &Reader{}
		open := func() string {
			out := map[string]uint64{}
			for _, row := range read(t, r, start, digest(e, tally, start, "east"), peerOf(e, "east")).Rows {
				out[fmt.Sprintf("%s/%s %s", row.Source.Cluster, row.Source.Workload, row.Labels()[0].Value)] += row.Open
			}
			return fmt.Sprint(out)
		}
		for range 2 {
			tally.SetOpen(start, map[traffic.Series]uint64{from("east"): 2, from("north"): 5})
			if got := open(); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		tally.SetOpen(start, nil)
		if got := open(); got != "map[]" {
			t.Errorf("after all have closed: got %s", got)
		}
	}
}
