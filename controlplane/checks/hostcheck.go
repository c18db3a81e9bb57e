package checks

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/rule"
)

// This file finds the hosts that several namespaces claim and that no row of hostOwners decides.

// maxNamed limits the hosts in one message, and the namespaces of each.
const maxNamed = 20

// claims are those that compete in one place, by host.
type claims map[mesh.Host][]mesh.Claim

// Hosts warns of contested hosts, and gives the rows that reserve each for its strongest claim.
func Hosts(s *world.Snapshot) []health.Check {
	contested := claims{}
	for _, place := range append(atGateways(s), inMesh(s)) {
		for host, all := range place {
			if host == "*" || s.Mesh.Owners().Row(string(host)) != "" {
				continue
			}
			for i := 1; i < len(host); i++ { // a root namespace's wildcard, like *, is a default for tenants to refine
				if wider := place["*"+host[i:]]; wider != nil && !s.IsRoot(wider[0].Object.Namespace) {
					all = slices.Concat(all, wider)
				}
			}
			if len(namespaces(all)) > 1 {
				contested[host] = append(contested[host], all...)
			}
		}
	}
	if len(contested) == 0 {
		return nil
	}
	var hosts, rows []string
	for _, host := range slices.Sorted(maps.Keys(contested)) {
		rivals := namespaces(contested[host])
		hosts = append(hosts, fmt.Sprintf("%s (%s)", host, hint.Several(rivals, maxNamed)))
		rows = append(rows, fmt.Sprintf("%q: [%s]", host, rivals[0]))
	}
	return []health.Check{{
		ID: "host-owners", Status: health.Warn,
		Message: "several namespaces claim hosts that have no owner: " + hint.Several(hosts, maxNamed),
		Hint: "check who owns each host, because an edited object keeps its age, and list all namespaces that share one; " +
			"add to the spec of MeshSettings: hostOwners: {" + strings.Join(rows[:min(len(rows), maxNamed)], ", ") + "}",
	}}
}

// namespaces returns those of some claims, strongest first.
func namespaces(all []mesh.Claim) (out []string) {
	for _, c := range slices.SortedFunc(slices.Values(all), func(a, b mesh.Claim) int { return mesh.CompareClaims("", a, b) }) {
		if !slices.Contains(out, c.Object.Namespace) {
			out = append(out, c.Object.Namespace)
		}
	}
	return out
}

// inMesh returns the claims of the ServiceEntries and tenants' routes that other namespaces see. A Service's names are not contested:
// no route of another namespace can take its traffic.
func inMesh(s *world.Snapshot) claims {
	out := claims{}
	add := func(host mesh.Host, c mesh.Claim, audience []string) {
		if len(audience) == 0 || slices.ContainsFunc(audience, func(to string) bool { return to != c.Object.Namespace && to != "~" }) {
			out[host] = append(out[host], c)
		}
	}
	for name, service := range s.Services.All() {
		if o := service.Outside; o != nil {
			add(name.LocalHost(), o.Claim(), o.Namespaces)
		}
	}
	for host, rules := range s.Rules.All() {
		if _, _, isService := mesh.ParseHost(host); isService {
			continue
		}
		for _, w := range rules.Traffic {
			if w.Under == host && !rule.IsWildcard(host) && !s.IsRoot(w.Rule.Object.Namespace) {
				add(host, w.Rule.Claim(), w.Rule.Audience)
			}
		}
	}
	return out
}

// atGateways returns the claims of routes, and apart from them those to SNI names, for each set of gateway replicas.
func atGateways(s *world.Snapshot) (out []claims) {
	replicas := map[string]*mesh.Workload{}
	for _, w := range s.Gateways.All() {
		replicas[fmt.Sprint(w.Name.Namespace, w.Labels)] = w
	}
	for _, w := range replicas {
		routes, names, fronts := claims{}, claims{}, build.FrontsOf(s, w)
		ways, _ := translate.Ways(fronts)
		for _, way := range ways {
			for _, r := range way.Routes() {
				routes[r.Host] = append(routes[r.Host], r.Rules.Claim())
			}
		}
		for _, front := range fronts {
			for _, server := range front.Listen.Servers {
				for _, p := range server.Hosts {
					if server.Encrypted() {
						names[p.Host] = append(names[p.Host], front.Listen.Claim())
					}
				}
			}
		}
		out = append(out, routes, names)
	}
	return out
}
