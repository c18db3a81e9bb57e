package explain

import (
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/internal/spill"
	"isthmus.dev/isthmus/mesh"
)

// movedBy explains why a target's endpoints are not simply in the order of their distance.
func (q *question) movedBy(t target, all []picked) []string {
	var out []string
	borrowed := func(p picked) bool { return p.load > 0 && strings.HasSuffix(p.server.at, spill.CopyMark) }
	if i := slices.IndexFunc(all, borrowed); i >= 0 {
		reason := "too few of the nearest pods are ready, so traffic spills over to %s (isthmus.dev/failover-threshold)"
		if all[i].cluster.GetLeastRequestLbConfig().GetActiveRequestBias() != nil {
			reason = "requests that the nearest pods cannot keep up with spill over to %s (isthmus.dev/spill-on-load); the shares are for low load"
		}
		out = append(out, fmt.Sprintf(reason, all[i].server.cluster))
	}
	_, subset, host, _ := t.parts()
	outside := func(p picked) bool {
		return p.cluster != nil && subset != "" && !q.inLocation(host, subset, p.server)
	}
	if slices.ContainsFunc(all, outside) {
		out = append(out, "subset "+subset+" fails over to the route's destinations in other locations")
	}
	h, _ := q.governed(host)
	if h == nil {
		return out
	}
	for i := range h.Exporters {
		if e := &h.Exporters[i]; e.Drained {
			out = append(out, fmt.Sprintf("cluster %s is drained", e.Cluster))
		}
	}
	return out
}

// inLocation reports whether a server is in a cluster, region and zone that a subset selects.
func (q *question) inLocation(host mesh.Host, subset string, s server) bool {
	_, rules := q.governed(host)
	selected, _ := rules.Subset(subset)
	return selected == nil || selected.Selects(s.cluster, s.locality, selected.Labels)
}
