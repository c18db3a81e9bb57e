package translate

import (
	"reflect"
	"slices"

	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/admission"
)

// Servers exclude edge proxies twice: in RBAC, and in the TLS handshake of TCP ports, whose server may speak first.

const (
	// anyEdge is the identity of every edge proxy; see patternOf.
	anyEdge = "*/ns/" + mesh.SystemNamespace + "/sa/" + mesh.EdgeAccount
	// permissiveSuffix marks a filter chain that accepts edge proxies only because its port is PERMISSIVE.
	permissiveSuffix = "|permissive"
)

// noEdgeExcept matches a client that is no edge proxy, or that has one of the identities.
func noEdgeExcept(identities []string) *rbacv3.Principal {
	other := &rbacv3.Principal{Identifier: &rbacv3.Principal_NotId{NotId: peerLike([]string{anyEdge})}}
	if len(identities) == 0 {
		return other
	}
	either := []*rbacv3.Principal{other, peerLike(identities)}
	return &rbacv3.Principal{Identifier: &rbacv3.Principal_OrIds{OrIds: &rbacv3.Principal_Set{Ids: either}}}
}

// luaNoEdgeExcept is [noEdgeExcept] for the handshake.
func luaNoEdgeExcept(identities []string) string {
	return anyOf(not(likeOne([]string{anyEdge})), likeOne(identities))
}

// namedEdges returns the edge proxies that a policy's source spells out.
func (v *view) namedEdges(c *rule.Callers) (identities []string) {
	for i := range c.Any {
		if c.Any[i].NamesEdge() {
			identities = append(identities, v.identity(&c.Any[i], c.Wide)...)
		}
	}
	return identities
}

// acceptedEdges returns the clients of those exports of a port that accept edge proxies.
func (v *view) acceptedEdges(c callers) []string {
	if c.edges == nil {
		return nil
	}
	return v.callerIdentities(*c.edges)
}

// exportedTo matches the callers in a TLS handshake, where policies apply later or not at all.
func (v *view) exportedTo(c callers) *matcherv3.StringMatcher {
	return v.admitted(c, rule.Guard{}, place{})
}

// forExports returns the builder for what the edge proxies of other clusters can reach of some Services at a port.
func (in *inbound) forExports(p *appPort, services []*mesh.Service) *inbound {
	if !slices.ContainsFunc(services, func(s *mesh.Service) bool { return admission.EdgeByDefault(in.guard, s.Export, p.number) }) {
		return in
	}
	out := *in
	out.guard = in.guard.DenyingEdges()
	return &out
}

// exportChains adds the filter chains for TCP connections to a port's clusterset names. The chain for STRICT exists in
// both modes, so a change to PERMISSIVE closes nothing. A change to STRICT closes the chain that edge proxies could use.
func (in *inbound) exportChains(p *appPort, permissive callers) *choice {
	strict := in.callersAt(!in.guard.TrustsEdge(), p.tcp(), nil)
	to := in.opaqueChains(p, p.name(mesh.TCP), strict)
	if admission.EdgeDenied(in.guard, p.number) || reflect.DeepEqual(strict, permissive) {
		return to
	}
	return in.forExports(p, p.tcp()).opaqueChains(p, p.name(mesh.TCP)+permissiveSuffix, permissive)
}
