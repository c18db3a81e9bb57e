package config

import (
	"encoding/json"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// siblingsNote documents the destinations of an exported route.
const siblingsNote = "Importing clusters accept only [exported services of the same namespace](../tasks/canary.md)."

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
				byHost[host] = append(byHost[host], t)
			}
		}
	}
	parts := byHost[set]
	if len(parts) == 0 {
		parts = byHost[local]
	}
	if complete && len(parts) > 0 {
		gap := false
		for _, t := range parts {
			gap = p.restrictRoutes(t) || gap
		}
		if merged := rule.Merge(parts); len(merged.HTTP) > 0 {
			out.Traffic, out.Merged = slices.Clone(parts), merged
			if gap {
				p.closeGap(merged)
			}
		}
		return others
	}
	for _, t := range parts {
		p.quarantine(t.Object, "", "the routes of an exported service apply only together, and importing clusters ignore one of them")
	}
	return others
}

// dropMirrors removes the mirrors of an exporter's routes. Clients see no difference, so the rest of the route still applies.
func (p *producer) dropMirrors(t *rule.Traffic) {
	for i := range t.HTTP {
		for _, m := range t.HTTP[i].Mirrors {
			const message = "an exporting cluster cannot mirror other clusters' requests, so importing clusters ignore the field"
			found := mesh.Finding{
				Code: mesh.CodeProducer, Level: mesh.LevelInfo, Object: t.Object.String(), Path: m.Path, File: p.file(),
				Message: message, Fix: "to use the field, set it in a resource in this cluster",
			}
			if !slices.Contains(p.r.findings, found) { // a rule is repeated for each match and parent
				p.r.findings = append(p.r.findings, found)
			}
		}
		t.HTTP[i].Mirrors = nil
	}
}
