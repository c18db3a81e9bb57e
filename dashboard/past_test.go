//go:build integration

package dashboard

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/test/kit/meshtest"
)

// TestAt: a page is about the time that its address says, whatever else that says.
func TestAt(t *testing.T) {
	noon := time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)
	for _, test := range []struct {
		text string
		want ask
		then time.Time // that the control plane is asked about
	}{
		{"services", ask{page: "services"}, time.Time{}},
		{"services?at=2026-05-04T12:00:00Z", ask{page: "services", at: noon.Unix()}, noon},
		{"explain?host=reviews&at=2026-05-04T14:00:00%2B02:00", ask{page: "explain", query: "host=reviews", at: noon.Unix()}, noon},
		{"changes?at=2026-05-04T12:00:00Z&from=5m", ask{page: "changes", query: "from=5m", at: noon.Unix()}, noon},
	} {
		got, err := find(test.text)
		if err != nil || got != test.want || !got.then().Equal(test.then) {
			t.Errorf("%s: %+v about %v, %v, want %+v about %v", test.text, got, got.then(), err, test.want, test.then)
		}
	}
	for _, text := range []string{"services?at=10m", "services?at=0001-01-01T00:00:00Z", "services?at=2026-05-04", "services?at=<b>"} {
		if got, err := find(text); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%s is taken for %+v, %v", text, got, err)
		}
	}
}

// histories has a request for each page, and whether the page can show an earlier time.
var histories = map[string]bool{
	"services": true, "problems": true, "ingress": true, "service/shop/reviews": true, "map": true,
	"matrix": true, "graph": true, "findings": true, "proxies": true, "trust": true, "losses": true, "events": true, "traces": true,
	"trace/" + strings.Repeat("7", 32): true, "changes": true, "servicechanges/shop/reviews": true, "routes": true, "members": true,
	"explain?from=reviews-1.shop&host=reviews.shop.svc.cluster.local": true, "charts?all=1": true, "target": true,
	"query?expression=time()": true, "metrics": true, "search?q=later": true,

	"status": false, "federation": false, "whatif?if=cluster:west=gone": false, "route/shop/reviews": false,
	"draft/shop/reviews?w=a=50,b=50": false, "access/shop/reviews": false, "workloads": false, "workload/shop/reviews-1": false,
	"shares/shop/reviews": false, "gateways": false, "object/shop/VirtualService:reviews": false,
}

const splitRoute = `
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: reviews, namespace: shop}
spec:
  hosts: [reviews]
  http: [{route: [{destination: {host: reviews, subset: a}, weight: %d}, {destination: {host: reviews, subset: b}, weight: %d}]}]
`

const laterPolicy = `
apiVersion: isthmus.dev/v1alpha1
kind: ObserverGrant
metadata: {name: east, namespace: isthmus-system}
spec: {clusters: [east], namespaces: [shop]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: later, namespace: shop}
spec: {}
`

// TestEveryPageShowsTheSelectedTimeOrHasNoHistory reads each page at one time, before and after the mesh changes.
func TestEveryPageShowsTheSelectedTimeOrHasNoHistory(t *testing.T) {
	m := meshtest.Start(t, meshtest.Clusters("east", "west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	read := func(path string, at time.Time) string {
		a := must(findFor(scope.All(), path))
		if !at.IsZero() {
			a.at = at.Unix()
		}
		text, err := newFeeds(func(at time.Time) clients { return clientsOf(east.Admin(), at) }).read(t.Context(), a)
		if err != nil {
			return hint.CodeOf(err) + ": " + err.Error()
		}
		return string(text)
	}
	await := func(path string, at time.Time, want string) {
		t.Helper()
		for begun := time.Now(); !strings.Contains(read(path, at), want); time.Sleep(100 * time.Millisecond) {
			if time.Since(begun) > meshtest.Patience {
				t.Fatalf("%s lacks %s: %s", path, want, read(path, at))
			}
		}
	}
	east.Run(meshtest.Instance{Namespace: "shop", Name: "reviews-1", Service: "reviews", Export: true}).Synced()
	east.Apply(fmt.Sprintf(splitRoute, 90, 10))
	east.Apply(fmt.Sprintf(splitRoute, 100, 0))
	west.Apply(strings.Split(laterPolicy, "---")[0])
	await("events", time.Time{}, `"reason":"Started"`)
	then := time.Now().Add(2 * time.Second).Truncate(time.Second)
	time.Sleep(time.Until(then.Add(100 * time.Millisecond))) // the history has whole seconds

	before, listed := map[string]string{}, map[string]bool{}
	for path, dated := range histories {
		before[path], listed[must(find(path)).page] = read(path, then), true
		if strings.HasPrefix(before[path], "no_past") == dated {
			t.Errorf("%s: listed with history %t, got %.200s", path, dated, before[path])
		}
	}
	for page := range pages {
		if !listed[page] {
			t.Errorf("add the page %s to histories", page)
		}
	}

	east.Apply(fmt.Sprintf(splitRoute, 50, 50))
	east.Apply(laterPolicy)
	west.Apply(laterPolicy)
	east.Run(meshtest.Instance{Namespace: "shop", Name: "later-1", Service: "later", Export: true}).Synced()
	west.Register(meshtest.Instance{Namespace: "shop", Name: "reviews-2", Service: "reviews", Export: true})
	await("events", time.Time{}, `"object":"AuthorizationPolicy shop/later","message":"created and applied","cluster":"west"`)
	since := "changes?from=" + then.UTC().Format(time.RFC3339)
	await(since, time.Time{}, `{"kind":"AuthorizationPolicy","name":"shop/later","cluster":"west","before":null,"after":"applied"}`)
	await(since, time.Time{}, `"before":"http[0].route weights: 100/0","after":"http[0].route weights: 50/50"`)
	unchanged := func() {
		for path, was := range before {
			if is := read(path, then); is != was {
				t.Errorf("%s at the same time changed from\n%s\nto\n%s", path, was, is)
			}
		}
	}
	delete(before, "metrics") // only names, as suggestions
	unchanged()

	west.Stop()
	await(since, time.Time{}, `"missing":["west"]`)
	await("events", time.Time{}, `"reason":"Lost"`)
	delete(before, "changes") // these two ask west
	delete(before, "servicechanges/shop/reviews")
	unchanged()
}

// TestOnlyPagesAcceptATime fails for a new endpoint that claims to apply "at", until it has a test like the one for pages.
func TestOnlyPagesAcceptATime(t *testing.T) {
	s, _ := serve(t, &plane{name: "reviews"})
	for _, e := range s.endpoints() {
		if e.pattern == "GET "+api+"{page...}" {
			continue
		}
		method, path, _ := strings.Cut(e.pattern, " ")
		r, w := httptest.NewRequestWithContext(t.Context(), method, path+"?at=2026-05-04T12:00:00Z", nil), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+bearer)
		s.admitted(e).ServeHTTP(w, r)
		var got struct{ Error struct{ Code string } }
		if text := must(io.ReadAll(w.Body)); json.Unmarshal(text, &got) != nil || got.Error.Code != "no_past" {
			t.Errorf("%s: got %d %s, want no_past", e.pattern, w.Code, text)
		}
	}
}
