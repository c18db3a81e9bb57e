package kubernetes

import (
	"testing"

	adminpb "isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/health"
	"isthmus.dev/isthmus/internal/proxytags"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

func TestPinnedProxiesAreJudgedByTheirRelease(t *testing.T) {
	_, pins := proxytags.FromArgs([]string{`--injection={"tags":{"shop":"old"}}`})
	name := mesh.WorkloadName{Namespace: "shop", Name: "a"}
	s := &world.Snapshot{Mesh: &rule.Mesh{IstioGateways: map[string][]string{"west": {"west.test:15443"}}}}
	s.Workloads = s.Workloads.With(map[mesh.WorkloadName]*mesh.Workload{name: {Name: name}})
	for _, c := range []struct {
		instance, version  string
		versions, features health.Status
	}{
		{"shop/a", "v0.4.0-289-gbd364d8b", health.OK, health.Warn},
		{"shop/a", "v0.5.0", health.OK, health.Warn},
		{"shop/a", "v0.5.0-187-g21c53458", health.OK, health.OK},
		{"shop/a", "v0.6.0", health.OK, health.OK},
		{"shop/a", "733aa107", health.Warn, health.Warn},
		{"other/a", "v0.5.0", health.Warn, health.OK},
	} {
		got := checkPins(s, pins, "v0.6.1", []*adminpb.Proxy{{Instance: c.instance, Version: c.version, Connected: true}})
		if got[0].Status != c.versions || got[1].Status != c.features {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
