package admin

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry/history"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

func TestCheckPeersAgreesWithClusterList(t *testing.T) {
	trust := &mesh.Trust{Self: "east", Members: []mesh.Member{{Name: "east"}, {Name: "west"}}}
	idle := mesh.SetRemote{Cluster: "west", Catalogue: &mesh.Catalogue{Cluster: "west"}}
	snapshot := world.Folded{}.Apply(mesh.SetTrust{Trust: trust}, idle).Snapshot()
	for state, want := range map[string]health.Status{"ready": health.OK, "suspect": health.Warn, "left": health.Warn, "dead": health.Warn} {
		list, err := proto.Marshal(&adminpb.ListClustersResponse{Clusters: []*adminpb.Cluster{{Name: "west", State: state}}})
		if err != nil {
			t.Fatal(err)
		}
		got := (&meshServer{}).checkPeers(&moment{snapshot: snapshot, then: &history.Moment{Clusters: list}})
		if got.Status != want || want != health.OK && !strings.Contains(got.Message, "west: "+strings.Replace(state, "left", "dead", 1)) {
			t.Errorf("west is %s: %+v, want %s", state, got, want)
		}
	}
}
