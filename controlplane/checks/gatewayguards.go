package checks

import (
	"fmt"
	"maps"
	"slices"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/rule"
)

// GatewayGuards warns if a gateway of the chart, which answers to Istio's usual labels, serves another gateway's Gateways
// without its guards. It never fails, because a tenant can create the other gateway and the guard.
func GatewayGuards(s *world.Snapshot) []health.Check {
	var own []*mesh.Workload
	others := map[string][]*mesh.Workload{} // by namespace; Istio's gateways are workloads without a sidecar
	for name, w := range s.Workloads.All() {
		if name.Namespace == mesh.SystemNamespace && w.Ingress {
			own = append(own, w)
		} else if name.Namespace != mesh.SystemNamespace && (w.Ingress || w.Bare && isLabelledGateway(w)) {
			others[name.Namespace] = append(others[name.Namespace], w)
		}
	}
	gateways, served, missing := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, w := range own {
		has := guardsOf(s, w)
		need := func(guards []*rule.Access, l *rule.Listen) {
			for _, a := range guards {
				if isGuard(a) && !slices.ContainsFunc(has, func(b *rule.Access) bool { return isCopy(a, b) }) {
					gateways[w.Name.String()], served[l.Object.String()], missing[a.Object.String()] = true, true, true
				}
			}
		}
		left := leftBehind(s, w, others)
		for _, front := range s.Fronts.All() {
			l := front.Listen
			if l == nil || l.Dedicated || !l.Configures(w) {
				continue
			}
			need(left, l)
			for _, pods := range others {
				for _, other := range pods {
					if other.Ingress && l.Configures(other) || other.Bare && (len(l.Labels) == 0 || mesh.Selected(l.Labels, other.Labels)) {
						need(guardsOf(s, other), l)
					}
				}
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	names := func(set map[string]bool) string { return hint.Several(slices.Sorted(maps.Keys(set)), 3) }
	return []health.Check{{
		ID: "gateway-guards", Status: health.Warn,
		Message: fmt.Sprintf("gateway %s serves %s without another gateway's guards: %s", names(gateways), names(served), names(missing)),
		Hint: "disable it with the Helm value ingress.enabled or egress.enabled, and move your own gateway in place; " +
			"or copy each guard to " + mesh.SystemNamespace + ", with the same name and a selector for this gateway",
	}}
}

// isLabelledGateway reports whether a pod has one of the labels by which a selector also matches a gateway of the chart.
func isLabelledGateway(w *mesh.Workload) bool {
	return slices.ContainsFunc([]string{"istio", "app", "app.kubernetes.io/name"}, func(key string) bool {
		return mesh.RoleOf(map[string]string{"istio": w.Labels[key]}) != ""
	})
}

func guardsOf(s *world.Snapshot, w *mesh.Workload) []*rule.Access {
	return rule.GuardFor(s.Injected(w).LabelSets(), rule.LevelsOf(w.Name.Namespace, s.Mesh, s.Access.At), s.Mesh).Said
}

// leftBehind returns the objects that were written for a gateway like w, in a namespace where none runs.
func leftBehind(s *world.Snapshot, w *mesh.Workload, others map[string][]*mesh.Workload) (out []*rule.Access) {
	labels, usual := w.LabelSets(), "istio-"+string(mesh.RoleOf(w.Labels))
	for namespace, gate := range s.Access.All() {
		for _, a := range gate.All {
			meant := mesh.SelectedAny(a.Labels, labels) || len(a.Labels) == 0 && namespace == usual
			if meant && !slices.ContainsFunc(others[namespace], func(o *mesh.Workload) bool { return a.Selects(o.Labels) }) {
				out = append(out, a)
			}
		}
	}
	return out
}

func isGuard(a *rule.Access) bool {
	return a.Effect == rule.Admit || a.Effect == rule.Refuse || a.Effect == rule.Ask || len(a.Issuers) > 0 || a.Extension.Guards(true)
}

// isCopy reports whether b is a, or a guard of the same kind and name.
func isCopy(a, b *rule.Access) bool {
	return a.Object == b.Object || a.Object.Kind == b.Object.Kind && a.Object.Name == b.Object.Name && isGuard(b)
}
