package mcs

import (
	"maps"
	"testing"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

func TestJoinQueuesOnlyTheNewMembersImports(t *testing.T) {
	name := func(cluster mesh.ClusterName) mesh.ServiceName {
		return mesh.ServiceName{Namespace: "shop", Name: string(cluster)}
	}
	exports := func(cluster mesh.ClusterName) mesh.Update {
		service := &mesh.ExportedService{Name: name(cluster), Ports: []mesh.Port{{Number: 80, Protocol: mesh.HTTP}}}
		services := map[mesh.ServiceName]*mesh.ExportedService{service.Name: service}
		return mesh.SetRemote{Cluster: cluster, Catalogue: &mesh.Catalogue{Cluster: cluster, Services: services}}
	}
	members := func(names ...mesh.ClusterName) mesh.Update {
		trust := &mesh.Trust{Federation: "demo.isthmus.internal", Self: "east"}
		for _, name := range names {
			trust.Members = append(trust.Members, mesh.Member{Name: name, Namespaces: []string{"*"}})
		}
		return mesh.SetTrust{Trust: trust}
	}
	before := world.Folded{}.Apply(members("east", "west"), exports("west"))
	after := before.Apply(members("east", "west", "north"), exports("north"))
	due := nameSet{}
	new(Controller).changes(before.Snapshot(), after.Snapshot(), nameSet{name("unsettled"): true}, due)
	if want := (nameSet{name("north"): true, name("unsettled"): true}); !maps.Equal(due, want) {
		t.Errorf("got %v, want %v", due, want)
	}
}
