package view

import (
	"slices"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

// TestLosses: what could be lost is found in the members and in where services are.
func TestLosses(t *testing.T) {
	in := func(cluster string, localities map[string]uint32) *adminpb.ServiceCluster {
		return &adminpb.ServiceCluster{Name: cluster, Localities: localities}
	}
	l := LossesOf(&adminpb.ListClustersResponse{Clusters: []*adminpb.Cluster{{Name: "north"}, {Name: "east", Self: true}}}, &adminpb.ListServicesResponse{Services: []*adminpb.Service{
		{Clusters: []*adminpb.ServiceCluster{in("east", map[string]uint32{"eu/eu-b": 1, "eu/eu-a": 2}), in("north", map[string]uint32{"eu/eu-c": 1, "us": 1})}},
	}})
	var got []string
	for _, one := range slices.Concat(l.Clusters, l.Zones, l.Gateways, l.Links, l.Evictions) {
		got = append(got, one.Change)
	}
	want := []string{"cluster:north=gone", "zone:east/eu-a=gone", "zone:east/eu-b=gone", "zone:north/eu-c=gone", "gateway:north=gone", "link:east-north=cut", "evict:north"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}
