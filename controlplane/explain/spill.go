package explain

import (
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds/xdsname"
)

// movedBy explains why a target's endpoints are not simply in the order of their distance.
func (q *question) movedBy(t target, all []picked) []string {
	var out []string
	borrowed := func(p picked) bool { return p.load > 0 && strings.HasSuffix(p.server.at, xdsname.CopyMark) }
	if i := slices.IndexFunc(all, borrowed); i >= 0 {
		reason := "too few of the nearest pods are ready, so traffic spills over to %s (isthmus.dev/failover-threshold)"
		if all[i].cluster.GetLeastRequestLbConfig().GetActiveRequestBias() != nil {
			reason = "requests that the nearest pods cannot keep up with spill over to %s (isthmus.dev/spill-on-load); the shares are for low load"
		}
		out = append(out, fmt.Sprintf(reason, all[i].server.cluster))
	}
	_, subset, _, _ := t.parts()
	if slices.ContainsFunc(all, q.isFallback(t)) {
		out = append(out, "subset "+subset+" fails over to the route's destinations in other locations")
	}
	return slices.Concat(out, q.restrictions(t), q.hubsOutside(t))
}

// isFallback returns a function that reports whether an endpoint of a target is outside the location of the target's subset.
func (q *question) isFallback(t target) func(picked) bool {
	port, name, host, ok := t.parts()
	if !ok || t.cluster == translate.ClusterName(port, name, host) {
		return func(picked) bool { return false }
	}
	_, rules := q.governed(host)
	subset, _ := rules.Subset(name)
	return func(p picked) bool {
		return p.cluster != nil && subset != nil && !subset.Selects(p.server.cluster, p.server.locality, subset.Labels)
	}
}

// ownSubsets returns the subset of each endpoint. That of a fallback is the route's destination that selects it, so that
// an endpoint is in one share, which can be compared with the measured one.
func (q *question) ownSubsets(all []picked) []string {
	type endpoint struct {
		host    mesh.Host
		cluster mesh.ClusterName
		name    string
	}
	out, own := make([]string, len(all)), map[endpoint]string{}
	fallbacks := map[int]endpoint{}
	var isFallback func(picked) bool
	for i, p := range all {
		if i == 0 || p.target.cluster != all[i-1].target.cluster {
			isFallback = q.isFallback(p.target)
		}
		_, subset, host, _ := p.target.parts()
		e := endpoint{host, p.server.cluster, p.server.name}
		out[i] = subset
		if isFallback(p) {
			fallbacks[i] = e
		} else {
			own[e] = subset
		}
	}
	for i, e := range fallbacks {
		out[i] = own[e]
	}
	return out
}

// mergeCopies lists each endpoint once, although it may also be a fallback or a copy. The entry with the most load describes it.
func mergeCopies(all []Endpoint) []Endpoint {
	out, index := all[:0], map[string]int{}
	for _, e := range all {
		at, seen := index[e.Name]
		if !seen {
			index[e.Name], out = len(out), append(out, e)
			continue
		}
		load := out[at].Load + e.Load
		if e.Load > out[at].Load {
			out[at] = e
		}
		out[at].Load = load
	}
	return out
}
