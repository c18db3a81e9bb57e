package scope

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

func TestOwnerSeesOnlyItsOwnPredictedDenials(t *testing.T) {
	const caller = "east.fed.test/ns/billing/sa/batch"
	access := &adminpb.AccessForecast{
		Denials: []*adminpb.ForecastDenial{
			{Namespace: "shop", Client: caller, Destination: "shop/cart", Reason: "policy vault/p:spec.rules[0] denies it"},
			{Namespace: "vault", Client: "east.fed.test/ns/shop/sa/cart", Destination: "vault/db"},
		},
		Periods: []*adminpb.ForecastPeriod{
			{Cluster: "east"}, {Cluster: "west", Namespaces: []string{"shop", "vault"}}, {Cluster: "vault-only", Namespaces: []string{"vault"}},
		},
		Notes: []*adminpb.ForecastNote{{Namespace: "shop", Text: "cart"}, {Namespace: "vault", Text: "db"}},
	}
	kept := view{Scope: Of("shop")}.filter(access.ProtoReflect())
	if text := access.String(); !kept || strings.Contains(text, "vault") || !strings.Contains(text, caller) ||
		len(access.GetPeriods()) != 2 || len(access.GetNotes()) != 1 {
		t.Errorf("kept %t: %s", kept, text)
	}
}
