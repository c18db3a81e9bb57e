package config

import (
	"net/netip"
	"slices"
	"strings"

	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// tlsFields and tcpFields are those of a VirtualService's rules for whole connections.
var (
	tlsFields = append([]field{
		{path: "spec.tls.match.sniHosts", producer: allow, note: "Exact names, `*.SUFFIX` or `*`. Applies to ports named `tls-…` or `https-…`, and to ports that a match lists by number. On these ports the proxy waits up to 2 s for the client's first bytes before it connects to the server.",
			test: "translate testdata/connections.txtar"},
	}, connectionFields("spec.tls")...)
	tcpFields = append(connectionFields("spec.tcp"), field{path: "spec.tcp.match.sourceSubnet", producer: leave, note: "Ignored with a warning. Istio ignores it too.", test: "config TestIstioAcceptsAndIgnores"})
)

func connectionFields(of string) []field {
	return beneath([]string{of}, []field{
		{path: "match.port", standard: "any", producer: allow, test: "translate testdata/targets.txtar"},
		{path: "match.destinationSubnets", producer: skipMatch, standard: "any", note: "Matched against the host's virtual IP. Ignored at gateways.", test: "translate testdata/connections.txtar"},
		{path: "match.gateways", standard: "`spec.gateways`", producer: allow, test: "translate testdata/egress.txtar"},
		{path: "match.sourceNamespace", producer: skipMatch, standard: "any", note: "Each client gets only the matches whose source fields select it. If that leaves a client with no route, its traffic goes to the host as if there were no VirtualService.", test: "translate testdata/connections.txtar"},
		{path: "match.sourceLabels", producer: skipMatch, standard: "any", note: "Labels of the client's pod or WorkloadEntry, and the topology labels of its cluster, network, region and zone.", test: "translate/build TestSources"},
		{path: "route.destination.host", producer: allow, test: "translate testdata/rules.txtar"},
		{path: "route.destination.subset", standard: "all endpoints", producer: allow, test: "translate testdata/rules.txtar"},
		{path: "route.destination.port.number", standard: "the requested port, or the only port", producer: allow, test: "translate testdata/targets.txtar"},
		{path: "route.weight", standard: "1 for a single destination", producer: allow, test: "translate testdata/rules.txtar"},
	})
}

// connectionMatch is what matches of TCP and of TLS have in common.
type connectionMatch interface {
	GetPort() uint32
	GetDestinationSubnets() []string
	GetSourceNamespace() string
	GetSourceLabels() map[string]string
	GetGateways() []string
}

// tcpRoutes makes one rule for each match, as each is an alternative.
func (m *maker) tcpRoutes(r *istio.TCPRoute, i int) []rule.TCP {
	at := func(steps ...any) []any { return append([]any{"spec", "tcp", i}, steps...) }
	targets, ok := m.connectTo(r.Route, at)
	switch {
	case !ok:
		return nil
	case len(r.Match) > maxMatches:
		m.invalid(at("match"), "more than %d matches", maxMatches)
		return nil
	case len(r.Match) == 0:
		return []rule.TCP{{Origin: m.origin(at()...), Targets: targets}}
	}
	var out []rule.TCP
	for j, match := range r.Match {
		if match.GetSourceSubnet() != "" {
			m.warning(mesh.CodeNoEffect, at("match", j, "sourceSubnet"), "sourceSubnet is ignored, as in Istio, so the match applies to clients at every address")(
				"use sourceLabels or sourceNamespace; to restrict client addresses, use ipBlocks in an AuthorizationPolicy")
		}
		out = append(out, m.connection(match, targets, at("match", j)))
	}
	return out
}

// tlsRoutes are those of connections that clients encrypt themselves.
func (m *maker) tlsRoutes(r *istio.TLSRoute, i int) []rule.TCP {
	at := func(steps ...any) []any { return append([]any{"spec", "tls", i}, steps...) }
	targets, ok := m.connectTo(r.Route, at)
	if !ok {
		return nil
	}
	if n := len(r.Match); n == 0 || n > maxMatches {
		m.invalid(at("match"), "a tls route needs 1 to %d matches, not %d", maxMatches, n)("add a match with sniHosts")
		return nil
	}
	var out []rule.TCP
	for j, match := range r.Match {
		one := m.connection(match, targets, at("match", j))
		if n := len(match.GetSniHosts()); n == 0 || n > maxRouteHosts {
			m.invalid(at("match", j, "sniHosts"), "sniHosts needs 1 to %d names, not %d", maxRouteHosts, n)(`use "*" to match any SNI`)
		}
		for k, name := range match.GetSniHosts() {
			lower := strings.ToLower(name)
			if lower != "*" && !serverName(strings.TrimPrefix(lower, "*.")) {
				m.invalid(at("match", j, "sniHosts", k), "%q is not a valid SNI name", name)("use an exact name, or a wildcard such as *.example.com")
			}
			one.Names = append(one.Names, lower)
		}
		out = append(out, one)
	}
	return out
}

// connectTo are the destinations of a rule for connections.
func (m *maker) connectTo(route []*istio.RouteDestination, at func(...any) []any) (targets []rule.Target, ok bool) {
	if n := len(route); n == 0 || n > maxDestinations {
		m.invalid(at("route"), "a route needs 1 to %d destinations, not %d", maxDestinations, n)
		return nil, false
	}
	weights := make([]int32, len(route))
	for j, d := range route {
		weights[j] = d.GetWeight()
		targets = append(targets, m.target(d.GetDestination(), d.GetWeight(), at("route", j)))
	}
	m.checkWeights(weights, at("route"))
	return targets, true
}

func (m *maker) connection(match connectionMatch, targets []rule.Target, at []any) rule.TCP {
	steps := func(s ...any) []any { return append(slices.Clone(at), s...) }
	if match.GetPort() > 65535 {
		m.invalid(steps("port"), "port %d is not in 1..65535", match.GetPort())
	}
	out := rule.TCP{
		Origin: m.origin(at...), Port: match.GetPort(), Targets: targets,
		From: m.source(match.GetSourceNamespace(), match.GetSourceLabels(), match.GetGateways(), steps),
	}
	if len(match.GetDestinationSubnets()) > maxHosts {
		m.invalid(steps("destinationSubnets"), "more than %d subnets", maxHosts)
		return out
	}
	for k, subnet := range match.GetDestinationSubnets() {
		prefix, ok := subnetOf(subnet)
		if !ok {
			m.invalid(steps("destinationSubnets", k), "%q is not an IP address or CIDR range", subnet)("for example 10.0.0.0/8")
		}
		out.To = append(out.To, prefix)
	}
	return out
}

// subnetOf reads an address or a subnet.
func subnetOf(s string) (netip.Prefix, bool) {
	if prefix, err := netip.ParsePrefix(s); err == nil {
		return prefix.Masked(), true
	}
	address, err := netip.ParseAddr(s)
	if err != nil || address.Zone() != "" {
		return netip.Prefix{}, false
	}
	return netip.PrefixFrom(address, address.BitLen()), true
}

// serverName tells whether s is a lower-case name of DNS, which is what TLS clients ask for (RFC 6066 §3).
func serverName(s string) bool {
	if s == "" || len(s) > 253 {
		return false
	}
	for _, label := range strings.Split(s, ".") {
		if !mesh.IsLabel(label) {
			return false
		}
	}
	return true
}
