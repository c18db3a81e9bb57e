//go:build integration

package dashboard

import (
	"io"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/test/kit/meshtest"
)

// questions are what the pages that are about something are asked for; the others are asked by their names.
var questions = map[string]string{
	"service": "service/shop/reviews", "shares": "shares/shop/reviews", "explain": "explain?from=shop/web-1&host=reviews.shop.svc.clusterset.local", "whatif": "whatif?if=cluster:west=gone",
	"graph": "graph?cluster=west", "charts": "charts?cluster=west", "query": "query?expression=istio_requests_total", "search": "search?q=west", "trace": "trace/00000000000000000000000000000001",
	"route": "route/shop/reviews", "draft": "draft/shop/reviews?w=a=100", "changes": "changes",
	serviceChangesPage: serviceChangesPage + "/shop/reviews",
}

// TestHidden: what another cluster neither exports nor grants is on no page, not by a byte. Two real control planes tell each other of calls.
func TestHidden(t *testing.T) {
	m := meshtest.Start(t, meshtest.Clusters("east", "west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	east.Run(meshtest.Instance{Namespace: "shop", Name: "web-1", Service: "web"})
	for _, name := range []string{"reviews", "payroll"} {
		west.Run(meshtest.Instance{Namespace: "shop", Name: name + "-1", Service: name, Export: name == "reviews"})
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := New(Config{Admin: east.Admin(), Bearer: bearer, AllowTap: true, AllowWrites: true})
	go func() { _ = server.Serve(listener) }() // ends with Close
	t.Cleanup(func() { server.Close() })
	// all is what every page says.
	all := func() map[string]string {
		t.Helper()
		out := map[string]string{}
		for _, page := range slices.Sorted(maps.Keys(pages)) {
			path := page
			if question := questions[page]; question != "" {
				path = question
			}
			answer := get(t, listener.Addr().String(), api+path, true)
			text, err := io.ReadAll(answer.Body)
			if err != nil {
				t.Fatal(err)
			}
			out[page] = string(text)
		}
		return out
	}
	// telling has west's servers be called until a page has what is looked for.
	telling := func(what string) map[string]string {
		t.Helper()
		for begun := time.Now(); ; time.Sleep(200 * time.Millisecond) {
			for _, service := range []string{"reviews", "payroll"} {
				s := traffic.Series{
					Reporter: traffic.Destination, Source: traffic.Party{Cluster: "west", Namespace: "shop", Workload: "clerk"}, Destination: traffic.Party{Cluster: "west", Namespace: "shop", Workload: service},
					Service: mesh.ServiceName{Namespace: "shop", Name: service}.ClusterSetHost(), Protocol: mesh.HTTP, Code: 200,
				}
				west.Counts().Add(time.Now(), "west", s, traffic.Counts{Requests: 1, Buckets: [len(traffic.Bounds) + 1]uint64{2: 1}})
			}
			said := all()
			if regexp.MustCompile(what).MatchString(said["map"] + said["graph"] + said["service"]) {
				return said
			}
			if time.Since(begun) > meshtest.Patience {
				t.Fatalf("no page has %s: %v", what, said)
			}
		}
	}
	for page, text := range telling(`"requests":[1-9]`) {
		for _, secret := range []string{"payroll", "clerk"} {
			if strings.Contains(text, secret) {
				t.Errorf("page %s in east tells of west's %s: %s", page, secret, text)
			}
		}
	}
	west.Apply(`
apiVersion: isthmus.dev/v1alpha1
kind: ObserverGrant
metadata: {name: east, namespace: isthmus-system}
spec: {clusters: [east], namespaces: ["*"], include: [services, callers]}
`)
	telling("payroll") // so it would have been seen
}
