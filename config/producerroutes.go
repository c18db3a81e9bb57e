package config

import (
	"encoding/json"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// attachedRoutes compiles the HTTPRoutes and GRPCRoutes among an export's routes into out, and returns the others. The routes
// of a service are merged, so all or none apply: without one of them, its requests would get 404.
func (p *producer) attachedRoutes(all [][]byte, out *rule.Producer) (others [][]byte) {
	byHost, complete := map[mesh.Host][]*rule.Traffic{}, true
	local, set := p.service.LocalHost(), p.service.ClusterSetHost()
	for i, raw := range all {
		var head struct{ Kind string }
		if len(raw) > maxProducerRuleBytes || json.Unmarshal(raw, &head) != nil || !IsRoute(head.Kind) {
			others = append(others, raw)
			continue
		}
		o := p.compile(raw, i)
		complete = complete && o != nil
		for _, t := range o.InMesh() {
			if host := t.Hosts[0]; host == local || host == set {
				byHost[host], complete = append(byHost[host], t), p.staysWithService(t) && complete
			}
		}
	}
	parts := byHost[set]
	if len(parts) == 0 {
		parts = byHost[local]
	}
	if complete && len(parts) > 0 {
		out.Traffic, out.Merged = slices.Clone(parts), rule.Merge(parts)
		return others
	}
	for _, t := range parts {
		p.quarantine(t.Object, "", "the routes of an exported service apply only together, and this cluster ignores one of them")
	}
	return others
}

// staysWithService reports whether a route sends requests only to the exported service, in whichever cluster.
func (p *producer) staysWithService(t *rule.Traffic) bool {
	for i := range t.HTTP {
		for _, to := range t.HTTP[i].Targets {
			if to.Host != p.service.ClusterSetHost() && to.Host != t.Hosts[0] {
				p.quarantine(t.Object, to.Path, "an exporting cluster may route only to the exported service, and not to one cluster's part of it")
				return false
			}
		}
	}
	return true
}
