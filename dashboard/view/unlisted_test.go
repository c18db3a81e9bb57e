package view

import (
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

func TestServiceThatOnlyTrafficShowsHasAPage(t *testing.T) {
	failing := &adminpb.Calls{Number: 9, Errors: 9}
	all := ServicesOf(&adminpb.ListServicesResponse{}, &adminpb.StatResponse{Stats: []*adminpb.Stat{
		{Namespace: "shop", Name: "pay", Cluster: "west", State: "fresh", Calls: failing},
		{Namespace: "shop", Name: "typo", State: "fresh", Calls: failing},
		{Namespace: "shop", Name: "deleted", Cluster: "west", State: "fresh", Calls: &adminpb.Calls{}},
		{Name: "api.example.com", State: "fresh", Calls: failing},
	}})
	if len(all.Items) != 2 {
		t.Errorf("got %+v, want pay and typo", all.Items)
	}
	for _, name := range []string{"pay", "typo"} {
		if page := DetailOf(all, "shop", name, nil, nil); page == nil || page.Health != Failing && page.Health != Down {
			t.Errorf("%s has the page %+v", name, page)
		}
	}
}
