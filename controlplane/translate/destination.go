package translate

import (
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
)

// Destination is what one Envoy cluster, with its parts, is made of.
type Destination struct {
	Host *Host
	Port mesh.Port
	// Subset is one of [Host.Destinations].
	Subset string
	Rules  rule.Effective
}

// Name returns the name of the Envoy cluster.
func (d Destination) Name() string { return d.Host.clusterName(d.Port.Number, d.Subset) }

// Clusters is [Clusters] for the destination.
func (d Destination) Clusters() []xds.Resource { return Clusters(d.Host, d.Port, d.Subset, d.Rules) }

// Endpoints is [Endpoints] for the destination.
func (d Destination) Endpoints(zones ...string) [][]xds.Resource {
	return Endpoints(d.Host, d.Port, d.Subset, d.Rules, zones)
}

func (h *Host) clusterName(port uint32, destination string) string {
	return ClusterName(port, destination+h.variant, h.Name)
}

// DestinationsOf returns the destinations of a host, followed by the variants of backends that its routes need (variant.go).
// With a nil find it omits those.
func DestinationsOf(h *Host, rules rule.Effective, find Lookup) []Destination {
	var out []Destination
	subsets := h.Destinations(rules)
	if h.RoutesOnly {
		subsets = nil
	}
	for _, p := range h.Ports {
		for _, subset := range subsets {
			out = append(out, Destination{h, p, subset, rules})
		}
	}
	if find == nil || rules.Traffic == nil && len(h.Aliases) == 0 || len(h.Targets()) == 0 {
		return out
	}
	for _, p := range h.Ports {
		if rules.Traffic != nil {
			out = append(out, variantsOf(h, p, rules, find)...)
		}
		for alias, of := range h.aliasesAt(p, rules.Caller) {
			out = append(out, variantsOf(alias, p.ForRequests(), of, find)...)
		}
	}
	return out
}

// Destinations returns the variants of backends that a gateway's routes for a site need.
func (w *Way) Destinations(s *Site, find Lookup) (out []Destination) {
	p := mesh.Port{Number: w.ExposedPort(), Protocol: mesh.HTTP}
	if w.Whole {
		p.Protocol = mesh.TCP
	}
	for _, b := range s.Routes {
		out = append(out, variantsOf(outside, p, rule.Effective{Traffic: &b.Rules.Traffic}, find)...)
	}
	return out
}

// variantsOf returns the variants that the routes of a port lead to, for any client that a match can select.
func variantsOf(h *Host, p mesh.Port, rules rule.Effective, find Lookup) (out []Destination) {
	seen := map[string]bool{}
	add := func(all []Resolved) *choice {
		for _, r := range all {
			if r.variant != nil && !seen[r.Cluster] {
				seen[r.Cluster], out = true, append(out, *r.variant)
			}
		}
		return nil
	}
	rules.Caller.Anybody = true
	if p.CarriesHTTP() {
		for _, route := range linkRules(h, p.ForRequests(), rules, find) {
			add(route.Targets)
			add(route.Mirrors)
		}
	}
	for _, route := range slices.Concat(rules.Traffic.TLS, rules.Traffic.TCP) {
		if p.CarriesTCP() && (route.Port == 0 || route.Port == p.Number) {
			routeConnections(route.Targets, func(to []rule.Target) []Resolved { return ResolveAll(h, p, to, rules, find) }, add)
		}
	}
	return out
}
