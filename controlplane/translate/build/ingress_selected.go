package build

import (
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// A DestinationRule in one of a gateway's namespaces selects it by workloadSelector, as it would a sidecar.

// selectingLabels returns the first of a gateway's label sets by which a DestinationRule for the host selects it, or nil.
func (p Plan) selectingLabels(w *mesh.Workload, host mesh.Host) map[string]string {
	if p.labelled.At(host) == nil {
		return nil
	}
	for _, labels := range p.seen.Injected(w).LabelSets() {
		if h, rules := finder(p.hosts, translate.GatewayView(w.Name.Namespace), labels)(host); h != nil && rules.Selected() != "" {
			return labels
		}
	}
	return nil
}

// gatewayFinder finds hosts as a gateway sees them.
func (p Plan) gatewayFinder(next *ingress) translate.Lookup {
	w := next.workload
	return forClient(func(host mesh.Host) (*translate.Host, rule.Effective) {
		h, rules := finder(p.hosts, translate.GatewayView(w.Name.Namespace), p.selectingLabels(w, host))(host)
		return h, rules.WithTLS(next.originated.settings[host])
	}, w)
}

// selectedFor returns what a gateway has of a host because a DestinationRule selects it, or nil.
func (p Plan) selectedFor(w *mesh.Workload, host mesh.Host) *forSome {
	selected := *w
	if selected.Labels = p.selectingLabels(w, host); selected.Labels == nil {
		return nil
	}
	return p.forSome(p.labelled.At(host), &selected, translate.GatewayView(w.Name.Namespace))
}

// unshared translates a host's Envoy clusters and endpoints for a gateway outside the mesh's own namespace. The layer of its
// namespace does not fit, because Sidecars apply to it. No layer fits a host that varies by client.
func (p Plan) unshared(w *mesh.Workload, host mesh.Host) map[string][]resource {
	h, rules := finder(p.hosts, translate.GatewayView(w.Name.Namespace), nil)(host)
	if h == nil {
		return nil
	}
	return inZone(translate.DestinationsOf(h.ForClient(w), rules, nil), w.Zone)
}
