package translate

import (
	"iter"
	"maps"
	"slices"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// A host that has only routes gets no Envoy cluster. DNS gives the clients of an ExternalName Service the target's address, so
// the alias's routes are also a virtual host in the target's route configuration.

// Labelled reports whether a rule for the host, or for one of its aliases, selects clients by their labels.
func (h *Host) Labelled() bool {
	return h.Host.Labelled() || slices.ContainsFunc(h.Aliases, (*Host).Labelled)
}

// Listens reports whether the clients with some rules get a listener for a port.
func (h *Host) Listens(p mesh.Port, rules rule.Effective) bool {
	if !h.RoutesOnly || !h.VIP.IsValid() {
		return h.VIP.IsValid()
	}
	applies := func(m rule.Match) bool { return m.ForPort(p) && m.From.Has(rules.Caller) }
	return rules.Traffic != nil &&
		slices.ContainsFunc(rules.Traffic.HTTP, func(r rule.HTTP) bool { return slices.ContainsFunc(r.Matches, applies) })
}

// seesRoutes is [Host.Sees] for a name that belongs to the namespace of its VirtualService. Only a root namespace's wildcard
// applies to other namespaces.
func (h *Host) seesRoutes(view string) bool {
	rules := h.For(view)
	if rules.Traffic == nil || rules.Traffic.Attached {
		return false
	}
	client, home := rules.Caller.Namespace, rules.Traffic.Object.Namespace
	return (!rule.IsWildcard(h.Name) || home == client || home == h.Root || home == h.SecondRoot) &&
		h.Self.Scope(view).ShowsTo(client, home, h.Name)
}

func (h *Host) addAliasTargets(out map[mesh.Host]bool) {
	for _, alias := range h.Aliases {
		out[alias.Name] = true
		maps.Copy(out, alias.Targets())
	}
	for _, target := range h.AliasedTargets {
		out[target] = true
	}
}

// resolveAlias resolves a target that names a host without endpoints.
func resolveAlias(h *Host, p mesh.Port, t *rule.Target, alias *Host, rules rule.Effective, find Lookup) Resolved {
	if alias.AliasOf == "" {
		return resolveAt(h, p, t, nil, rule.Effective{})
	}
	to, of := h, rules
	if alias.AliasOf != h.Name {
		to, of = find(alias.AliasOf)
	}
	if to == nil || to.RoutesOnly {
		r := resolveAt(h, p, t, nil, rule.Effective{})
		r.lacks(MissingService, "%s is an ExternalName for %s, which no Service or ServiceEntry defines", t.Host, alias.AliasOf)
		return r
	}
	if declared := alias.Exporters[0].Local.Ports; len(declared) == 1 {
		p.Number = declared[0].Number
	}
	return resolveAt(h, p, t, to, of)
}

// aliasesAt yields the aliases whose routes can apply to a client on a port of h, with their rules.
func (h *Host) aliasesAt(p mesh.Port, c rule.Caller) iter.Seq2[*Host, rule.Effective] {
	return func(yield func(*Host, rule.Effective) bool) {
		for _, alias := range h.Aliases {
			rules := alias.ForCaller(c)
			_, declared := alias.Port(p.Number)
			if rules.Traffic == nil || !p.CarriesHTTP() || !alias.Sees(c.View) || !declared && !rules.Traffic.Attached {
				continue
			}
			// Variants of backends are named after the called host, and two hosts must not share a resource.
			atTarget := *alias
			atTarget.Name += "."
			if !yield(&atTarget, rules) {
				return
			}
		}
	}
}

// aliasDomains has the values of Host by which a client can mean the alias h.
func (h *Host) aliasDomains(p mesh.Port, c rule.Caller) rule.Fragment {
	full, short := h.Self.Domain.Resolvable(string(h.Service.LocalHost())), h.Service.Name+"."+h.Service.Namespace
	names := []string{full, full + ".", short + ".svc", short}
	if c.Namespace == h.Service.Namespace {
		names = append(names, h.Service.Name)
	}
	host := &routev3.VirtualHost{IncludeRequestAttemptCount: true}
	for _, name := range names {
		host.Domains = append(host.Domains, name, RouteName(mesh.Host(name), p.Number))
	}
	return rule.Encode(host)
}
