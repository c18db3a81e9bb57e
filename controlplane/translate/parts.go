package translate

import (
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// part is one Envoy cluster of an aggregate: the exporters of one rank. An aggregate cannot share traffic between its parts.
type part struct {
	// name is the first of its clusters by name.
	name mesh.ClusterName
	// exporters is empty for a cluster that stopped exporting a moment ago.
	exporters []*Exporter
}

// Parts names the parts of a destination's Envoy cluster, the nearest first, or returns nil if it has none.
// A part has the exporters at one distance, and the name of the first.
//
// Envoy has one protocol, one pool and one outlier detection for all endpoints of a cluster. Parts are therefore needed if
// exporters set different policies, or if some local endpoints have no sidecar, unless a rule mixes the clusters.
// Endpoints behind a bridge use the same protocol as those without a sidecar.
func (h *Host) Parts(rules rule.Effective, p mesh.Port, subset string) []mesh.ClusterName {
	return namesOf(h.parts(rules, p.ForRequests(), subset))
}

func namesOf(parts []part) []mesh.ClusterName {
	var out []mesh.ClusterName
	for _, one := range parts {
		out = append(out, one.name)
	}
	return out
}

func (h *Host) parts(rules rule.Effective, p mesh.Port, destination string) []part {
	if len(h.Exporters) < 2 || h.staysLocal(rules, p, destination) {
		return nil
	}
	subset := subsetOf(destination)
	r := h.ranking(rules, p, destination)
	if r.lb.Mixes() || !h.policiesDiffer(rules, p, subset) && (!p.Protocol.IsHTTP() || !h.Bare() || h.usesBridge()) {
		return nil
	}
	var out []part
	for _, tier := range r.tiers(selectorOf(rules, destination)) {
		one := part{name: h.Exporters[tier[0]].Cluster}
		for _, i := range tier {
			one.exporters = append(one.exporters, &h.Exporters[i])
		}
		out = append(out, one)
	}
	for _, c := range h.servers() {
		if h.exporter(c) == nil {
			out = append(out, part{name: c})
		}
	}
	return out
}

func (h *Host) exporters() []*Exporter {
	out := make([]*Exporter, len(h.Exporters))
	for i := range h.Exporters {
		out[i] = &h.Exporters[i]
	}
	return out
}

func (h *Host) policiesDiffer(rules rule.Effective, p mesh.Port, subset string) bool {
	first := rules.Settings(p.Number, subset, h.Exporters[0].Cluster)
	return slices.ContainsFunc(h.Exporters[1:], func(e Exporter) bool {
		s := rules.Settings(p.Number, subset, e.Cluster)
		return !s.Pool.Same(first.Pool) || !s.Ejection.Same(first.Ejection)
	})
}

// servers returns the clusters whose endpoints a part may hold: its own, then those of later parts that it may borrow from.
func (one part) servers(r ranking, later []part) []mesh.ClusterName {
	if len(one.exporters) == 0 {
		return []mesh.ClusterName{one.name}
	}
	var out []mesh.ClusterName
	for _, e := range one.exporters {
		out = append(out, e.Cluster)
	}
	for _, next := range later {
		for _, e := range next.exporters {
			if r.mayBorrow(one.exporters[0], e) {
				out = append(out, e.Cluster)
			}
		}
	}
	return out
}

// Settings are those that all clusters that serve the host agree on: Envoy has one for all endpoints of a cluster, and what
// a producer says is for its own.
func (h *Host) Settings(rules rule.Effective, p mesh.Port, subset string) rule.Settings {
	return agreed(h.exporters(), rules, p, subset)
}

// SettingsAt returns the settings in force for the endpoints of one exporter: those that its part agrees on.
func (h *Host) SettingsAt(rules rule.Effective, p mesh.Port, subset string, c mesh.ClusterName) rule.Settings {
	for _, one := range h.parts(rules, p.ForRequests(), subset) {
		if slices.ContainsFunc(one.exporters, func(e *Exporter) bool { return e.Cluster == c }) {
			return agreed(one.exporters, rules, p, subset)
		}
	}
	return h.Settings(rules, p, subset)
}

func agreed(exporters []*Exporter, rules rule.Effective, p mesh.Port, subset string) rule.Settings {
	var out rule.Settings
	for i, e := range exporters {
		s := rules.Settings(p.Number, subset, e.Cluster)
		if i == 0 {
			out = s
			continue
		}
		if !s.Pool.Same(out.Pool) {
			out.Pool = nil
		}
		if !s.Ejection.Same(out.Ejection) {
			out.Ejection = nil
		}
	}
	return out
}
