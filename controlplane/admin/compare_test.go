package admin

import (
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/world"
)

func TestCompareDoesNotCallAStoppedControlPlaneDead(t *testing.T) {
	snapshot := world.Folded{}.Apply().Snapshot()
	with := func(c *adminpb.Cluster) *standing {
		return &standing{snapshot: snapshot, clusters: &adminpb.ListClustersResponse{Clusters: []*adminpb.Cluster{c}}}
	}
	got := compare(with(&adminpb.Cluster{Name: "west", State: "ready"}), with(&adminpb.Cluster{Name: "west", State: "left", GatewayUp: true}))
	if len(got) != 1 || got[0].GetAfter() != "control plane unreachable" {
		t.Errorf("got %v", got)
	}
}

func TestCompareReportsADrain(t *testing.T) {
	snapshot := world.Folded{}.Apply().Snapshot()
	west := func(state string, drained bool) *standing {
		clusters := []*adminpb.Cluster{{Name: "west", State: state, Drained: drained}}
		return &standing{snapshot: snapshot, clusters: &adminpb.ListClustersResponse{Clusters: clusters}}
	}
	for state, want := range map[string]string{"ready": "drained", "dead": "dead"} {
		got := compare(west("ready", false), west(state, true))
		if len(got) != 1 || got[0].GetBefore() != "ready" || got[0].GetAfter() != want {
			t.Errorf("a drained cluster that is %s: got %v, want ready to %s", state, got, want)
		}
	}
}
