package explain

import (
	"fmt"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/eligibility"
)

// backend is the lookup for the targets of the caller's routes.
func (q *question) backend(host mesh.Host) (*translate.Host, rule.Effective) {
	return q.withRules(build.AnyHost(q.Snapshot, host).AsBackend(q.view()))
}

// destination returns what a target's Envoy cluster is made of.
func (q *question) destination(t target) (translate.Destination, bool) {
	var all []translate.Destination
	if q.door != nil {
		all = append(all, q.door.variants...)
	}
	_, _, host, _ := t.parts()
	for _, name := range []mesh.Host{host, q.out.Host} {
		if h, rules := q.governed(name); h != nil {
			all = append(all, translate.DestinationsOf(h, rules, q.backend)...)
		}
		for _, d := range all {
			if d.Name() == t.cluster {
				return d, true
			}
		}
	}
	return translate.Destination{}, false
}

// restrictions explains which exporters of a target are drained, outside a boundary, stand-ins, or avoided for their policies.
func (q *question) restrictions(t target) (out []string) {
	d, ok := q.destination(t)
	if !ok {
		return nil
	}
	h := d.Host
	own, _ := q.backend(h.Name)
	for i, v := range d.Verdicts(q.caller.Zone) {
		e := &h.Exporters[i]
		if v.Excluded == eligibility.Boundary {
			out = append(out, fmt.Sprintf("cluster %s is outside the boundary (%s)", e.Cluster, v.By))
			continue
		}
		switch {
		case e.Remote != nil && e.Remote.Drained || e.Local != nil && e.Local.Export != nil && e.Local.Export.Drained:
			out = append(out, fmt.Sprintf("the service is drained in cluster %s", e.Cluster))
		case v.Drained:
			out = append(out, fmt.Sprintf("cluster %s is drained", e.Cluster))
		}
		if own != nil && i >= len(own.Exporters) {
			out = append(out, fmt.Sprintf("cluster %s does not serve %s, so the route falls back on the requested service there", e.Cluster, h.Name))
		}
		for k := range h.Exporters {
			if policy := h.Denies(&h.Exporters[k], e); policy != "" {
				out = append(out, fmt.Sprintf("no drain or spill-over moves this client from %s to %s, where %s may deny it",
					h.Exporters[k].Cluster, e.Cluster, policy))
				break
			}
		}
	}
	return out
}

// exclusion explains why no endpoint of an exporter is used, or returns "". Boundaries are among the restrictions.
func exclusion(v eligibility.Verdict, port uint32) string {
	switch v.Excluded {
	case eligibility.NoGateway:
		return fmt.Sprintf("cluster %s has no east-west gateway", v.Cluster)
	case eligibility.Withdrawn:
		return fmt.Sprintf("cluster %s is unreachable, and MeshSettings withdraws its endpoints", v.Cluster)
	case eligibility.PortNotServed:
		return fmt.Sprintf("cluster %s does not serve port %d with this protocol", v.Cluster, port)
	case eligibility.NeedsMTLS:
		return fmt.Sprintf("a DestinationRule turns off the mTLS that the gateway of cluster %s requires", v.Cluster)
	default:
		return ""
	}
}
