package translate

import (
	"fmt"
	"maps"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// A canary release routes one Service to others of its namespace, by their local names. Where the called name spans clusters,
// so do these backends. See docs/reference/exported-routes.md#backends-of-a-route.

// spansClusters reports whether the name can have endpoints in other clusters.
func (h *Host) spansClusters() bool { return h.ClusterSet || h.Global }

// isItself reports whether a target of the rules in force means h.
func (h *Host) isItself(t *rule.Target, rules rule.Effective) bool {
	switch {
	case t.Host == h.Name:
		return true
	case h.ClusterSet:
		return t.Host == rules.Under && t.Host == h.Service.LocalHost()
	case h.Global && t.Host == h.Service.ClusterSetHost():
		_, defined := rules.Subset(t.Subset)
		return rules.Producer != "" || rules.Under == t.Host && defined
	}
	return false
}

// sibling returns the service of a host if that is another one in the namespace of h, and h spans clusters.
func (h *Host) sibling(host mesh.Host) (mesh.ServiceName, bool) {
	if !h.spansClusters() {
		return mesh.ServiceName{}, false
	}
	name, _, ok := mesh.ParseHost(host)
	return name, ok && name.Namespace == h.Service.Namespace && name != h.Service
}

// inherits reports whether the routes in force were written for the local name of h, or for both of its names.
func (h *Host) inherits(rules rule.Effective) bool {
	local := h.Service.LocalHost()
	return rules.Under == local || rules.Traffic != nil && slices.Contains(rules.Traffic.Hosts, local)
}

// exporter returns a cluster's part of the host, or nil. h may be nil.
func (h *Host) exporter(c mesh.ClusterName) *Exporter {
	for i := 0; h != nil && i < len(h.Exporters); i++ {
		if h.Exporters[i].Cluster == c {
			return &h.Exporters[i]
		}
	}
	return nil
}

// ownExport returns this cluster's export of the host's service, or nil.
func (h *Host) ownExport() *mesh.Export {
	if e := h.exporter(h.Self.Cluster); e != nil {
		return e.Local.Export
	}
	return nil
}

// hasPods reports whether this cluster has pods behind the host. It reads only what makes a host's referrers be linked again.
func (h *Host) hasPods() bool {
	e := h.exporter(h.Self.Cluster)
	return e != nil && e.Backends != nil && (len(e.Backends.Accounts) > 0 || e.Backends.Bare)
}

// acrossClusters returns the clusterset name in the place of a backend's local name, unless that would lose something: pods
// that are not exported, a TLS mode, a port or a subset. A Service that opts out of global names stays local too.
func acrossClusters(h *Host, p mesh.Port, written Resolved, backend mesh.ServiceName, find Lookup) Resolved {
	to, of := find(backend.ClusterSetHost())
	if to == nil {
		return written
	}
	if local := written.Host; local != nil {
		optsOut := local.NotGlobal || local.NamespaceNotGlobal && h.Global
		if optsOut || local.Global || local.SkipsMTLS(written.Said) || local.hasPods() && to.ownExport() == nil {
			return written
		}
	}
	if r := resolveAt(h, p, written.Target, to, of); r.Problem == "" || written.Host == nil {
		return r
	}
	return written
}

// resolveForExporter resolves a backend that another cluster's route names. If that cluster may not send requests there, its
// share goes to h, as it would without the route.
func resolveForExporter(h *Host, p mesh.Port, t *rule.Target, backend mesh.ServiceName, rules rule.Effective, find Lookup) Resolved {
	by, why := rules.Producer, ""
	to, of := find(backend.ClusterSetHost())
	switch {
	case to.exporter(by) == nil:
		why = fmt.Sprintf("cluster %s does not export service %s to this cluster", by, backend)
	case (to.OwnPods || to.ownExport().AcceptsRoutes(to.Owner)) && !to.ownExport().AcceptsRoutes(by) && !h.ownExport().AcceptsRoutes(by):
		why = fmt.Sprintf("this cluster has its own endpoints for service %s, and its ServiceExport does not set %s: %s",
			backend, mesh.AnnotationAcceptRoutes, by)
	default:
		r := resolveAt(h, p, t, to, of)
		if why = r.Problem; why == "" {
			return r
		}
	}
	r := itself(h, p, rules)[0]
	r.Target, r.Weight, r.Replaced = t, t.Weight, why
	return r
}

// addBackends adds the clusterset names to which [Resolve] may take the targets of this cluster's routes, which are in out, and
// those of the owner's routes.
func (h *Host) addBackends(out map[mesh.Host]bool) {
	if !h.spansClusters() {
		return
	}
	named := maps.Clone(out)
	for _, p := range h.Producers {
		for i := 0; p.Cluster == h.Owner && !h.OwnPods && i < len(p.Traffic); i++ {
			p.Traffic[i].AddTargets(named)
		}
	}
	for host := range named {
		if backend, ok := h.sibling(host); ok {
			out[backend.ClusterSetHost()] = true
		}
	}
}
