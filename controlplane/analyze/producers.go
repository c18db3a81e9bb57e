package analyze

import (
	"fmt"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Producers are the findings about rules that came along with the exports of other clusters: what was left out of them, and
// what of them does not count here.
func Producers(s *world.Snapshot) []mesh.Finding {
	var out []mesh.Finding
	for name := range s.Imports.Keys() {
		h := build.Host(s, name.ClusterSetHost())
		if h == nil {
			continue
		}
		for _, p := range h.Producers {
			out = append(out, p.Found...)
			if h.OwnPods && p.Cluster == h.Owner {
				for _, t := range p.Traffic {
					out = append(out, producer(p.Cluster, t.Origin, mesh.CodeProducerUnused,
						fmt.Sprintf("the routes that cluster %q exports with %s are ignored, because this cluster has its own endpoints for the service", p.Cluster, name),
						fmt.Sprintf("to follow them, annotate this cluster's ServiceExport with %s: %s; or create a VirtualService here", mesh.AnnotationAcceptRoutes, p.Cluster)))
				}
			}
		}
		out = append(out, unusedExporters(s, h)...)
		out = append(out, differing(h)...)
		out = append(out, replacedBackends(s, h)...)
		out = append(out, ExportDisagreements(s, h)...)
	}
	for name := range s.Rejected.Keys() {
		out = append(out, rejected(s, name, true)...)
	}
	return sorted(out)
}

// skippedByImporters reports what other clusters omit from the routes of some services, as far as it concerns the object.
func (a *analysis) skippedByImporters(services ...mesh.ServiceName) {
	for _, name := range services {
		for _, f := range a.exports.get(name, func() []mesh.Finding { return SkippedExports(a.snapshot, name) }) {
			if f.Object == a.object.String() && f.Code == mesh.CodeProducer { // the ServiceExport reports unexported backends
				a.out = append(a.out, f)
			}
		}
	}
}

// differing says what a producer says of connections that does not count here: not all clusters that serve the host say it,
// and their endpoints share a priority (see translate.Host.Parts).
func differing(h *translate.Host) []mesh.Finding {
	var out []mesh.Finding
	rules, seen := h.For(""), map[*rule.Part]bool{}
	for _, subset := range rules.Subsets() {
		for _, port := range h.Ports {
			for _, p := range h.Producers {
				said := rules.Settings(port.Number, subset, p.Cluster)
				if said.Pool == nil && said.Ejection == nil {
					continue
				}
				agreed := h.SettingsAt(rules, port, subset, p.Cluster)
				for _, part := range []struct{ said, used *rule.Part }{{said.Pool, agreed.Pool}, {said.Ejection, agreed.Ejection}} {
					if part.said == nil || seen[part.said] || part.said.Same(part.used) {
						continue
					}
					seen[part.said] = true
					out = append(out, producer(p.Cluster, part.said.Origin, mesh.CodePoliciesDiffer,
						fmt.Sprintf("the clusters that export %s set different traffic policies, so this setting from cluster %q is ignored", h.Name, p.Cluster),
						"create a DestinationRule for "+string(h.Name)+" in this cluster; it applies to the endpoints of all clusters"))
				}
			}
		}
	}
	return out
}

func producer(of mesh.ClusterName, at rule.Origin, code, message, fix string) mesh.Finding {
	return mesh.Finding{Code: code, Level: mesh.LevelInfo, Object: at.Object.String(), Path: at.Path, File: exportedBy(of), Message: message, Fix: fix}
}

// exportedBy is the file of findings about what another cluster wrote.
func exportedBy(c mesh.ClusterName) string { return "exported by " + string(c) }
