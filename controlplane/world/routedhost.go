package world

import (
	"net/netip"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// This file finds the names that have HTTP routes but are no service. With routeByHost, each gets a virtual IP and
// listeners. DNS never returns that address: only the agent uses it, for requests with the name as their Host.

// IsRoutedHost reports whether a name gets a virtual IP only for its routes.
func IsRoutedHost(s *Snapshot, host mesh.Host) bool {
	if !s.Mesh.ProtocolSettings().RouteByHost || !HasRoutes(s, host) {
		return false
	}
	name, set := mesh.ServiceOf(host)
	if _, err := netip.ParseAddr(string(host)); err == nil || set || s.Services.At(name) != nil {
		return false
	}
	if rule.IsWildcard(host) {
		return mesh.IsPattern(host) && !strings.HasSuffix(string(host), ".local")
	}
	return strings.Contains(string(host), ".") && !strings.HasSuffix(string(host), ".svc")
}

// HasRoutes reports whether sidecars have HTTP routes for a name.
func HasRoutes(s *Snapshot, host mesh.Host) bool {
	rules := s.Rules.At(host)
	return rules != nil && slices.ContainsFunc(rules.Traffic, func(w rule.Written[rule.Traffic]) bool { return len(w.Rule.HTTP) > 0 })
}

// RoutedSiblings returns the hosts of the objects that route a host, some of them twice.
func RoutedSiblings(s *Snapshot, host mesh.Host) (out []mesh.Host) {
	if rules := s.Rules.At(host); rules != nil {
		for _, w := range rules.Traffic {
			out = append(out, w.Rule.Hosts...)
		}
	}
	return out
}

// RoutedPorts returns the ports on which a name's routes apply. As in Istio, those are its own, those of the services that the
// same VirtualService lists, and 80. A wildcard that covers a ServiceEntry is meant only for that entry, and has none.
func RoutedPorts(s *Snapshot, host mesh.Host, own []mesh.Port) (out []mesh.Port) {
	if rule.IsWildcard(host) {
		for entry := range s.Entries.Keys() {
			if rule.Covers(host, mesh.Host(entry)) {
				return nil
			}
		}
	}
	all := slices.Clone(own)
	for _, sibling := range RoutedSiblings(s, host) {
		if name, set := mesh.ServiceOf(sibling); !set && s.Services.At(name) != nil {
			all = append(all, s.Services.At(name).Ports...)
		}
	}
	for _, p := range append(all, mesh.Port{Number: 80, Protocol: mesh.HTTP}) {
		if p.CarriesHTTP() && !slices.ContainsFunc(out, func(q mesh.Port) bool { return q.Number == p.Number }) {
			out = append(out, p.ForRequests())
		}
	}
	return out
}
