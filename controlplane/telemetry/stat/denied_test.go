package stat

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
)

func TestDenialsJoinTheirCallsWithoutChangingThem(t *testing.T) {
	store, now := telemetry.New(func() mesh.ClusterName { return "east" }), begin.Add(10*time.Second)
	told{"east", caller, "east/shop/web", "east/shop/ratings", ratings, 403, 10, 10}.tell(store, begin)
	told{"east", server, "east/shop/web", "east/shop/ratings", ratings, 403, 10, 0}.tell(store, begin)
	for source, reason := range map[string]denial.Reason{"east/shop/web": denial.Authorization, "": denial.Plaintext} {
		store.Add(begin, "east", traffic.Series{
			Reporter: server, Source: party(source), Destination: party("east/shop/ratings"), Service: ratings, Protocol: mesh.HTTP,
			Denial: denial.Cause{Reason: reason},
		}, traffic.Counts{Denied: 10})
	}
	seen := Look(store, now, time.Minute, nil)
	rows := Of(seen, Services, nil)
	if len(rows) != 1 || number(rows[0].Calls) != "10/0/10" {
		t.Fatalf("got %+v, want one row with 10 requests and no errors", rows)
	}
	if d := rows[0].Denials.Message(); d.GetDenied() != 10 || d.GetMtlsFailed() != 10 || len(d.GetCauses()) != 2 {
		t.Errorf("got %v, want 10 denied requests and 10 failed handshakes", d)
	}
	var got []string
	edges, _ := Choice{}.Of(Edges(seen, ByWorkload))
	for e := range edges {
		got = append(got, fmt.Sprint(e.Source.Workload, " ", e.Calls().Number, " ", e.Calls().Refused()))
	}
	if want := []string{" 0 10", "web 10 10"}; !slices.Equal(got, want) {
		t.Errorf("got the edges %q, want %q", got, want)
	}
}
