//go:build install

package checks

import (
	"strings"
	"testing"
)

// TestRegionOfNodes relies on the lab's label, which gives each node the name of its cluster as its region.
func TestRegionOfNodes(t *testing.T) {
	const (
		stray = `{apiVersion: v1, kind: Node, metadata: {name: stray, labels: {topology.kubernetes.io/region: elsewhere}}}`
		found = " --cluster east --federation mesh.example.com --recovery-file "
	)
	install := "install --set image.registry=isthmus.local,image.tag=1,controlPlane.replicas=1,gateway.replicas=1,edge.enabled=false"
	east, west := clusters[0], clusters[1]
	for _, c := range []*cluster{east, west} {
		c.purgedAfter(t)
		c.apply(t, "", stray)
		t.Cleanup(func() { c.kubectl(t, "delete", "node", "stray", "--ignore-not-found") })
	}
	recovery := t.TempDir() + "/recovery.age"
	east.prints(t, false, install+found+recovery, "several regions: "+east.Name+", elsewhere", "--region")
	east.kubectl(t, "delete", "node", "stray")
	east.prints(t, true, install+found+recovery, "region: "+east.Name)

	west.prints(t, true, install)
	join := "cluster join --token " + strings.TrimSpace(east.isthmus(t, "", "cluster", "token", "create", "west"))
	west.prints(t, false, join, "several regions: "+west.Name+", elsewhere", "--region")
	west.kubectl(t, "delete", "node", "stray")
	west.prints(t, true, join, "region: "+west.Name)

	west.apply(t, "", stray)
	rejoin := "cluster join --token " + strings.TrimSpace(east.isthmus(t, "", "cluster", "token", "create", "west", "--rejoin"))
	west.prints(t, true, rejoin, "region: "+west.Name)
}
