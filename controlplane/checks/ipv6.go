package checks

import (
	"fmt"
	"slices"

	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/rule"
)

// GatewayIPv6 fails if a member has only IPv6 gateway addresses and the proxy of a registered workload cannot use them. The
// control plane may still reach that member, so no other check notices. It returns no check if there is no such member.
// t may be nil, and has the addresses of DNS names.
func GatewayIPv6(t *mesh.Trust, registered immutable.Map[mesh.WorkloadName, mesh.Workload],
	reports map[mesh.WorkloadName]proxies.Facts) []health.Check {
	if t == nil {
		return nil
	}
	var members, lacking []string
	for _, m := range t.Members {
		other := slices.ContainsFunc(m.Gateways, func(g mesh.Gateway) bool { return !g.Address.Addr().Unmap().Is6() })
		if m.Name != t.Self && len(m.Gateways) > 0 && !other {
			members = append(members, fmt.Sprintf("%s (%s)", m.Name, m.Gateways[0]))
		}
	}
	if len(members) == 0 {
		return nil
	}
	for name, facts := range reports {
		if !facts.IPv6 && registered.At(name) != nil {
			lacking = append(lacking, name.String())
		}
	}
	slices.Sort(lacking)
	check := health.Check{
		ID: "gateway-ipv6", Status: health.OK, Message: "every proxy has IPv6, which it needs for " + hint.Several(members, 3),
	}
	if len(lacking) > 0 {
		check.Status = health.Fail
		check.Message = fmt.Sprintf("the gateway addresses of %s are all IPv6, but these proxies report no IPv6 address or route: %s",
			hint.Several(members, 3), hint.Several(lacking, 5))
		check.Hint = "give that cluster's gateway an IPv4 address or a dual-stack hub, with 'isthmus cluster set-gateway' there, " +
			"or give these workloads IPv6"
	}
	return []health.Check{check}
}

// PolicyFamilies names the AuthorizationPolicies whose IP ranges miss one family of the dual-stack pods that they select, those
// that deny first. It returns no check if there is none.
func PolicyFamilies(s *world.Snapshot) []health.Check {
	var deny, others []string
	for namespace, gate := range s.Access.All() {
		for _, a := range gate.All {
			switch {
			case a.OneFamily == "" || !selectsDualStack(s, namespace, a):
			case a.Effect == rule.Refuse:
				deny = append(deny, namespace+"/"+a.Object.Name+" (DENY)")
			default:
				others = append(others, namespace+"/"+a.Object.Name)
			}
		}
	}
	slices.Sort(deny)
	slices.Sort(others)
	all := slices.Concat(deny, others)
	if len(all) == 0 {
		return nil
	}
	return []health.Check{{
		ID: "policy-families", Status: health.Warn, Hint: "add the ranges of the other family; 'isthmus analyze' names the fields",
		Message: "pods have both IP families, but the ranges of these AuthorizationPolicies cover only one: " + hint.Several(all, 5),
	}}
}

func selectsDualStack(s *world.Snapshot, namespace string, a *rule.Access) bool {
	for name, w := range s.Workloads.All() {
		if w.SecondAddress.IsValid() && (name.Namespace == namespace || s.IsRoot(namespace)) && a.Selects(s.Injected(w).Labels) {
			return true
		}
	}
	return false
}
