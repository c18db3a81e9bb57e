package stat

import (
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// called is "CLUSTER/CALLER SERVICE/CLUSTER NUMBER ERRORS", a row each.
func called(t *testing.T, rows string) (out Set) {
	t.Helper()
	for row := range strings.Lines(rows) {
		var from, to string
		calls := &health.Calls{}
		if _, err := fmt.Sscan(row, &from, &to, &calls.Number, &calls.Errors); err != nil {
			t.Fatalf("%q: %v", row, err)
		}
		cluster, caller, _ := strings.Cut(from, "/")
		service, server, _ := strings.Cut(to, "/")
		out = append(out, keep(&Edge{
			Source: traffic.Party{Cluster: mesh.ClusterName(cluster), Namespace: "shop", Workload: caller}, Destination: traffic.Party{Cluster: mesh.ClusterName(server)},
			Service: Service{"shop", service}, Callers: calls,
		}))
	}
	return out
}

func TestChoice(t *testing.T) {
	edges := called(t, `east/web cart/east 100 0
east/web reviews/west 50 0
east/cart prices/east 40 0
west/reviews ratings/west 30 0
west/ratings stars/north 20 0
north/ cart/east 10 0
north/ prices/east 1 1
`)
	for _, test := range []struct {
		why    string
		choice Choice
		want   string // services
		rest   int
	}{
		{"everything", Choice{}, "cart reviews prices ratings stars cart prices", 0},
		{"an end is in west", Choice{In: "west"}, "reviews ratings stars", 0},
		{"its callers, and whom it calls", Choice{Name: "reviews"}, "reviews ratings", 0},
		{"whom those call, too", Choice{Name: "reviews", Hops: 2}, "cart reviews ratings stars", 0},
		{"a whole cluster that calls leads nowhere", Choice{Name: "reviews", Hops: 3}, "cart reviews prices ratings stars cart", 0},
		{"another namespace", Choice{Namespace: "bank"}, "", 0},
		{"the busiest, and what fails", Choice{Busiest: 2}, "cart reviews prices", 4},
		{"the nearest come before the busiest", Choice{Name: "ratings", Hops: 3, Busiest: 2}, "ratings stars", 2},
	} {
		chosen, rest := test.choice.Of(edges)
		var got []string
		for e := range chosen {
			got = append(got, e.Service.Name)
		}
		if strings.Join(got, " ") != test.want || rest != test.rest {
			t.Errorf("%s: %v and %d more, want %s and %d", test.why, got, rest, test.want, test.rest)
		}
	}
}
