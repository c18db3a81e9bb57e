//go:build integration

package dashboard

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/scope"
)

// responding is a control plane whose unary responses are empty, unless a function fills them.
type responding struct {
	*everything
	fill func(response any)
}

func (r responding) Invoke(_ context.Context, _ string, _, response any, _ ...grpc.CallOption) error {
	r.fill(response)
	return nil
}

// FuzzPageArguments reads pages without the recovery of feeds.read, from a full and from an empty control plane.
func FuzzPageArguments(f *testing.F) {
	for _, page := range slices.Sorted(maps.Keys(pages)) {
		for _, path := range pathsOf(page, "shop") {
			f.Add(path)
		}
		for _, value := range []string{"", "-1", "/", "httproute:", "%ff", "2562047h", strings.Repeat("9", longestQuery/20)} {
			query := "?w=v1=100"
			for name := range strings.FieldsSeq("cluster expression from hops host if method name namespace path port q region service since") {
				query += "&" + name + "=" + value
			}
			f.Add(page + query)
			f.Add(page + "/shop/" + value + query)
		}
	}
	f.Fuzz(func(t *testing.T, path string) {
		for _, viewer := range []scope.Scope{scope.All(), scope.Of("shop")} {
			for _, plane := range []grpc.ClientConnInterface{&everything{}, responding{fill: func(any) {}}} {
				if a, err := findFor(viewer, path); err == nil {
					_, _ = pages[a.page](t.Context(), clientsOf(plane, a.then()).within(a.scope), a)
				}
			}
		}
	})
}

func TestPanicFailsOnlyItsPage(t *testing.T) {
	f := newFeeds(func(at time.Time) clients { return clientsOf(responding{fill: func(any) { panic("a bug") }}, at) })
	for _, e := range f.follow(t.Context(), []ask{{scope: scope.All(), page: "trust"}}, nil) {
		if e.err == nil {
			t.Errorf("the page shows %s", e.text)
		}
		break
	}
}

func TestRouteDiffsShowNoCredentials(t *testing.T) {
	var versions []*adminpb.Object
	for i := range 2 {
		header := fmt.Sprintf(`"headers":{"request":{"set":{"authorization":"hunter%d"}}},"weight":90`, i)
		text := strings.Replace(reviewsRoute, `"weight":90`, header, 1)
		versions = append(versions, &adminpb.Object{Kind: "VirtualService", Namespace: "shop", Name: "reviews", Json: []byte(text)})
	}
	plane := responding{fill: func(response any) {
		switch r := response.(type) {
		case *adminpb.HistoryResponse:
			r.Objects = versions
		case *adminpb.GetResponse:
			r.Objects = versions
		}
	}}
	for _, path := range []string{"route/shop/reviews", "draft/shop/reviews?w=v1=50,v2=50&from=web"} {
		a := must(find(path))
		text := string(must(json.Marshal(must(pages[a.page](t.Context(), clientsOf(plane, time.Time{}), a)))))
		if strings.Contains(text, "hunter") || !strings.Contains(text, "redacted") {
			t.Errorf("%s: %s", path, text)
		}
	}
}
