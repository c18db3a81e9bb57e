package draft

import (
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
)

// weightsIn lists the weights of each route of a draft.
func weightsIn(t *testing.T, d Draft) string {
	t.Helper()
	hosts, routes, err := RoutesOf(&adminpb.Object{Kind: d.Old.GetKind(), Namespace: d.Old.GetNamespace(), Json: d.Next})
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(hosts)
	for _, r := range routes {
		for _, d := range r.Destinations {
			got += fmt.Sprintf(" %d:%s=%d", r.Matches, d.Key, d.Weight)
		}
	}
	return got
}

func TestWeighSetsTheRuleThatListsAllBackends(t *testing.T) {
	old := &adminpb.Object{Kind: "HTTPRoute", Namespace: "shop", Name: "a", Json: []byte(`{"spec": {"parentRefs": [{"group": "", "kind": "Service", "name": "a"}], "rules": [
		{"matches": [{"method": "PUT"}], "backendRefs": [{"name": "a"}]},
		{"matches": [{"path": {"type": "PathPrefix", "value": "/"}}], "backendRefs": [{"name": "a"}, {"kind": "ServiceImport", "name": "a"}, {"name": "b", "namespace": "bank"}]}]}}`)}
	next, err := Weigh(old, "", map[string]uint32{"a": 90, "serviceimport/a": 10})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := weightsIn(t, next), "[a.shop.svc.cluster.local] 1:a=100 0:a=90 0:serviceimport/a=10 0:b.bank=0"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if _, err := Weigh(old, "", map[string]uint32{"a": 50, "c": 50}); err == nil {
		t.Error("a backend that the route lacks is accepted")
	}
}

func TestWeightsBelongToOneRoute(t *testing.T) {
	for _, c := range []struct{ kind, list, spec string }{
		{"VirtualService", "http", `{"http": [{"name": "pay", "match": [{"uri": {"exact": "/pay"}}], "route": [
			{"destination": {"host": "a"}, "weight": 100}, {"destination": {"host": "b"}, "weight": 0}]},
			{"route": [{"destination": {"host": "a"}, "weight": 9}, {"destination": {"host": "b"}, "weight": 1}]}]}`},
		{"HTTPRoute", "rules", `{"rules": [{"name": "pay", "matches": [{"path": {"type": "Exact", "value": "/pay"}}], "backendRefs": [
			{"name": "a", "weight": 100}, {"name": "b", "weight": 0}]}, {"backendRefs": [{"name": "a", "weight": 9}, {"name": "b"}]}]}`},
	} {
		listed := "--route pay for path is /pay (a=100,b=0); --route '" + c.list + "[1]' for all requests (a=9,b=1)"
		for which, want := range map[string]string{
			"": listed, "other": listed, "pay": "1:a=60 1:b=40 0:a=9 0:b=1",
			c.list + "[1]": "1:a=100 1:b=0 0:a=60 0:b=40", "1": "1:a=100 1:b=0 0:a=60 0:b=40",
		} {
			old := &adminpb.Object{Kind: c.kind, Json: []byte(`{"spec":` + c.spec + `}`)}
			d, err := Weigh(old, which, map[string]uint32{"a": 60, "b": 40})
			got := hint.Of(err)
			if err == nil {
				got = weightsIn(t, d)
			}
			if !strings.HasSuffix(got, want) {
				t.Errorf("%s, route %q: got %q, want %q", c.kind, which, got, want)
			}
		}
	}
}

func TestMatchesInWords(t *testing.T) {
	for matches, want := range map[string]string{
		`{"uri": {"prefix": "/"}}, {"port": 80}`: "",
		`{"name": "a"}`:                          "",
		`{"uri": {"regex": "/a.*"}, "port": 8080}, {"gateways": ["g"]}`: "port is 8080 and path matches /a.*, or gateway is one of [g]",
		`{"headers": {"a": {}, "cookie": {"exact": "hunter2"}}}`:        "header a is present and header cookie (redacted)",
		`{"withoutHeaders": {"a": {"prefix": "b"}}}`:                    "no header a starts with b",
		`{"sourceLabels": {"app": "web"}}`:                              "client label app is web",
		`{"path": {"value": "/a"}, "method": "PUT"}`:                    "method is PUT and path is under /a",
		`{"queryParams": [{"name": "a", "value": "b"}]}`:                "query parameter a is b",
		`{"method": {"service": "a.B"}}`:                                "method is a.B/*",
	} {
		_, routes, err := RoutesOf(&adminpb.Object{Json: []byte(`{"spec": {"http": [{"match": [` + matches + `]}]}}`)})
		if err != nil || routes[0].Match != want {
			t.Errorf("%s: got %+v (%v), want %q", matches, routes, err, want)
		}
	}
}
