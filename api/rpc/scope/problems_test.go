package scope

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

func TestProblemsNameOnlyTheViewersNamespaces(t *testing.T) {
	hidden, own := "9bank/secret in east", "shop/web in east"
	list := &adminpb.ProblemList{Items: []*adminpb.Problem{
		{Id: "check/secrets", Summary: "secret has expired"},
		{Id: "gateway/9bank/secret", Summary: "gateway 9bank/secret"},
		{Id: "calls/9bank/secret", Services: []string{"9bank/secret"}, Clients: []string{own}},
		{Id: "calls/secret.example.com", Services: []string{"secret.example.com"}, Clients: []string{hidden}},
		{Id: "calls/9bank/secret", Summary: "secret", Cause: "secret", Next: "secret", Services: []string{"9bank/secret", "shop/cart"}},
		{Id: "calls/shop/web", Cause: "at bank/secret", Services: []string{"shop/web", "9bank/secret"}, Clients: []string{hidden, own}},
		{Id: "calls/api.example.com", Summary: "777", Errors: 777, Services: []string{"api.example.com"}, Clients: []string{hidden, own}},
		{Id: "cluster/west", Errors: 777, Services: []string{"9bank/secret", "shop/pay"}, Failovers: []*adminpb.Failover{
			{Namespace: "9bank", Name: "secret", Errors: 777}, {Namespace: "shop", Name: "pay", Clusters: []string{"east"}},
		}},
		{
			Id: "calls/api.example.com#2", Cause: "blocked: secret.test", Errors: 777,
			Services: []string{"api.example.com"}, Clients: []string{own},
		},
	}}
	view{Scope: Of("shop")}.filter(list.ProtoReflect())
	var ids []string
	for _, p := range list.GetItems() {
		ids = append(ids, p.GetId())
	}
	const want = "calls/shop/cart calls/shop/web calls/api.example.com cluster/west calls/api.example.com#2"
	if got := strings.Join(ids, " "); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if text := list.String(); strings.Contains(text, "secret") || strings.Contains(text, "777") || !strings.Contains(text, "shop/pay") {
		t.Errorf("the viewer sees %s", text)
	}
}
