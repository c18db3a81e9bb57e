package draft

import (
	"fmt"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

func TestWeighSetsRulesThatListAllBackends(t *testing.T) {
	old := &adminpb.Object{Kind: "HTTPRoute", Namespace: "shop", Name: "a", Json: []byte(`{"spec": {"parentRefs": [{"group": "", "kind": "Service", "name": "a"}], "rules": [
		{"matches": [{"method": "PUT"}], "backendRefs": [{"name": "a"}]},
		{"matches": [{"path": {"type": "PathPrefix", "value": "/"}}], "backendRefs": [{"name": "a"}, {"kind": "ServiceImport", "name": "a"}, {"name": "b", "namespace": "bank"}]}]}}`)}
	next, err := Weigh(old, map[string]uint32{"a": 90, "serviceimport/a": 10})
	if err != nil {
		t.Fatal(err)
	}
	route, err := RouteOf(&adminpb.Object{Kind: old.Kind, Namespace: old.Namespace, Json: next.Next})
	got := fmt.Sprint(route.Hosts)
	for _, d := range route.Destinations {
		got += fmt.Sprintf(" %d:%s=%d", d.Matches, d.Backend, *d.Weight)
	}
	if want := "[a.shop.svc.cluster.local] 1:a=100 0:a=90 0:serviceimport/a=10 0:b.bank=0"; got != want || err != nil {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
	if _, err := Weigh(old, map[string]uint32{"a": 50, "c": 50}); err == nil {
		t.Error("a backend that the route lacks is accepted")
	}
}
