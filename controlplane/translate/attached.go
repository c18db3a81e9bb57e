package translate

import (
	"cmp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/world/owners"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// The Gateway API orders routes by the specificity of their host name, then by the rank of each match, then by age. So the
// routes of one owner have a tier for each specificity.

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
	// named is the age of the oldest object that names each host. A wildcard route's claim to the host is no older.
	hosts, named := []mesh.Host{own}, map[mesh.Host]int64{own: front.Listen.Since}
	for _, e := range of.meeting(own) {
		common, ok := rule.Meet(e.host, own)
		if !ok || !slices.Contains(e.rules.Listeners, s.PortName) || !ownsHost(front.Listen, s, common) {
			continue
		}
		if !a.mayUse(e.rules.Origin, common, false) {
			continue
		}
		since, seen := named[common]
		if !seen {
			hosts = append(hosts, common)
		}
		if !seen || mesh.CompareAge(e.rules.Since, since) < 0 {
			named[common] = e.rules.Since
		}
	}
	if ns := s.Object.Namespace; a.rights.For(ns).Denies(ns, string(own)) == "" {
		a.site(w, own, ns)
	}
	for _, host := range hosts {
		for _, e := range slices.Concat(of.exact[host], of.wild) {
			if common, ok := rule.Meet(e.host, host); !ok || common != host || !slices.Contains(e.rules.Listeners, s.PortName) {
				continue
			}
			if !a.mayUse(e.rules.Origin, host, false) {
				continue
			}
			claim := owners.Bind(front.Listen.Claim(), e.rules.Claim(), host, true).NotBefore(named[host])
			b := a.addRoutes(siteOf{w, host}, s, e.rules, claim)
			b.specificity = max(b.specificity, specificity(e.host))
		}
	}
}

func byRank(a, b Linked) int { return rule.ByRank(a.Rule, b.Rule) }

// byAPI orders the routes of one tier of owners, which come oldest first. The two APIs do not merge. A namespace's
// attached routes precede the VirtualServices, unless another namespace's VirtualService is older than all of them.
func byAPI(routes []HostRoutes) []HostRoutes {
	var before, virtualServices, after []HostRoutes
	follows := map[string]bool{}
	for _, r := range routes {
		if !r.Rules.Attached {
			virtualServices = append(virtualServices, r)
			continue
		}
		namespace := r.Rules.Object.Namespace
		if _, decided := follows[namespace]; !decided {
			foreign := func(v HostRoutes) bool { return v.Rules.Object.Namespace != namespace }
			follows[namespace] = slices.ContainsFunc(virtualServices, foreign)
		}
		if follows[namespace] {
			after = append(after, r)
		} else {
			before = append(before, r)
		}
	}
	slices.SortStableFunc(before, bySpecificity)
	slices.SortStableFunc(after, bySpecificity)
	return slices.Concat(before, virtualServices, after)
}

func bySpecificity(a, b HostRoutes) int {
	return cmp.Or(cmp.Compare(b.specificity, a.specificity), mesh.CompareClaims("", a.Rules.Claim(), b.Rules.Claim()))
}
