package analyze

import (
	"fmt"
	"slices"
	"sync"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// gatewaysOf are the ingress gateways of a snapshot, by name. They are looked for once, when somebody asks.
func gatewaysOf(s *world.Snapshot) func() []*mesh.Workload {
	return sync.OnceValue(func() []*mesh.Workload {
		var out []*mesh.Workload
		for _, w := range s.Workloads.All() {
			if w.Ingress {
				out = append(out, w)
			}
		}
		slices.SortFunc(out, func(x, y *mesh.Workload) int { return x.Name.Compare(y.Name) })
		return out
	})
}

// doors are the ingress gateways that an object selects.
func (a *analysis) doors(said *rule.Access, everywhere bool) []*mesh.Workload {
	return slices.DeleteFunc(slices.Clone(a.ingress()), func(w *mesh.Workload) bool {
		return !said.Applies(w, everywhere)
	})
}

// passing are the ports on which gateways route connections, for people: there those are judged, and no requests.
func (a *analysis) passing(doors []*mesh.Workload) []string {
	var out []string
	for _, w := range doors {
		for _, front := range build.Fronts(a.snapshot, w.Labels) {
			for i := range front.Listen.Servers {
				if s := &front.Listen.Servers[i]; s.Whole {
					if port := fmt.Sprintf("%d of gateway %s", s.Port, w.Name); !slices.Contains(out, port) {
						out = append(out, port)
					}
				}
			}
		}
	}
	return out
}

// strangers finds a policy that lets in callers by their names alone, at a gateway where nobody has one. Where a Service leads to the
// gateway, workloads call it too.
func (a *analysis) strangers(said *rule.Access, doors []*mesh.Workload) {
	doors = slices.DeleteFunc(slices.Clone(doors), func(w *mesh.Workload) bool { return a.snapshot.Serving.At(w.Name) != nil })
	if len(doors) == 0 || len(said.Rules) == 0 || slices.ContainsFunc(said.Rules, func(c rule.Calls) bool {
		return c.HTTP != nil && slices.ContainsFunc(c.HTTP.Peers, func(p rule.Peer) bool {
			return !slices.ContainsFunc(p.Callers, func(c rule.Callers) bool { return !c.Not })
		})
	}) {
		return
	}
	a.warn(mesh.CodeNamelessOutside, said.Rules[0].Origin, "narrow the selector, or add a policy for the gateway that allows by IP address, host, path or JWT",
		"the policy also selects ingress gateway %s and allows only mesh identities; external clients have no mesh identity, so it allows none of them", doors[0].Name)
}

// claimed finds matches that ask for a claim where a gateway looks at no tokens.
func (a *analysis) claimed(g *rule.Gated) {
	for i := range g.HTTP {
		at := slices.IndexFunc(g.HTTP[i].Matches, func(m rule.Match) bool { return m.Claim.Path != "" })
		if at < 0 {
			continue
		}
		for _, w := range a.ingress() {
			behind := slices.ContainsFunc(build.Fronts(a.snapshot, w.Labels), func(f *rule.Front) bool { return slices.Contains(g.Gateways, f.Listen.Object) })
			if behind && len(build.Guard(a.snapshot, w).Issuers()) == 0 {
				a.warn(mesh.CodeNoTokens, g.HTTP[i].Matches[at].Claim, "apply a RequestAuthentication in namespace "+w.Name.Namespace+" that selects the gateway",
					"no RequestAuthentication selects ingress gateway %s, so its requests have no JWT claims", w.Name)
				return
			}
		}
	}
}
