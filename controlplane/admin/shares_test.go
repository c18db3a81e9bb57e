package admin

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/history"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// TestListShares: the shares of a service's callers are beside those that they had, and what chance does not explain is a finding of the
// service and of the whole configuration.
func TestListShares(t *testing.T) {
	state := ratings(t)
	snapshot := state.Snapshot()
	host := mesh.ServiceName{Namespace: "shop", Name: "ratings"}.LocalHost()
	party := func(instance string) traffic.Party {
		return traffic.Of("east", snapshot.Workloads.At(mesh.WorkloadName{Namespace: "shop", Name: instance}))
	}
	for _, test := range []struct {
		why      string
		a, b     uint64 // calls that each got; the rule says 3 to 1
		since    time.Duration
		findings int
	}{
		{"as the rule says", 750, 250, time.Hour, 0},
		{"half of them each", 500, 500, time.Hour, 2},
		{"before that it is not known how things were", 500, 500, time.Minute, 0},
	} {
		store := telemetry.New(func() mesh.ClusterName { return "east" })
		for to, n := range map[string]uint64{"ratings-a": test.a, "ratings-b": test.b} {
			store.Add(time.Now(), "east", traffic.Series{Source: party("ratings-a"), Destination: party(to), Service: host, Protocol: mesh.HTTP, Code: 200, Route: "shop/ratings[0]"},
				traffic.Counts{Requests: n, Buckets: [len(traffic.Bounds) + 1]uint64{1: n}})
		}
		s := explainer(t, state).(*meshServer)
		s.config.State, s.config.Telemetry.Traffic, s.config.Telemetry.Past = fakeState{showing(snapshot).snapshot, s.config.State.Folded()}, store, &history.History{}
		asked := 0
		s.config.Inspect = func(_ context.Context, proxy mesh.ProxyID, _ *workloadpb.Question, take func([]byte) error) error {
			if asked++; proxy.Instance != "ratings-a" {
				t.Errorf("%s: %v is asked", test.why, proxy)
			}
			return take(zipped(`{"cluster_statuses":[{"name":"outbound|80|b|ratings.shop.svc.cluster.local","host_statuses":[` +
				`{"address":{"socket_address":{"address":"10.0.0.2","port_value":80}},"health_status":{"failed_outlier_check":true}}]}]}`))
		}
		s.config.Telemetry.Past.Add(history.Moment{At: time.Now().Add(-test.since), Snapshot: snapshot})
		r, err := s.ListShares(t.Context(), &adminpb.ListSharesRequest{Namespace: "shop", Name: "ratings"})
		if err != nil || len(r.GetCalls()) != 1 {
			t.Fatalf("%s: %v, %v, want one caller", test.why, r, err)
		}
		c := r.GetCalls()[0]
		if off := test.a != 750; (asked > 0) != off {
			t.Errorf("%s: the sidecar was asked %d times", test.why, asked)
		}
		for _, share := range c.GetAnswer().GetShares() {
			if why := share.GetEndpoints()[0].GetIdle(); (why != "") != (asked > 0 && share.GetSubset() == "b") {
				t.Errorf("%s: subset %s is left out: %q", test.why, share.GetSubset(), why)
			}
			want := map[string]float64{"a": float64(test.a), "b": float64(test.b)}[share.GetSubset()] / 1000
			if share.GetMeasured() != want {
				t.Errorf("%s: subset %s got %v, want %v", test.why, share.GetSubset(), share.GetMeasured(), want)
			}
		}
		if c.GetNumber() != 1000 || len(c.GetFindings()) != test.findings {
			t.Errorf("%s: %d calls, findings %v, want %d", test.why, c.GetNumber(), c.GetFindings(), test.findings)
		}
		for _, f := range c.GetFindings() {
			if f.GetCode() != mesh.CodeElsewhere || f.GetObject() != "VirtualService shop/ratings" || !strings.Contains(f.GetMessage(), "50%") {
				t.Errorf("%s: %v", test.why, f)
			}
		}
		if all := s.config.misled(); len(all) != test.findings {
			t.Errorf("%s: the configuration has %v, want %d", test.why, all, test.findings)
		}
	}
	s := explainer(t, state).(*meshServer)
	s.config.Telemetry.Traffic = telemetry.New(func() mesh.ClusterName { return "east" })
	if r, err := s.ListShares(t.Context(), &adminpb.ListSharesRequest{Namespace: "shop", Name: "ratings"}); err != nil || len(r.GetCalls()) != 0 {
		t.Errorf("nobody calls it: %v, %v", r, err)
	}
	if _, err := s.ListShares(t.Context(), &adminpb.ListSharesRequest{Namespace: "shop", Name: "nothing"}); status.Code(err) != codes.NotFound {
		t.Errorf("there is no such service: %v", err)
	}
}
