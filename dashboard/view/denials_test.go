package view

import (
	"testing"

	"isthmus.dev/isthmus/api/admin"
)

func TestServiceThatDeniesIsNotHealthy(t *testing.T) {
	list := &admin.ListServicesResponse{Services: []*admin.Service{
		{Namespace: "shop", Name: "reviews", Clusters: []*admin.ServiceCluster{place("west", 2, 2)}},
	}}
	for _, tt := range []struct {
		requests uint64
		denials  *admin.Denials
		want     Health
	}{
		{100, &admin.Denials{Denied: 100}, Denying},
		{100, &admin.Denials{RateLimited: 6}, Denying},
		{0, &admin.Denials{MtlsFailed: 1}, Denying},
		{100, &admin.Denials{Denied: 5}, Well},
	} {
		row := stat("west", "fresh", calls(tt.requests, 0))
		row.Denials = tt.denials
		got := ServicesOf(list, &admin.StatResponse{Stats: []*admin.Stat{row}}).Items[0]
		if got.Health != tt.want || got.Places[0].Health != tt.want || *got.Errors != 0 {
			t.Errorf("%v of %d requests: got %+v, want %s without errors", tt.denials, tt.requests, got, tt.want)
		}
	}
}
