package view

import (
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

func TestServiceThatDeniesIsNotHealthy(t *testing.T) {
	list := &adminpb.ListServicesResponse{Services: []*adminpb.Service{
		{Namespace: "shop", Name: "reviews", Clusters: []*adminpb.ServiceCluster{place("west", 2, 2)}},
	}}
	for _, tt := range []struct {
		requests uint64
		denials  *adminpb.Denials
		want     Health
	}{
		{100, &adminpb.Denials{Denied: 100}, Denying},
		{100, &adminpb.Denials{RateLimited: 6}, Denying},
		{0, &adminpb.Denials{MtlsFailed: 1}, Denying},
		{100, &adminpb.Denials{Denied: 5}, Well},
	} {
		row := stat("west", "fresh", calls(tt.requests, 0))
		row.Denials = tt.denials
		got := ServicesOf(list, &adminpb.StatResponse{Stats: []*adminpb.Stat{row}}).Items[0]
		if got.Health != tt.want || got.Places[0].Health != tt.want || *got.Errors != 0 {
			t.Errorf("%v of %d requests: got %+v, want %s without errors", tt.denials, tt.requests, got, tt.want)
		}
	}
}
