package view

import (
	"fmt"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

func TestFind(t *testing.T) {
	services, events := &adminpb.ListServicesResponse{}, []*adminpb.Event{}
	for i := range 10_000 {
		services.Services = append(services.Services, &adminpb.Service{Namespace: "shop", Name: fmt.Sprintf("reviews-%d", i), Host: fmt.Sprintf("reviews-%d.shop.svc.clusterset.local", i)})
	}
	services.Services = append(services.Services, &adminpb.Service{Namespace: "shop", Name: "reviews", Clusters: []*adminpb.ServiceCluster{{Name: "west"}}}, &adminpb.Service{Host: "api.example.com"})
	for range 1000 {
		events = append(events, &adminpb.Event{Reason: "EndpointDown", Object: "Service shop/reviews"})
	}
	x := IndexOf(services, &adminpb.ListClustersResponse{Clusters: []*adminpb.Cluster{{Name: "west", Region: "eu"}}}, &adminpb.ProxyStatusResponse{Proxies: []*adminpb.Proxy{{Instance: "shop/reviews-1"}}}, nil, nil, events)
	for _, test := range []struct {
		words, first string
		kinds        map[string]int
		why          string
	}{
		{"Reviews", "shop/reviews", map[string]int{"service": 10, "event": 10, "proxy": 1}, "whose name it is comes first, and no kind hides the others"},
		{"reviews west", "shop/reviews", map[string]int{"service": 1}, "all words count"},
		{"west", "west", map[string]int{"service": 1, "cluster": 1}, "a cluster before what is in it"},
		{"example.com", "api.example.com", map[string]int{"service": 1}, "hosts outside of the mesh have no page of their own"},
		{"nothing", "", nil, ""},
		{" ", "", nil, "no word is no question"},
	} {
		got, kinds := x.Find(test.words), map[string]int{}
		for _, h := range got.Items {
			kinds[h.Kind]++
		}
		if fmt.Sprint(kinds) != fmt.Sprint(test.kinds) && len(kinds)+len(test.kinds) > 0 || test.first != "" && got.Items[0].Name != test.first {
			t.Errorf("%q: got %v, first %+v, want %v: %s", test.words, kinds, got.Items[:min(1, len(got.Items))], test.kinds, test.why)
		}
	}
}
