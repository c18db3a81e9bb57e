package analyze

import (
	"fmt"
	"slices"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// globalPorts reports the exporters that a global name cannot use at one of its ports.
func (a *analysis) globalPorts(s *mesh.Service) {
	if a.snapshot.Global.At(s.Name) == nil {
		return
	}
	h := build.Host(a.snapshot, s.Name.LocalHost())
	for _, e := range h.Exporters[1:] {
		for _, p := range h.Ports {
			if !slices.Contains(e.Ports, p.Number) {
				a.warn(mesh.CodeExporterUnused, rule.Origin{Path: "spec.ports"}, "give the port the same number and protocol in both clusters",
					"cluster %s exports %s without %s port %d, so the global name does not fail over to it there", e.Cluster, s.Name, p.Protocol, p.Number)
			}
		}
	}
}

// unusedExporters reports the exporters that a clusterset name loses to a port conflict between other clusters, or to its routes.
func unusedExporters(s *world.Snapshot, h *translate.Host) (out []mesh.Finding) {
	export := mesh.ObjectName{Kind: config.KindServiceExport, Namespace: h.Service.Namespace, Name: h.Service.Name}
	report := func(c mesh.ClusterName, message, fix string) {
		f := producer(c, rule.Origin{Object: export}, mesh.CodeExporterUnused, message, fix)
		f.Level = mesh.LevelWarning
		out = append(out, f)
	}
	for _, c := range s.Imports.At(h.Service).Conflicts {
		if self := h.Self.Cluster; c.Cluster != self && h.Owner != self { // those two get ISM0111
			report(c.Cluster, fmt.Sprintf("port %d of %s is %s in cluster %s but %s in cluster %s, so %[4]s gets no traffic on it",
				c.Port, h.Service, c.Protocol, c.Cluster, c.OwnerProtocol, h.Owner), "give the port the same protocol in both clusters")
		}
	}
	rules := h.For("")
	if rules.Traffic == nil || len(h.Exporters) < 2 {
		return out
	}
	reached := routedClusters(h, rules, targetLookup(s, h))
	for _, e := range h.Exporters {
		if e.Remote != nil && len(reached) > 0 && !reached[e.Cluster] {
			report(e.Cluster, fmt.Sprintf("%s sends no traffic for %s to cluster %s, which exports none of its backends with a weight",
				rules.Traffic.Object, h.Service, e.Cluster), fmt.Sprintf("export the route's backends from cluster %s", e.Cluster))
		}
	}
	return out
}

// routedClusters returns the clusters that the routes of a host can reach by names that span clusters.
func routedClusters(h *translate.Host, rules rule.Effective, find translate.Lookup) map[mesh.ClusterName]bool {
	out := map[mesh.ClusterName]bool{}
	add := func(to *translate.Host) {
		for i := 0; to != nil && (to.ClusterSet || to.Global) && i < len(to.Exporters); i++ {
			out[to.Exporters[i].Cluster] = true
		}
	}
	for _, r := range resolvedTargets(h, rules, find) {
		add(r.Host)
	}
	for _, d := range translate.DestinationsOf(h, rules, find) {
		if d.Host != h {
			add(d.Host)
		}
	}
	return out
}
