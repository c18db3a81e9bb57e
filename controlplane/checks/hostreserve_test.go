package checks

import (
	"strconv"
	"testing"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds/hostload"
)

func TestHostReserveWarnsAboveTheLimit(t *testing.T) {
	for _, c := range []struct {
		hosts, warnings int
		loadAll         bool
	}{{hostload.MaxReserveHosts, 0, false}, {hostload.MaxReserveHosts + 1, 1, false}, {hostload.MaxReserveHosts + 1, 0, true}} {
		services := map[mesh.ServiceName]*mesh.Service{}
		for i := range c.hosts {
			services[mesh.ServiceName{Name: strconv.Itoa(i)}] = &mesh.Service{}
		}
		s := &world.Snapshot{Services: immutable.From(services), Mesh: &rule.Mesh{LoadAllHosts: c.loadAll}}
		if got := HostReserve(s); len(got) != c.warnings {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
