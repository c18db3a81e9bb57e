//go:build integration

package meshtest_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/test/kit/meshtest"
)

const split = `apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: reviews, namespace: shop}
spec:
  hosts: [reviews.shop.svc.clusterset.local]
  http: [{route: [{destination: {host: reviews.shop.svc.clusterset.local}}]}]
`

// TestPast: a control plane is asked how it was before something changed, and answers as it did then; it tells what has changed since; and it
// says so where it does not know.
func TestPast(t *testing.T) {
	t.Parallel()
	m := meshtest.Start(t, meshtest.Clusters("east", "west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	// settled waits until it was so two seconds ago, which no change of now can touch, and gives the time.
	settled := func(what string, so func(at int64) bool) int64 {
		t.Helper()
		for end := time.Now().Add(meshtest.Patience); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
			if at := time.Now().Add(-2 * time.Second).UnixMilli(); so(at) {
				return at
			}
		}
		t.Fatalf("within %v it was not told of the past that %s", meshtest.Patience, what)
		return 0
	}
	services := func(at int64) *adminpb.ListServicesResponse {
		r, err := east.Mesh().ListServices(t.Context(), &adminpb.ListServicesRequest{AtUnixMs: at})
		if err != nil {
			return nil // nothing is known of the time before the start
		}
		return r
	}
	healthy := func(r *adminpb.ListServicesResponse) int {
		for _, s := range r.GetServices() {
			for _, c := range s.GetClusters() {
				if s.GetName() == "reviews" && c.GetName() == "west" {
					return int(c.GetHealthy())
				}
			}
		}
		return -1
	}
	rules := func(at int64) int {
		r, err := east.Mesh().ListRoutes(t.Context(), &adminpb.ListRoutesRequest{AtUnixMs: at})
		if err != nil {
			t.Fatal(err)
		}
		return len(r.GetRoutes())
	}
	state := func(at int64) string {
		r, err := east.Federation().ListClusters(t.Context(), &adminpb.ListClustersRequest{AtUnixMs: at})
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range r.GetClusters() {
			if c.GetName() == "west" {
				return c.GetState()
			}
		}
		return ""
	}

	server := west.Run(meshtest.Instance{Namespace: "shop", Name: "reviews-1", Service: "reviews", Export: true})
	server.Synced()
	east.Apply(split)
	then := settled("reviews answers in west, by a rule", func(at int64) bool { return healthy(services(at)) == 1 && rules(at) == 1 && state(at) == "ready" })
	was := services(then)
	rule := func(at int64) string {
		r, err := east.Config().Get(t.Context(), &adminpb.GetRequest{Kind: "VirtualService", Namespace: "shop", Name: "reviews", AtUnixMs: at})
		if err != nil {
			t.Fatal(err)
		}
		return string(r.GetObjects()[0].GetJson()) + string(r.GetObjects()[0].GetStatus())
	}
	applied := rule(0)

	server.Report(false)
	east.Delete("VirtualService", "shop", "reviews")
	settled("nobody answers, and the rule is gone", func(at int64) bool { return healthy(services(at)) == 0 && rules(at) == 0 })
	west.Stop()
	settled("west is lost", func(at int64) bool { return state(at) != "ready" })

	if now := services(then); !proto.Equal(was, now) || rules(then) != 1 || state(then) != "ready" {
		t.Errorf("the past is another than it was: %v\nit was %v", now, was)
	}
	if got := rule(then); got != applied {
		t.Errorf("a rule that is gone was %s, want %s", got, applied)
	}
	r, err := east.Mesh().Compare(t.Context(), &adminpb.CompareRequest{FromUnixMs: then})
	if err != nil {
		t.Fatal(err)
	}
	told := map[string]string{}
	for _, d := range r.GetDifferences() {
		told[d.GetKind()+" "+d.GetName()+" "+d.GetCluster()] = d.GetBefore() + " > " + d.GetAfter()
	}
	for what, want := range map[string]string{"Endpoints shop/reviews west": "1/1 > 0/1", "VirtualService shop/reviews ": "applied > ", "Cluster west ": "ready > control plane unreachable"} {
		if told[what] != want {
			t.Errorf("%s: %q, want %q; all that is told: %v", what, told[what], want, told)
		}
	}

	east.Restart()
	_, err = east.Mesh().ListServices(t.Context(), &adminpb.ListServicesRequest{AtUnixMs: then})
	if hint.CodeOf(err) != "forgotten" || hint.Of(err) == "" {
		t.Errorf("after a restart the past is forgotten, and that is said: %v (%s)", err, hint.Of(err))
	}
}
