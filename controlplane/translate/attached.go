package translate

import (
	"cmp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// The Gateway API orders routes by the specificity of their host name, then by the rank of each match, then by age. So a site
// has one tier for each specificity, with negative numbers, and those tiers precede all VirtualServices.

// specificity is greater for a more specific host name, and at least 1.
func specificity(host mesh.Host) int {
	if strings.HasPrefix(string(host), "*") {
		return len(host)
	}
	return mesh.MaxObjectName + 1
}

// ownsHost reports whether no other listener on the port has a more specific name for a host.
func ownsHost(gateway *rule.Listen, s *rule.Server, host mesh.Host) bool {
	return !slices.ContainsFunc(gateway.Servers, func(o rule.Server) bool {
		common, ok := rule.Meet(host, o.Hosts[0].Host)
		return o.Port == s.Port && ok && common == host && specificity(o.Hosts[0].Host) > specificity(s.Hosts[0].Host)
	})
}

// attach puts the routes of a Gateway API listener behind its hosts. The listener's own name always gets a site, so that its
// requests never reach the routes of a less specific listener.
func (a *assembly) attach(w *Way, front *rule.Front, s *rule.Server) {
	of, own := a.directory(front), s.Hosts[0].Host
	hosts, seen := []mesh.Host{own}, map[mesh.Host]bool{own: true}
	for _, e := range of.meeting(own) {
		if common, ok := rule.Meet(e.host, own); ok && !seen[common] && slices.Contains(e.rules.Listeners, s.PortName) && ownsHost(front.Listen, s, common) {
			hosts, seen[common] = append(hosts, common), true
		}
	}
	for _, host := range hosts {
		site := a.site(w, host)
		for _, e := range slices.Concat(of.exact[host], of.wild) {
			if common, ok := rule.Meet(e.host, host); !ok || common != host || !slices.Contains(e.rules.Listeners, s.PortName) {
				continue
			}
			key := boundAt{siteOf{w, host}, e.rules}
			at, known := a.bound[key]
			if !known {
				at, a.bound[key] = len(site.Routes), len(site.Routes)
				site.Routes = append(site.Routes, Bound{Rules: e.rules, By: e.rules.Gateways, binding: binding{since: e.rules.Since, namespace: s.Object.Namespace}})
			}
			b := &site.Routes[at]
			b.specificity = max(b.specificity, specificity(e.host))
			b.tier = -b.specificity
		}
	}
}

func byRank(a, b Linked) int { return rule.ByRank(a.Rule, b.Rule) }

// attachedFirst returns the attached routes in order of precedence, and the others as they are.
func attachedFirst(all []HostRoutes) (attached, others []HostRoutes) {
	for _, r := range all {
		if r.Rules.Attached {
			attached = append(attached, r)
		} else {
			others = append(others, r)
		}
	}
	slices.SortStableFunc(attached, func(a, b HostRoutes) int {
		return cmp.Or(cmp.Compare(a.tier, b.tier), mesh.CompareClaims("", a.Rules.Claim(), b.Rules.Claim()))
	})
	return attached, others
}
