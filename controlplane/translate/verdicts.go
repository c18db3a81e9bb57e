package translate

import (
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/eligibility"
)

// Verdicts reports for each of Host.Exporters whether it may take the traffic of a client in a zone.
func (d Destination) Verdicts(zone string) []eligibility.Verdict {
	return d.Host.ranking(d.Rules, d.Port.ForRequests(), d.Subset).within(d, d.Boundaries(zone))
}

// within returns the verdicts under some boundaries.
func (r ranking) within(d Destination, limits mesh.Boundaries) []eligibility.Verdict {
	if len(limits) == 0 {
		return r.verdicts
	}
	return r.judge(d, limits)
}

func (r ranking) judge(d Destination, limits mesh.Boundaries) []eligibility.Verdict {
	h, selected := r.host, selectorOf(d.Rules, d.Subset)
	q := eligibility.Query{Edge: h.edge, Plaintext: h.staysLocal(d.Rules, d.Port, d.Subset), Port: d.Port.Number, Limits: limits}
	q.Subset = func(c mesh.ClusterName, at mesh.Locality, labels map[string]string) bool {
		ok, _ := selected.selects(c, at, labels)
		return ok
	}
	all := make([]eligibility.Exporter, len(h.Exporters))
	for i := range all {
		e := &h.Exporters[i]
		all[i] = eligibility.Exporter{Exporter: &e.Exporter, Backends: e.Backends, HasGateway: e.Reachable, Policies: e.policies, Port: q.Port}
		all[i].HasBridge = h.HasBridge(e.Cluster)
		if e.standIn != nil {
			all[i].Port = e.standIn.Port.Number
		}
		if d.onlyMeshedAt(e) {
			all[i].Meshed = func(w *mesh.Workload) bool { return h.Self.meshed(w) }
		}
		if e.policies != nil && q.Client == "" {
			q.Client = h.identityOf(h.client)
		}
		if !r.lb.Mixes() { // otherwise a drain can move traffic to any exporter
			at := r.distanceOf(e, "", "")
			at.lost, at.fallback = e.Lost, selected.onlyFallback(e)
			all[i].Distance = at.key()
		}
	}
	return eligibility.Judge(all, q)
}
