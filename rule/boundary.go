package rule

import (
	"slices"

	"isthmus.dev/isthmus/mesh"
)

// bounding returns the DestinationRules whose boundaries apply to a client: all those of its namespace, the service's and the
// root namespaces. Precedence plays no part, or a more specific rule would lift a boundary.
func (h *Host) bounding(c Caller) (out []*Policy) {
	if h.Rules == nil {
		return nil
	}
	for _, w := range h.Rules.Policies {
		p, ns := w.Rule, w.Rule.Object.Namespace
		if p.Boundary == nil || !p.Audience.Has(c.Namespace) || p.Selector != nil && !p.selects(c) {
			continue
		}
		if mesh.InNamespace(c.Namespace, ns) || ns == h.Service.Namespace || h.isRoot(ns) {
			out = append(out, p)
		}
	}
	return out
}

// Boundaries returns those that this cluster's DestinationRules set for the client.
func (e *Effective) Boundaries() (out mesh.Boundaries) {
	for _, p := range e.bounding {
		out = append(out, p.Boundary)
	}
	return out
}

// ClusterLocal returns the value of the most specific entry of serviceSettings that covers the host, and whether there is one.
func (h *Host) ClusterLocal() (local, listed bool) {
	if h.Localities.Boundaries == nil || h.Entered {
		return false, false
	}
	var best strongest[bool]
	names := h.names()
	for written, value := range h.Localities.Boundaries.ClusterLocal {
		if f, covers := fitOf(mesh.Host(written), names); covers {
			best.offer(value, precedence{fit: f})
		}
	}
	return slices.Contains(best.rules, true), len(best.rules) > 0
}
