package observe

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"isthmus.dev/isthmus/api/tappb"
)

func TestTapRequest(t *testing.T) {
	named := func(name, namespace string) *tappb.Subject { return &tappb.Subject{Name: name, Namespace: namespace} }
	for _, test := range []struct {
		why       string
		flags     tapFlags
		namespace string
		args      []string
		want      *tappb.Filter // nil: refused
	}{
		{"everything", tapFlags{most: 1}, "", nil, &tappb.Filter{}},
		{"a namespace", tapFlags{most: 1}, "shop", nil, &tappb.Filter{Either: named("", "shop")}},
		{"a name in it", tapFlags{most: 1}, "shop", []string{"reviews"}, &tappb.Filter{Either: named("reviews", "shop")}},
		{"NAME.NAMESPACE", tapFlags{most: 1, from: "web.shop", to: "api.example.com"}, "", nil, &tappb.Filter{From: named("web", "shop"), To: named("api.example.com", "")}},
		{"other spellings", tapFlags{most: 1, from: "deploy/web.shop@west"}, "", []string{"shop/reviews"},
			&tappb.Filter{Either: named("reviews", "shop"), From: &tappb.Subject{Name: "web", Namespace: "shop", Cluster: "west"}}},
		{"no name", tapFlags{most: 1, from: "web@"}, "", nil, nil},
		{"errors", tapFlags{most: 1, status: "5xx"}, "", nil, &tappb.Filter{LeastStatus: 500, MostStatus: 599}},
		{"from a status on", tapFlags{most: 1, status: ">=400"}, "", nil, &tappb.Filter{LeastStatus: 400}},
		{"one status", tapFlags{most: 1, status: "404"}, "", nil, &tappb.Filter{LeastStatus: 404, MostStatus: 404}},
		{"a duration", tapFlags{most: 1, least: "1.5ms"}, "", nil, &tappb.Filter{LeastMicroseconds: 1500}},
		{"no duration", tapFlags{most: 1, least: "500"}, "", nil, nil},
		{"no status", tapFlags{most: 1, status: "bad"}, "", nil, nil},
		{"no class of them", tapFlags{most: 1, status: "9xx"}, "", nil, nil},
		{"no rate", tapFlags{}, "", nil, nil},
		{"too much", tapFlags{most: 1001}, "", nil, nil},
	} {
		got, err := test.flags.request(test.namespace, test.args)
		if (err == nil) != (test.want != nil) {
			t.Errorf("%s: %v", test.why, err)
		} else if d := cmp.Diff(test.want, got.GetFilter(), protocmp.Transform()); err == nil && d != "" {
			t.Errorf("%s (-want +got)\n%s", test.why, d)
		}
	}
}
