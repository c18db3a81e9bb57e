package scope

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/tappb"
)

func TestPromQLLimitsEverySelector(t *testing.T) {
	for expression, selectors := range map[string]int{
		`up`:                   1,
		`{__name__=~".+"} # x`: 1,
		`a{destination_service_namespace="vault"} or b`:                   2,
		`max_over_time(rate(a[1m] offset 5m)[10m:1m]) / scalar(count(b))`: 2,
		`topk(scalar(a), label_replace(-b @ 5, "x", "}", "y", ".*"))`:     2,
		`absent(a) unless on() vector(1)`:                                 1,
	} {
		got, err := Of("shop", "web").PromQL(expression)
		for _, matcher := range []string{`destination_service_namespace=~"shop|web"`, `source_workload_namespace=~"shop|web|unknown"`} {
			if err != nil || strings.Count(got, matcher) != selectors {
				t.Errorf("%s became %s (%v), want %d times %s", expression, got, err, selectors, matcher)
			}
		}
	}
	if got, err := Of(".*", "a|b").PromQL("up"); err == nil {
		t.Errorf("a scope of invalid names allows %s", got)
	}
}

func TestPromQLCountsOtherClientsOnlyInSums(t *testing.T) {
	for expression, all := range map[string]bool{
		`sum by (le, destination_cluster) (rate(a{reporter="destination"}[1m]))`: true,
		`sum(increase(a[1m]))`:                       true,
		`sum by (source_workload) (rate(a[1m]))`:     false,
		`sum by (pod) (rate(a[1m]))`:                 false,
		`sum without (le) (rate(a[1m]))`:             false,
		`sum(rate(a{source_workload="db"}[1m]))`:     false,
		`topk(1, rate(a[1m]))`:                       false,
		`sum(rate(a[1m]) and on (pod) vector(1))`:    false,
		`sum(label_join(a, "le", "", "source_app"))`: false,
	} {
		got, err := Of("shop").PromQL(expression)
		if err != nil || strings.Contains(got, "source_workload_namespace") == all || !strings.Contains(got, "destination_service_namespace") {
			t.Errorf("%s became %s (%v); counts all clients: want %t", expression, got, err, all)
		}
	}
}

func TestRedactKeepsOwnNamespaces(t *testing.T) {
	const own = "VirtualService shop/a routes a.shop.svc.cluster.local for spiffe://east/ns/shop/sa/a over HTTP/2 at /api/v1"
	if got := Of("shop").Redact(own); got != own {
		t.Errorf("got %q, want it unchanged", got)
	}
	if got := Of("web").Redact(own + " shop/b,shop/c"); strings.Contains(got, "shop") {
		t.Errorf("%q names another namespace", got)
	}
}

func TestSpansAndTapsHideTheOtherEnd(t *testing.T) {
	own, other := &tappb.Party{Namespace: "shop", Workload: "cart"}, &tappb.Party{Namespace: "vault", Workload: "vault-db"}
	for _, m := range []proto.Message{
		&adminpb.GetTraceResponse{Spans: []*adminpb.Span{
			{Namespace: "vault", Workload: "vault-db"},
			{Namespace: "shop", Workload: "cart", Kind: "client", Name: "GET vault-db", Attributes: map[string]string{
				"isthmus.service": "db.vault.svc.cluster.local", "url.path": "/vault", "isthmus.destination.workload": "vault-db",
			}},
			{Namespace: "shop", Workload: "cart", Kind: "server", Attributes: map[string]string{
				"isthmus.source.workload": "vault-db", "isthmus.source.principal": "east/ns/caller/sa/db", "isthmus.route": "vault/r[0]",
			}},
		}},
		&adminpb.TapResponse{Told: &tappb.Told{Calls: []*tappb.Call{
			{Source: proto.CloneOf(other), Destination: own, Service: "cart.shop.svc.cluster.local"},
			{Source: own, Destination: proto.CloneOf(other), Service: "db.vault.svc.cluster.local"},
			{Source: own, Service: "db.vault.svc.cluster.local"},
			{Source: proto.CloneOf(other), Service: "vault.example.com"},
		}}},
	} {
		kept := view{Scope: Of("shop")}.filter(m.ProtoReflect())
		text, err := proto.Marshal(m)
		if !kept || err != nil || strings.Contains(string(text), "vault") || !strings.Contains(string(text), "cart") {
			t.Errorf("kept %t (%v): %v", kept, err, m)
		}
	}
}
