package owners

import (
	"fmt"
	"iter"
	"maps"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Gateway has the owners of one gateway proxy's ports and hosts. Servers make their claims oldest first. The zero value
// is empty.
type Gateway struct{ ports []*Port }

// WithTable returns the Gateways of a proxy with the hostOwners that apply there. It does not modify fronts.
func WithTable(fronts []*rule.Front, m *rule.Mesh, proxy *mesh.Workload) []*rule.Front {
	if len(m.Owners()) == 0 {
		return fronts
	}
	table := rule.OwnedGateway{Table: m.Owners(), Exempt: append(m.Roots(), proxy.Name.Namespace)}
	out := make([]*rule.Front, len(fronts))
	for i, front := range fronts {
		out[i] = &rule.Front{Listen: front.Listen, Routes: front.Routes, Owners: table}
	}
	return out
}

// Port is a port that a server has claimed.
type Port struct {
	// first decides the protocol and the bind address.
	first *rule.Server
	// names has the TLS server of each SNI name, which may be a wildcard.
	names map[mesh.Host]*rule.Server
	// routed has the oldest route of each host at each TLS server. Plaintext servers share their routes, under nil.
	routed map[mesh.Host]map[*rule.Server]Binding
}

// ClaimPort returns the port of a server, or why the server cannot use it.
func (g *Gateway) ClaimPort(s *rule.Server) (p *Port, why string) {
	at := slices.IndexFunc(g.ports, func(p *Port) bool {
		return p.first.Port == s.Port && (p.first.Bind == s.Bind || p.first.Bind == "" || s.Bind == "")
	})
	if at < 0 {
		p = &Port{first: s, names: map[mesh.Host]*rule.Server{}, routed: map[mesh.Host]map[*rule.Server]Binding{}}
		g.ports = append(g.ports, p)
		return p, ""
	}
	switch first := g.ports[at].first; {
	case first.Bind != s.Bind:
		return nil, fmt.Sprintf("port %d is already used by %s with a different bind address", s.Port, where(first, s))
	case first.Form() != s.Form() && !(sharesWithTLS(first) && sharesWithTLS(s)):
		return nil, fmt.Sprintf("port %d already serves %s, as set by %s, and cannot also serve %s",
			s.Port, first.Form(), where(first, s), s.Form())
	}
	return g.ports[at], ""
}

// sharesWithTLS reports whether a server can share a port with TLS servers. Inside the mesh's mTLS, a gateway tells requests from
// a TLS handshake by the first bytes, which a TCP client may never send.
func sharesWithTLS(s *rule.Server) bool { return s.Encrypted() || s.Mesh && !s.Whole }

// where names a server as seen from another.
func where(s, from *rule.Server) string {
	if s.Object == from.Object {
		return s.Path
	}
	return s.Object.String()
}

// ClaimName gives an SNI name to a TLS server of a Gateway, or returns why it cannot have it.
func (p *Port) ClaimName(gateway mesh.Claim, s *rule.Server, name mesh.Host) (why string) {
	if other := p.names[name]; other != nil && other != s {
		return fmt.Sprintf("host %s on port %d is already served by %s", name, s.Port, where(other, s))
	}
	for host, b := range p.diverted(s, name) {
		if b.holdsAgainst(gateway) {
			return p.routedBy(host, b)
		}
	}
	p.names[name] = s
	return ""
}

// ClaimRedirect returns why a Gateway may not redirect a host to HTTPS, or "". s is as for [Port.Route].
func (p *Port) ClaimRedirect(gateway mesh.Claim, s *rule.Server, host mesh.Host) (why string) {
	if b, routed := p.routed[host][s]; routed && b.holdsAgainst(gateway) {
		return p.routedBy(host, b)
	}
	return ""
}

func (p *Port) routedBy(host mesh.Host, b Binding) string {
	return fmt.Sprintf("host %s on port %d is routed by %s, which is older", host, p.first.Port, b.Route.Object)
}

// Route records that a TLS server, or for nil the plaintext ones, have a route for a host.
func (p *Port) Route(s *rule.Server, host mesh.Host, b Binding) {
	if p.routed[host] == nil {
		p.routed[host] = map[*rule.Server]Binding{}
	}
	if had, ok := p.routed[host][s]; !ok || older(b, had) < 0 {
		p.routed[host][s] = b
	}
}

// Holder returns the route of another server that keeps a route for TLS connections from using an SNI name. Such a
// route matches its own names, which can be more specific than those of any server.
func (p *Port) Holder(s *rule.Server, name mesh.Host, route Binding) (holder mesh.ObjectName, held bool) {
	for _, b := range p.diverted(s, name) {
		if b.Namespace != route.Namespace && b.holdsAgainst(route.claim()) {
			return b.Route.Object, true
		}
	}
	return mesh.ObjectName{}, false
}

// diverted yields the routed hosts of other servers whose connections s would get by matching an SNI name.
func (p *Port) diverted(s *rule.Server, name mesh.Host) iter.Seq2[mesh.Host, Binding] {
	return func(yield func(mesh.Host, Binding) bool) {
		for _, host := range p.routedWithin(name) {
			listed, serving := p.serverFor(host)
			if serving == nil || covers(name, listed) {
				continue // the server's own name is at least as specific
			}
			var routes []Binding
			for other, b := range p.routed[host] {
				if other != s && other != nil && (other.Whole && host == name || !other.Whole && other == serving) {
					routes = append(routes, b)
				}
			}
			if len(routes) > 0 && !yield(host, slices.MinFunc(routes, older)) {
				return
			}
		}
	}
}

// routedWithin returns the hosts that a name covers and that may have a route, sorted.
func (p *Port) routedWithin(name mesh.Host) []mesh.Host {
	if !rule.IsWildcard(name) {
		return []mesh.Host{name}
	}
	if listed, serving := p.serverFor(name); serving == nil || listed == name {
		return nil // no wider server has connections to lose
	}
	hosts := slices.DeleteFunc(slices.Collect(maps.Keys(p.routed)), func(h mesh.Host) bool { return !covers(name, h) })
	slices.Sort(hosts)
	return hosts
}

// serverFor returns the most specific SNI name that covers a host, with its server, or nil.
func (p *Port) serverFor(host mesh.Host) (mesh.Host, *rule.Server) {
	if s := p.names[host]; s != nil {
		return host, s
	}
	for i := 1; i <= len(host); i++ {
		if s := p.names["*"+host[i:]]; s != nil {
			return "*" + host[i:], s
		}
	}
	return "", nil
}

func covers(name, host mesh.Host) bool {
	common, ok := rule.Meet(host, name)
	return ok && common == host
}
