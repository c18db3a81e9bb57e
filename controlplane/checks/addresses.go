package checks

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// Addresses says whose names have no virtual address, so that nothing in this cluster can reach them; without counts
// them by the cluster that exports them, "" is this one.
func Addresses(without map[mesh.ClusterName]int) health.Check {
	check := health.Check{ID: "addresses", Status: health.OK, Message: "every service has a virtual IP"}
	if len(without) == 0 {
		return check
	}
	var short []string
	for _, cluster := range slices.Sorted(maps.Keys(without)) {
		whose := "this cluster"
		if cluster != "" {
			whose = string(cluster)
		}
		short = append(short, fmt.Sprintf("%d from %s", without[cluster], whose))
	}
	check.Status = health.Warn
	check.Message = "services without a virtual IP are unreachable from this cluster: " + strings.Join(short, ", ")
	check.Hint = fmt.Sprintf("each exporting cluster gets at most %d virtual IPs here, so export fewer services; an unused virtual IP is released after %v", allocate.PerExporter, allocate.Idle)
	return check
}
