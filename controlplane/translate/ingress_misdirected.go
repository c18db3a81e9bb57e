package translate

import (
	"bytes"
	"iter"
	"maps"
	"slices"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// SNI selects a TLS server, but Host selects the routes. Browsers reuse an HTTP/2 or HTTP/3 connection for every host that its
// certificate covers (RFC 9113, section 9.1.1), and any client can send a Host that differs from its SNI. A host belongs to
// the server that its SNI would select. Other servers respond 421, on which a browser opens a new connection.

// maxMisdirected limits the hosts that a server lists for one wildcard of its certificate. Beyond it, the server responds 421
// for the whole wildcard; otherwise N servers that share a certificate would hold N² hosts, and each change would touch all.
const maxMisdirected = 128

const statusOK, statusNotFound, statusMisdirected = 200, 404, 421

// serverNames returns the SNI names of an encrypted way.
func (w *Way) serverNames() []mesh.Host {
	if len(w.Names) == 0 {
		return []mesh.Host{"*"}
	}
	out := make([]mesh.Host, len(w.Names))
	for i, name := range w.Names {
		out[i] = mesh.Host(name)
	}
	return out
}

// wildcardsAbove yields the wildcards that include a host or a narrower wildcard, most specific first.
func wildcardsAbove(host mesh.Host) iter.Seq[mesh.Host] {
	return func(yield func(mesh.Host) bool) {
		for rest, more := strings.TrimPrefix(string(host), "*."), host != "*"; more; {
			wildcard := mesh.Host("*")
			if _, rest, more = strings.Cut(rest, "."); more {
				wildcard = mesh.Host("*." + rest)
			}
			if !yield(wildcard) {
				return
			}
		}
	}
}

// mostSpecific looks a host up as Envoy does among SNI names and among virtual hosts.
func mostSpecific[V any](byHost map[mesh.Host]V, host mesh.Host) (V, bool) {
	v, ok := byHost[host]
	if !ok {
		for wildcard := range wildcardsAbove(host) {
			if v, ok = byHost[wildcard]; ok {
				break
			}
		}
	}
	return v, ok
}

// tlsPort indexes the servers of one port.
type tlsPort struct {
	ways   []*Way
	owners map[mesh.Host]*Way
	sites  map[*Way]map[mesh.Host]Site
	// below are the SNI names and routed hosts within each wildcard.
	below map[mesh.Host][]mesh.Host
}

// SeparateHosts keeps the TLS servers of a port from serving each other's hosts. It removes such sites from the ways, and
// notes the hosts for which [IngressRoutes] responds 421. find is as for [Credentials].
func SeparateHosts(ways []*Way, find func(name string) *mesh.Credential) {
	ports := map[string]*tlsPort{}
	for _, w := range ways {
		// Without its certificate a server leaves its hosts to a wildcard server, unless it was to verify clients.
		if !w.Encrypted() || w.TLS != nil && w.TLS.CA == "" && Lacking(w.TLS, find) != "" {
			continue
		}
		name := portName(w.Bind, w.Port)
		if ports[name] == nil {
			ports[name] = &tlsPort{owners: map[mesh.Host]*Way{}, sites: map[*Way]map[mesh.Host]Site{}, below: map[mesh.Host][]mesh.Host{}}
		}
		ports[name].add(w)
	}
	for _, p := range ports {
		for _, w := range p.ways {
			if len(p.ways) > 1 && !w.Whole && Lacking(w.TLS, find) == "" {
				p.separate(w, find)
			}
		}
	}
}

func (p *tlsPort) add(w *Way) {
	p.ways, p.sites[w] = append(p.ways, w), make(map[mesh.Host]Site, len(w.Sites))
	for _, s := range w.Sites {
		p.sites[w][s.Host] = s
	}
	hosts := slices.Collect(maps.Keys(p.sites[w]))
	for _, name := range w.serverNames() {
		p.owners[name] = w
		if _, routed := p.sites[w][name]; !routed {
			hosts = append(hosts, name)
		}
	}
	for _, host := range hosts {
		for wildcard := range wildcardsAbove(host) {
			p.below[wildcard] = append(p.below[wildcard], host)
		}
	}
}

// separate decides about every host that the way's routes or its certificates could match.
func (p *tlsPort) separate(w *Way, find func(name string) *mesh.Credential) {
	statuses := map[mesh.Host]int{}
	decide := func(hosts ...mesh.Host) {
		for _, host := range hosts {
			statuses[host] = p.status(w, host)
		}
	}
	for _, name := range w.serverNames() {
		decide(name)
		decide(p.below[name]...)
	}
	if w.Server.Attached { // the Gateway API requires 421 whatever the certificate covers
		for name, owner := range p.owners {
			if owner.Server.Object == w.Server.Object {
				decide(name)
			}
		}
	}
	var crowded []mesh.Host
	for _, credential := range w.TLS.Credentials {
		for _, name := range find(credential).Hosts {
			host := mesh.Host(strings.ToLower(name))
			if !mesh.IsSubdomain(strings.TrimPrefix(string(host), "*.")) {
				continue // Envoy would reject it as a domain
			}
			if decide(host); len(p.below[host]) <= maxMisdirected {
				decide(p.below[host]...)
			} else if owner, _ := mostSpecific(p.owners, host); owner != w {
				crowded = append(crowded, host)
			}
		}
	}
	for _, host := range crowded {
		statuses[host] = statusMisdirected
	}
	w.Sites = slices.DeleteFunc(w.Sites, func(s Site) bool { return statuses[s.Host] != statusOK })
	for _, host := range slices.Sorted(maps.Keys(statuses)) {
		status := statuses[host]
		if _, own := p.sites[w][host]; status == statusOK && own || status == inheritedStatus(statuses, host) && status != statusMisdirected {
			continue
		}
		if status == statusNotFound {
			w.unrouted = append(w.unrouted, string(host))
		} else {
			w.misdirected = append(w.misdirected, string(host))
		}
	}
	if len(w.Names) == 0 { // routes for * would match the same hosts with a trailing dot
		for _, host := range slices.Concat(w.misdirected, w.unrouted) {
			if dotted := host + "."; !strings.HasSuffix(host, ".") && statuses[mesh.Host(dotted)] == 0 {
				w.unrouted = append(w.unrouted, dotted)
			} else if statuses[mesh.Host(dotted)] == statusOK { // a site of hostOwners
				w.Sites = slices.DeleteFunc(w.Sites, func(s Site) bool { return string(s.Host) == dotted })
				w.unrouted = append(w.unrouted, dotted)
			}
		}
	}
}

// inheritedStatus is what a host gets if it has no virtual host of its own.
func inheritedStatus(statuses map[mesh.Host]int, host mesh.Host) int {
	for wildcard := range wildcardsAbove(host) {
		if status, ok := statuses[wildcard]; ok {
			return status
		}
	}
	return statusNotFound
}

// status is 200 if w serves a host, 421 if only another server does, and 404 if none does.
func (p *tlsPort) status(w *Way, host mesh.Host) int {
	owner, _ := mostSpecific(p.owners, host)
	theirs, routed := mostSpecific(p.sites[owner], host)
	ours, shared := mostSpecific(p.sites[w], host)
	// Clients without SNI, such as some load balancers, cannot act on a 421. They are served where the result is the same.
	equivalent := shared && routed && !owner.Whole && verifiesLike(w.TLS, owner.TLS) &&
		slices.EqualFunc(ours.Routes, theirs.Routes, func(a, b Bound) bool { return a.Rules == b.Rules })
	switch {
	case equivalent:
		return statusOK
	case routed:
		return statusMisdirected
	case shared && !owner.Whole && owner.TLS.CA == "":
		return statusOK // the owner has no routes to take precedence, and no clients to keep out
	}
	return statusNotFound
}

// verifiesLike reports whether every client that a accepts also meets the client certificate requirements of b.
func verifiesLike(a, b *rule.Terminate) bool {
	return b.CA == "" || a.CA == b.CA && bytes.Equal(a.Context, b.Context)
}

// SameForeignHosts reports whether [SeparateHosts] noted the same hosts in both ways.
func (w *Way) SameForeignHosts(o *Way) bool {
	return slices.Equal(w.misdirected, o.misdirected) && slices.Equal(w.unrouted, o.unrouted) && slices.Equal(w.unlisted, o.unlisted)
}

// foreignHosts returns the virtual hosts for what [SeparateHosts] noted, as a fragment of a route configuration.
func (w *Way) foreignHosts() rule.Fragment {
	out := &routev3.RouteConfiguration{}
	if len(w.misdirected) > 0 {
		// Policies are for the new connection: a client would not retry after a 403.
		out.VirtualHosts = append(out.VirtualHosts, &routev3.VirtualHost{Name: "misdirected", Domains: w.misdirected, Routes: []*routev3.Route{{
			Name: "misdirected", Match: rule.AnyPath(), TypedPerFilterConfig: withoutPolicies(),
			Action: &routev3.Route_DirectResponse{DirectResponse: &routev3.DirectResponseAction{Status: statusMisdirected}},
		}}})
	}
	if len(w.unrouted) > 0 {
		out.VirtualHosts = append(out.VirtualHosts, &routev3.VirtualHost{Name: "unrouted", Domains: w.unrouted})
	}
	return rule.Encode(out)
}
