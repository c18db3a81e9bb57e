package analyze_test

import (
	"slices"
	"testing"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/mesh"
)

func TestHashingOverSharedSlotsIsReported(t *testing.T) {
	const hash, rounds = "{consistentHash: {httpHeaderName: user}}", "{simple: ROUND_ROBIN}"
	ratings := mesh.ServiceName{Namespace: "shop", Name: "ratings"}
	for _, c := range []struct {
		reason, balancer string
		slot             mesh.Slot
		want             bool
	}{
		{"the exporter does not list the slot's pods", hash, mesh.Slot{Healthy: 2, Total: 2}, true},
		{"it lists them", hash, mesh.Slot{Healthy: 2, Total: 2, Parts: []mesh.SlotPart{{Index: 64}, {Index: 128}}}, false},
		{"the slot has one pod", hash, mesh.Slot{Healthy: 1, Total: 1}, false},
		{"the host is not hashed", rounds, mesh.Slot{Healthy: 2, Total: 2}, false},
	} {
		export := &mesh.ExportedService{
			Name: ratings, Ports: []mesh.Port{{Name: "http", Number: 8080, Protocol: mesh.HTTP}}, Served: true, Slots: []mesh.Slot{c.slot},
		}
		catalogue := &mesh.Catalogue{Cluster: "west", Services: map[mesh.ServiceName]*mesh.ExportedService{ratings: export}}
		spec := "{host: ratings.shop.svc.clusterset.local, trafficPolicy: {loadBalancer: " + c.balancer + "}}"
		world := cluster(t, object("DestinationRule", "shop", "a", spec)).Apply(mesh.SetRemote{Cluster: "west", Catalogue: catalogue})
		findings := analyze.All(world.Snapshot())
		if got := slices.ContainsFunc(findings, func(f mesh.Finding) bool { return f.Code == mesh.CodeSharedSlots }); got != c.want {
			t.Errorf("%s: want %s: %v; findings: %+v", c.reason, mesh.CodeSharedSlots, c.want, findings)
		}
	}
}
