package analyze_test

import (
	"net/netip"
	"slices"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

func TestEndpointsThatGetPlaintextOrHTTP1AreReported(t *testing.T) {
	const route = `apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {name: rpc}
spec: {parentRefs: [{group: "", kind: Service, name: rpc}], rules: [{backendRefs: [{name: rpc, port: 80}]}]}`
	objects, _ := config.Decode([]config.File{{Name: "in.yaml", Data: []byte(route)}}, "shop")
	name, address := mesh.ServiceName{Namespace: "shop", Name: "rpc"}, netip.MustParseAddr("10.0.0.1")
	for _, c := range []struct {
		namespace string
		bare      bool
		protocol  mesh.Protocol
		want      []string
	}{
		{"shop", false, mesh.HTTP, nil},
		{"shop", true, mesh.GRPC, nil},
		{"shop", true, mesh.HTTP, []string{mesh.CodeNoProtocol}},
		{"bank", false, mesh.GRPC, []string{mesh.CodeForeignEndpoint}},
	} {
		pod := mesh.WorkloadName{Namespace: c.namespace, Name: "pod"}
		service := &mesh.Service{Name: name, Listed: true, Ports: []mesh.Port{{Number: 80, Protocol: c.protocol}}}
		endpoint := mesh.Listed{Workload: pod, Address: address, Ready: true, Ports: map[string]uint32{"": 80}}
		state := analyze.Applied(world.Folded{}, objects).Apply(
			mesh.SetObject{Name: mesh.ObjectName{Kind: config.KindService, Namespace: "shop", Name: "rpc"}, Value: service},
			mesh.SetWorkload{Workload: &mesh.Workload{Name: pod, Address: address, Ready: true, Bare: c.bare}},
			mesh.SetEndpoints{Service: name, Endpoints: []mesh.Listed{endpoint}})
		var got []string
		findings := analyze.All(state.Snapshot())
		for _, f := range findings {
			got = append(got, f.Code)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, findings)
		}
	}
}
