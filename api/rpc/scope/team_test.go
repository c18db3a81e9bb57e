package scope

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
)

func TestTeamKeepsWhatOnlyLooksLikeAnotherNamespace(t *testing.T) {
	const caller = "spiffe://east/ns/billing/sa/invoices"
	for want, m := range map[string]proto.Message{
		"in eu/a; west (us/b)":     &adminpb.ExplainStep{Step: "locality", Reason: "the client is in eu/a; west (us/b) by vault/r"},
		"not allowed":              &adminpb.ExplainStep{Step: "rule", Decision: "vault/r", Reason: "not allowed (vault/p)"},
		"allows " + caller:         &adminpb.AuthorizeResponse{Workload: "a.shop", Caller: caller, Reason: "policy vault/p allows " + caller},
		"billing/(hidden) in east": &adminpb.Problem{Id: "denials/shop/cart", Clients: []string{"billing/vault in east"}},
	} {
		kept := view{Scope: Of("shop")}.filter(m.ProtoReflect())
		text, err := proto.Marshal(m)
		if !kept || err != nil || !strings.Contains(string(text), want) || strings.Contains(string(text), "vault") {
			t.Errorf("kept %t (%v): %v; want %q and no vault", kept, err, m, want)
		}
	}
}

func TestForecastTotalsCountOnlyTheTeamsTraffic(t *testing.T) {
	const own, other = "cart.shop.svc.cluster.local", "db.vault.svc.cluster.local"
	r := &adminpb.ForecastResponse{
		Edges: []*adminpb.ForecastEdge{
			{Namespace: "billing", Workload: "vault-sync", Host: own, Cluster: "east", Before: 2},
			{Namespace: "shop", Workload: "cart", Host: other, Cluster: "east", Before: 700},
			{Namespace: "vault", Workload: "db", Host: "vault.example.com", Cluster: "west", Before: 70},
		},
		Clusters: []*adminpb.ForecastCluster{{Name: "east", Before: 702}, {Name: "west", Before: 70}},
		Unserved: []string{own, other, "vault.example.com"},
	}
	view{Scope: Of("shop")}.filter(r.ProtoReflect())
	if strings.Contains(r.String(), "vault") || len(r.GetUnserved()) != 1 || len(r.GetClusters()) != 1 || r.GetClusters()[0].GetBefore() != 2 {
		t.Errorf("got %v, want only the 2 requests per second to cart", r)
	}
}
