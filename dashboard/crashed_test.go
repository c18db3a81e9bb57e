//go:build integration

package dashboard

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/dashboard/view"
)

func TestServiceWithoutInstancesIsDownOnlyAfterACrash(t *testing.T) {
	for reasons, want := range map[string]view.Health{
		"Applied":                  view.Idle,
		"HasEndpoints NoEndpoints": view.Idle,
		"HasEndpoints NoEndpoints Crashed Applied": view.Down,
		"Crashed HasEndpoints NoEndpoints":         view.Idle,
		"Crashed Deleted Applied":                  view.Idle,
	} {
		events := []*adminpb.Event{{Object: "Service shop/other", Reason: "Crashed"}}
		for reason := range strings.FieldsSeq(reasons) {
			events = append(events, &adminpb.Event{Object: "Service shop/web", Reason: reason})
		}
		service := &adminpb.Service{Namespace: "shop", Name: "web", Clusters: []*adminpb.ServiceCluster{{Name: "east"}}}
		all := view.ServicesOf(&adminpb.ListServicesResponse{Services: []*adminpb.Service{service}}, nil)
		markCrashed(all, events)
		if got := all.Items[0]; got.Health != want || got.Places[0].Health != want {
			t.Errorf("after %s: got %+v, want %s", reasons, got, want)
		}
	}
}
