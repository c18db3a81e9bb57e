package view

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config/draft"
)

func object(version int64, kind, spec string) *adminpb.Object {
	return &adminpb.Object{Kind: kind, Namespace: "shop", Name: "reviews", Version: version, Json: []byte(`{"kind":"` + kind + `","spec":` + spec + `}`)}
}

// TestRoute: the weights that can be shifted are those of each route, with the subsets that get nothing yet.
func TestRoute(t *testing.T) {
	const host = "reviews.shop.svc.clusterset.local"
	spec := func(v1, v2 string) string {
		return `{"hosts":["reviews","` + host + `"],"http":[{"match":[{"uri":{"exact":"/a"}}],"route":[{"destination":{"host":"reviews","subset":"v3"}}]},` +
			`{"route":[{"destination":{"host":"reviews","subset":"v1"},"weight":` + v1 + `},{"destination":{"host":"reviews","subset":"v2"},"weight":` + v2 + `}]}]}`
	}
	policies := []*adminpb.Object{
		object(1, "DestinationRule", `{"host":"reviews","subsets":[{"name":"v1"},{"name":"v2"},{"name":"v3"}]}`),
		object(1, "DestinationRule", `{"host":"ratings","subsets":[{"name":"other"}]}`),
	}
	r, err := RouteOf([]*adminpb.Object{object(8, "VirtualService", spec("50", "50")), object(7, "VirtualService", spec("90", "10"))}, policies)
	if err != nil {
		t.Fatal(err)
	}
	want := []Split{
		{"http[0]", "", "path is /a", []Weight{{"v1", 0}, {"v2", 0}, {"v3", 100}}},
		{"http[1]", "", "", []Weight{{"v1", 50}, {"v2", 50}, {"v3", 0}}},
	}
	if diff := cmp.Diff(want, r.Splits); diff != "" {
		t.Errorf("splits (-want +got):\n%s", diff)
	}
	if len(r.Services) != 1 || r.Services[0] != (Named{"shop", "reviews"}) {
		t.Errorf("services %v, want shop/reviews once", r.Services)
	}
	if len(r.History) != 2 || !strings.Contains(r.History[0].Diff, "-      weight: 90") || r.History[1].Diff != "" {
		t.Errorf("history %+v", r.History)
	}
	if _, err := RouteOf(nil, nil); err == nil {
		t.Error("a route without any version is shown")
	}
}

// TestDraft: what would be refused is said before anybody applies it.
func TestDraft(t *testing.T) {
	d := DraftOf(draft.Draft{Old: object(7, "VirtualService", "{}")}, "-a\n+b\n", &adminpb.ApplyResponse{Findings: []*adminpb.Finding{{Code: "ISM0001", Level: "error"}}},
		draft.Preview{From: "caller.shop", Shifts: []draft.Shift{{Cluster: "west", Now: 0.9, Then: 0.5}}}, &adminpb.ForecastResponse{Unserved: []string{"ledger"}})
	if !d.Refused || d.Version != 7 || len(d.Shifts) != 1 || d.Shifts[0].Then != 0.5 || len(d.Unserved) != 1 {
		t.Errorf("got %+v", d)
	}
}

// TestShares: what was not measured is null, and reasons come along.
func TestShares(t *testing.T) {
	s := SharesOf(&adminpb.ListSharesResponse{Calls: []*adminpb.Shares{{Namespace: "shop", Workload: "web", Number: 12, Answer: &adminpb.ExplainResponse{From: "web-1.shop", Shares: []*adminpb.ExplainShare{
		{Cluster: "west", Predicted: 1, Endpoints: []*adminpb.ExplainEndpoint{{Name: "slot 0", Idle: "priority 1"}}}}}}}}).Items
	if len(s) != 1 || s[0].Source != "shop/web" || s[0].Shares[0].Measured != nil || s[0].Shares[0].Endpoints[0].Idle != "priority 1" || s[0].Findings == nil {
		t.Errorf("got %+v", s)
	}
}
