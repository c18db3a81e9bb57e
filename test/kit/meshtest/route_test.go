//go:build integration

package meshtest_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/xds"
)

// timeOut tells whether a route has that one.
func timeOut(want time.Duration) func(xds.State) bool {
	return func(s xds.State) bool {
		found := false
		for r := range s.All(xds.RouteType) {
			c, _ := meshtest.Body[routev3.RouteConfiguration](s, xds.RouteType, r.Name)
			for _, host := range c.GetVirtualHosts() {
				routes, err := translate.RoutesFor(host, "GET")
				if err != nil {
					return false
				}
				for _, route := range routes {
					if route.GetRoute().GetTimeout().AsDuration() == want {
						found = true
					}
				}
			}
		}
		return found
	}
}

// TestRoutes: who writes a rule for an exported service sees which clusters follow it, and can go back to what it was.
func TestRoutes(t *testing.T) {
	t.Parallel()
	m := meshtest.Start(t, meshtest.Clusters("east", "west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	west.Run(review("reviews-1"))
	west.Export(reviews)
	caller := east.Proxy("shop", "caller")
	caller.Wait("the import", func(s xds.State) bool { return len(meshtest.Endpoints(s, imported, 8080)) == 1 })
	rule := func(timeout string) string {
		return `
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: reviews, namespace: shop}
spec:
  hosts: [reviews]
  http:
  - timeout: ` + timeout + `
    route: [{destination: {host: reviews}}]
`
	}
	west.Apply(rule("3s"))
	west.Apply(rule("20m"))
	// said is what a cluster shows of the rule: by whom it is in force, and why not, or not wholly.
	said := func(c *meshtest.Cluster) string {
		response, err := c.Mesh().ListRoutes(t.Context(), &adminpb.ListRoutesRequest{Namespace: "shop", Name: "reviews"})
		if err != nil {
			t.Fatal(err)
		}
		var out []string
		for _, r := range response.GetRoutes() {
			for _, a := range r.GetAcceptedBy() {
				verdict := map[bool]string{true: "yes", false: "no"}[a.GetAccepted()]
				out = append(out, strings.TrimSpace(strings.Join([]string{r.GetObject(), r.GetProducer(), a.GetCluster(), verdict, a.GetReason()}, " ")))
			}
		}
		return strings.Join(slices.Compact(out), "\n")
	}
	caller.Wait("the rule", timeOut(15*time.Minute))
	if got, want := said(west), "VirtualService shop/reviews  east yes spec.http[0].timeout: 20m0s is clamped to 15m0s in importing clusters"; got != want {
		t.Errorf("west shows %q, want %q", got, want)
	}
	if got, want := said(east), "VirtualService shop/reviews west east yes spec.http[0].timeout: 20m0s is clamped to 15m0s in importing clusters"; got != want {
		t.Errorf("east shows %q, want %q", got, want)
	}
	east.Apply(rule("1s"))
	caller.Wait("east's own rule", timeOut(time.Second))
	if got, want := said(west), "VirtualService shop/reviews  east no this cluster has its own VirtualService"; got != want {
		t.Errorf("west shows %q, want %q", got, want)
	}
	history, err := west.Config().History(t.Context(), &adminpb.HistoryRequest{Kind: "vs", Namespace: "shop", Name: "reviews"})
	if err != nil || len(history.GetObjects()) != 2 || !strings.Contains(string(history.GetObjects()[1].GetJson()), `"3s"`) {
		t.Errorf("the history is %v (%v), want two versions, the older one of 3s", history.GetObjects(), err)
	}
}
