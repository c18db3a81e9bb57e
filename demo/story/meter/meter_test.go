package meter

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh/traffic"
)

var (
	begin           = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	reviews, ledger = Service{"shop", "reviews"}, Service{"shop", "ledger"}
)

// edge is the calls of a cluster's workload for reviews.
func edge(from, to, workload string, callers, servers *adminpb.Calls) *adminpb.Edge {
	return &adminpb.Edge{
		Source: &adminpb.Party{Cluster: from}, Destination: &adminpb.Party{Cluster: to, Workload: workload},
		ServiceNamespace: "shop", Service: "reviews", Callers: callers, Servers: servers,
	}
}

func calls(number, errors, attempts uint64) *adminpb.Calls {
	return &adminpb.Calls{Number: number, Errors: errors, Attempts: attempts}
}

// TestRead: each control plane knows more than its own sidecars have counted, which the others tell, too.
func TestRead(t *testing.T) {
	edges := []*adminpb.Edge{
		edge("east", "east", "reviews-v1", calls(10, 0, 11), calls(10, 0, 10)),
		edge("east", "west", "reviews-v1", calls(5, 1, 7), calls(6, 0, 6)),
		edge("east", "", "", calls(3, 3, 0), nil),
		edge("north", "east", "reviews-v2", nil, calls(20, 0, 20)),
		edge("north", "west", "", nil, calls(100, 0, 100)),
	}
	want := Rows{reviews: {Requests: 18, Errors: 4, Retries: 3, Answers: map[Server]uint64{{"east", "reviews-v1"}: 10, {"east", "reviews-v2"}: 20}}}
	if diff := cmp.Diff(want, Read("east", edges)); diff != "" {
		t.Errorf("Read(east) (-want +got):\n%s", diff)
	}
}

// TestPoints: a control plane that starts anew has forgotten what it told; one that is away has told it all the same.
func TestPoints(t *testing.T) {
	told := func(span time.Duration, requests uint64) map[string]Told {
		return map[string]Told{"west": {Span: span, All: Rows{reviews: {Requests: requests, Answers: map[Server]uint64{{"west", "v1"}: requests}}}}}
	}
	var p Point
	var points []Point
	for i, round := range []map[string]Told{told(10*time.Second, 10), told(90*time.Second, 100), nil, told(2*time.Second, 5), told(4*time.Second, 7)} {
		p = p.Next(begin.Add(time.Duration(i)*time.Second), round)
		points = append(points, p)
	}
	for i, want := range []uint64{10, 100, 100, 105, 107} {
		row := points[i].Total()[reviews]
		if row.Requests != want || row.Answered() != want || row.ByCluster()["west"] != want {
			t.Errorf("after round %d: %+v, want %d", i, row, want)
		}
	}
	if row := p.Since(points[1])[reviews]; row.Requests != 7 || row.Answered() != 7 {
		t.Errorf("since round 1: %+v, want 7", row)
	}
	if row := points[1].Total()[reviews]; row.Answered() != 100 {
		t.Errorf("the point of round 1 has changed: %+v", row)
	}
}

// took is n requests in the bucket of 5 to 10 ms.
func took(n uint64) (out [len(traffic.Bounds) + 1]uint64) {
	out[3] = n
	return out
}
