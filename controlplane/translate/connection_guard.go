package translate

import (
	"fmt"
	"slices"

	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"

	"isthmus.dev/isthmus/rule"
)

// connectionGuard returns g with only the policy rules that can match a TCP connection to one of the ports. A rule for another
// port, or for HTTP only, then leaves the ports' filter chains unchanged.
func connectionGuard(g rule.Guard, ports []uint32) rule.Guard {
	var said []*rule.Access
	for _, a := range g.Said {
		narrowed := *a
		narrowed.Rules = slices.DeleteFunc(slices.Clone(a.Rules), func(r rule.Calls) bool {
			return r.TCP == nil || !matchesAnyPort(r.TCP.What, ports)
		})
		// An ALLOW policy without rules still denies what no other one allows.
		if len(narrowed.Rules) > 0 || a.Effect == rule.Admit || a.Effect == rule.DryRunAdmit {
			said = append(said, &narrowed)
		}
	}
	g.Said = said
	return g
}

// matchesAnyPort reports whether the permissions of a policy rule can hold at one of the ports, on any address.
func matchesAnyPort(what rule.Fragment, ports []uint32) bool {
	for _, permission := range decoded(what, &rbacv3.Policy{}).GetPermissions() {
		if slices.ContainsFunc(ports, func(port uint32) bool { return place{port: port}.permitted(permission, always) != never }) {
			return true
		}
	}
	return false
}

// onlyLogs reports whether a policy denies nothing.
func onlyLogs(a *rule.Access) bool {
	return a.Effect == rule.Report || a.Effect == rule.DryRunRefuse || a.Effect == rule.DryRunAdmit
}

// withLogging calls add for a filter chain with the enforced policies of g. If g has AUDIT or dry-run policies, it adds and
// selects a second chain with all policies. The first such policy therefore closes no connection.
func withLogging(g rule.Guard, name string, add func(name string, g rule.Guard) *choice) *choice {
	enforced := g
	enforced.Said = slices.DeleteFunc(slices.Clone(g.Said), onlyLogs)
	to := add(name, enforced)
	if len(enforced.Said) < len(g.Said) {
		return add(name+loggedSuffix, g)
	}
	return to
}

// otherPorts returns the ports that stand for all those without a Service: the ones that policies list, and 0 for the rest.
func (in *inbound) otherPorts() []uint32 {
	out := []uint32{0}
	for _, a := range in.guard.Said {
		for _, r := range a.Rules {
			if r.TCP != nil {
				out = appendPorts(out, decoded(r.TCP.What, &rbacv3.Policy{}).GetPermissions()...)
			}
		}
	}
	slices.Sort(out)
	return slices.DeleteFunc(slices.Compact(out), func(port uint32) bool { return in.ports[fmt.Sprint(port)] != nil })
}

// appendPorts appends the destination ports that permissions mention.
func appendPorts(out []uint32, permissions ...*rbacv3.Permission) []uint32 {
	for _, p := range permissions {
		switch r := p.GetRule().(type) {
		case *rbacv3.Permission_AndRules:
			out = appendPorts(out, r.AndRules.GetRules()...)
		case *rbacv3.Permission_OrRules:
			out = appendPorts(out, r.OrRules.GetRules()...)
		case *rbacv3.Permission_NotRule:
			out = appendPorts(out, r.NotRule)
		case *rbacv3.Permission_DestinationPort:
			out = append(out, r.DestinationPort)
		}
	}
	return out
}
