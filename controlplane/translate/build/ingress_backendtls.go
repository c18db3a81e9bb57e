package build

import (
	"reflect"
	"slices"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// originated is what BackendTLSPolicies mean for one gateway.
type originated struct {
	settings world.BackendTLS
	// reading is set while a ConfigMap has not been read. A restarted control plane must not close its backends meanwhile.
	reading bool
	// policies and services are the inputs that do not rewire the gateway.
	policies immutable.Map[mesh.ObjectName, rule.BackendTLS]
	services immutable.Map[mesh.ServiceName, mesh.Service]
}

// originate renews the gateway's BackendTLSPolicies, and returns the backends whose settings have changed.
func (p Plan) originate(next *ingress, rewired bool) (changed []mesh.Host) {
	was, is := next.originated, originated{policies: p.seen.GatewayAPI.BackendTLS, services: p.seen.Services}
	if !rewired && is.policies.Same(was.policies) && is.services.Same(was.services) {
		return nil
	}
	is.settings, is.reading = world.BackendTLSFor(p.seen, next.workload)
	next.originated = is
	for _, settings := range []world.BackendTLS{was.settings, is.settings} {
		for host := range settings {
			if !reflect.DeepEqual(was.settings[host], is.settings[host]) {
				changed = append(changed, host)
			}
		}
	}
	return changed
}

// ownBackend returns what a gateway has of a host because a BackendTLSPolicy or a DestinationRule applies to it alone, or nil.
func (p Plan) ownBackend(next *ingress, host mesh.Host) *forSome {
	w, backendTLS := next.workload, next.originated.settings[host] != nil
	if !backendTLS {
		if selected := p.selectedFor(w, host); selected != nil || p.hosts.At(host) == nil || !namesCredentials(p.hosts.At(host).host) {
			return selected
		}
	}
	h, rules := p.gatewayFinder(next)(host)
	if h == nil {
		return nil
	}
	own, out := *h, &forSome{}
	if p.usesCredentials(w, rules) {
		own.Credential, out.shown = ClientCredentialsOf(p.seen, w), rules.Credentials()
	}
	out.resources = inZone(translate.DestinationsOf(&own, rules, nil), w.Zone)
	out.names = namesByType(out.resources)
	return out
}

func namesCredentials(h *translate.Host) bool {
	return h.Rules != nil &&
		slices.ContainsFunc(h.Rules.Policies, func(w rule.Written[rule.Policy]) bool { return len(w.Rule.Credentials()) > 0 })
}
