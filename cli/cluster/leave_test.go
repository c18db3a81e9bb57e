package cluster

import (
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

func TestFarewell(t *testing.T) {
	at := func(clusters ...string) (out []*adminpb.ServiceCluster) {
		for _, c := range clusters {
			out = append(out, &adminpb.ServiceCluster{Name: c})
		}
		return out
	}
	var many []*adminpb.Service
	for i := range mostNamed + 3 {
		many = append(many, &adminpb.Service{Name: fmt.Sprintf("s%d", i), Namespace: "shop", Exported: true, Clusters: at("north")})
	}
	const exports, imports = "other clusters can no longer call its exported services: ", "these services in other clusters: "
	for _, c := range []struct {
		reason     string
		until      int64
		services   []*adminpb.Service
		has, hasNo []string
	}{
		{"the name's time is the control plane's", 1707776000, nil, []string{"join as north until 2024-02-12T22:13:20Z;"}, []string{exports, imports}},
		{"one that says no time", 0, nil, []string{"join as north until its certificates expire;"}, []string{"1970"}},
		{"what is here alone stops for the others", 1, []*adminpb.Service{{Name: "a", Namespace: "shop", Exported: true, Clusters: at("north")}},
			[]string{exports + "a.shop"}, []string{imports}},
		{"what is kept here goes on", 1, []*adminpb.Service{{Name: "a", Namespace: "shop", Host: "a.shop.svc.cluster.local", Clusters: at("north")}},
			nil, []string{exports, imports}},
		{"what is elsewhere stops here", 1, []*adminpb.Service{{Name: "a", Namespace: "shop", Host: "a.shop.svc.clusterset.local", Clusters: at("west")}},
			[]string{imports + "a.shop.svc.clusterset.local"}, []string{exports}},
		{"what is at both stops on both sides", 1, []*adminpb.Service{{Name: "a", Namespace: "shop", Host: "h", Exported: true, Clusters: at("north", "west")}},
			[]string{exports + "a.shop", imports + "h"}, nil},
		{"a long list ends", 1, many, []string{"s9.shop and 3 more"}, []string{"s10.shop"}},
	} {
		got := strings.Join(farewell(&adminpb.StatusResponse{Cluster: "north", Federation: "f.test", LeaveBurnsUntilUnix: c.until}, c.services), "\n")
		for _, want := range c.has {
			if !strings.Contains(got, want) {
				t.Errorf("%s: %q is not in\n%s", c.reason, want, got)
			}
		}
		for _, unwanted := range c.hasNo {
			if strings.Contains(got, unwanted) {
				t.Errorf("%s: %q is in\n%s", c.reason, unwanted, got)
			}
		}
	}
}
