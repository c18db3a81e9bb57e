package admin

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

func TestServices(t *testing.T) {
	now := time.UnixMilli(100_000)
	ratings, payroll := mesh.ServiceName{Namespace: "shop", Name: "ratings"}, mesh.ServiceName{Namespace: "shop", Name: "payroll"}
	foreign, denied := mesh.ServiceName{Namespace: "shop", Name: "foreign"}, mesh.ServiceName{Namespace: "other", Name: "denied"}
	pods := []mesh.WorkloadName{{Namespace: "shop", Name: "ratings-1"}, {Namespace: "shop", Name: "ratings-2"}}
	port := []mesh.Port{{Name: "http", Number: 8080, TargetPort: 8080, Protocol: mesh.HTTP}}
	object := func(kind string, name mesh.ServiceName, value any) mesh.SetObject {
		return mesh.SetObject{Name: mesh.ObjectName{Kind: kind, Namespace: name.Namespace, Name: name.Name}, Value: value}
	}
	updates := []mesh.Update{
		mesh.SetTrust{Trust: member("shop").Trust},
		object(config.KindService, ratings, &mesh.Service{Name: ratings, Ports: port, Selector: map[string]string{"app": "ratings"}}),
		object(config.KindServiceExport, ratings, &mesh.Export{}),
		object(config.KindService, payroll, &mesh.Service{Name: payroll, Selector: map[string]string{"app": "payroll"}}),
		mesh.SetSlots{Service: ratings, Slots: mesh.Placement{Slots: []mesh.SlotPods{{Pods: pods[:1]}, {Slot: mesh.Slot{Index: 1}, Pods: pods[1:]}}}},
		mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{ratings.ClusterSetHost(): netip.MustParseAddr("240.240.0.9")}},
		mesh.SetRemote{Cluster: "west", Catalogue: &mesh.Catalogue{Cluster: "west", ReceivedUnixMs: 97_500, Services: map[mesh.ServiceName]*mesh.ExportedService{
			ratings: {Name: ratings, Ports: port, Slots: []mesh.Slot{{Zone: "us-a", Healthy: 1, Total: 1}, {Index: 1, Zone: "us-a", Healthy: 1, Total: 2}}},
			payroll: {Name: payroll, Slots: []mesh.Slot{{Zone: "us-a", Healthy: 1, Total: 1}}, To: []mesh.ClusterName{"east", "north"}},
			foreign: {Name: foreign, To: []mesh.ClusterName{"north"}},
			denied:  {Name: denied}, // the document granted its namespace once
		}}},
	}
	for i, pod := range pods {
		updates = append(updates, mesh.SetWorkload{Workload: &mesh.Workload{Name: pod, Labels: map[string]string{"app": "ratings"}, Zone: "eu-a", Ready: i == 0}})
	}
	s := world.Folded{}.Apply(updates...).Snapshot()
	want := []*adminpb.Service{
		{Name: "payroll", Namespace: "shop", Host: "payroll.shop.svc.cluster.local", Clusters: []*adminpb.ServiceCluster{{Name: "east"}}},
		{Name: "payroll", Namespace: "shop", Host: "payroll.shop.svc.clusterset.local", Clusters: []*adminpb.ServiceCluster{
			{Name: "west", Healthy: 1, Total: 1, Slots: 1, Localities: map[string]uint32{"us/us-a": 1}, AgeSeconds: 2.5}}},
		{Name: "ratings", Namespace: "shop", Host: "ratings.shop.svc.clusterset.local", Vip: "240.240.0.9", Exported: true,
			Ports: []*adminpb.ServicePort{{Name: "http", Port: 8080, Protocol: "http"}}, Clusters: []*adminpb.ServiceCluster{
				{Name: "east", Healthy: 1, Total: 2, Slots: 2, Localities: map[string]uint32{"eu/eu-a": 1}},
				{Name: "west", Healthy: 2, Total: 3, Slots: 2, Localities: map[string]uint32{"us/us-a": 2}, AgeSeconds: 2.5}}},
	}
	if diff := cmp.Diff(want, services(s, namesOf(s, nil), now), protocmp.Transform()); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}
