package machines

import (
	"context"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/rule"
)

type ipv6Cluster struct{ platform.State }

func (ipv6Cluster) Snapshot() *world.Snapshot {
	name := mesh.ObjectName{Kind: "MeshSettings", Namespace: mesh.SystemNamespace, Name: "default"}
	return world.Folded{}.Apply(
		mesh.SetTrust{Trust: &mesh.Trust{Federation: "mesh.example.com", Self: "east"}},
		mesh.SetObject{Name: name, Value: &rule.Object{Name: name, Mesh: &rule.Mesh{IPStack: ipstack.IPv6}}},
	).Snapshot()
}

func (ipv6Cluster) Watch(context.Context) <-chan struct{} {
	once := make(chan struct{}, 1)
	once <- struct{}{}
	close(once)
	return once
}

func TestIPv6ClusterCreatesNoMachineToken(t *testing.T) {
	s := New(Config{State: ipv6Cluster{}, Joined: func() bool { return true }})
	_, err := s.CreateMachineToken(t.Context(), &adminpb.CreateMachineTokenRequest{TtlSeconds: 60})
	if err == nil || !strings.Contains(err.Error(), "cannot join an IPv6 cluster") {
		t.Errorf("got %v, want a rejection", err)
	}
}
