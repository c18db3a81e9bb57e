package rotation

import (
	"fmt"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestGateNamesFewOldCataloguesOfEachMember(t *testing.T) {
	o := to(t, begin(t, Rotation{}), Switch)
	var names []mesh.ClusterName
	for i := range 1000 {
		names = append(names, mesh.ClusterName(fmt.Sprint("c", i)))
	}
	var members []Member
	for _, name := range names {
		m := done(o, name, 1)
		m.Report.CatalogueMissing = names
		members = append(members, m)
	}
	g := o.Gate(start, members, start)
	if want := len(members) * (maxOldCatalogues + 1); g.Open || len(g.Waiting) != want {
		t.Errorf("the gate is open: %t, and has %d entries; want it closed, with %d", g.Open, len(g.Waiting), want)
	}
}
