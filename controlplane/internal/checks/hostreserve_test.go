package checks

import (
	"strconv"
	"testing"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/pmap"
	"isthmus.dev/isthmus/internal/reserve"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

func TestHostReserveWarnsAboveTheLimit(t *testing.T) {
	for _, c := range []struct {
		hosts, warnings int
		loadAll         bool
	}{{reserve.MaxHosts, 0, false}, {reserve.MaxHosts + 1, 1, false}, {reserve.MaxHosts + 1, 0, true}} {
		services := map[mesh.ServiceName]*mesh.Service{}
		for i := range c.hosts {
			services[mesh.ServiceName{Name: strconv.Itoa(i)}] = &mesh.Service{}
		}
		s := &world.Snapshot{Services: pmap.From(services), Mesh: &rule.Mesh{LoadAllHosts: c.loadAll}}
		if got := HostReserve(s); len(got) != c.warnings {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
