package admin

import (
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

func TestUnreachableExportersAreMarked(t *testing.T) {
	name, settings := mesh.ServiceName{Namespace: "shop", Name: "ratings"}, mesh.ObjectName{Kind: config.KindMeshSettings}
	for _, c := range []struct {
		state                string
		lost, stale          bool
		policy               rule.UnreachablePolicy
		unreachable, routing string
	}{
		{"ready", false, false, "", "", ""},
		{"ready", true, false, "", "suspect", "demoted"},
		{"suspect", false, false, "", "suspect", "served"},
		{"dead", true, true, "", "dead", "demoted"},
		{"left", true, false, rule.UnreachableServe, "dead", "served"},
		{"dead", true, false, rule.UnreachableWithdraw, "dead", "demoted"},
		{"dead", true, true, rule.UnreachableWithdraw, "dead", "withdrawn"},
	} {
		catalogue := func(stale bool) mesh.Update {
			return mesh.SetRemote{Cluster: "west", Catalogue: &mesh.Catalogue{Cluster: "west", Lost: c.lost, Stale: stale, Services: map[mesh.ServiceName]*mesh.ExportedService{name: {Name: name}}}}
		}
		s := world.Folded{}.Apply(mesh.SetTrust{Trust: member("shop").Trust}, catalogue(false),
			mesh.SetObject{Name: settings, Value: &rule.Object{Name: settings, Mesh: &rule.Mesh{Unreachable: c.policy}}}).Apply(catalogue(c.stale)).Snapshot()
		all := services(s, namesOf(s, nil), time.Time{})
		describeExporters(all, s, &adminpb.ListClustersResponse{Clusters: []*adminpb.Cluster{{Name: "west", State: c.state}}})
		if got := all[0].GetClusters()[0]; all[0].GetOwner() != "west" || got.GetUnreachable() != c.unreachable || got.GetRouting() != c.routing {
			t.Errorf("%+v: got %v", c, all[0])
		}
	}
}

func TestCountsWithoutStreamAreOutdated(t *testing.T) {
	name := mesh.ServiceName{Namespace: "shop", Name: "ratings"}
	for _, streaming := range []bool{true, false} {
		s := world.Folded{}.Apply(mesh.SetTrust{Trust: member("shop").Trust}, mesh.SetRemote{Cluster: "west", Catalogue: &mesh.Catalogue{
			Cluster: "west", Reachable: streaming, ReceivedUnixMs: 1,
			Services: map[mesh.ServiceName]*mesh.ExportedService{name: {Name: name}},
		}}).Snapshot()
		all := services(s, namesOf(s, nil), time.Time{})
		describeExporters(all, s, &adminpb.ListClustersResponse{})
		if got := all[0].GetClusters()[0]; got.GetOutdated() == streaming {
			t.Errorf("streaming %t: got %v", streaming, got)
		}
	}
}
