package translate

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/world/owners"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/envoyfilter"
)

// Way is one way in at an ingress gateway: a server that ends TLS or lets it through, or all others of one port.
type Way struct {
	Bind string // the address that it is on; empty: all
	Port uint32
	// ServicePort is that of the first server, see [Way.ExposedPort].
	ServicePort uint32
	// Namespace is that of the gateway's pods; empty means the mesh's own.
	Namespace string
	// Name is its route configuration and its filter chain.
	Name string
	// TLS is nil for clear text. Names are the server names that connections ask for; none is any.
	TLS   *rule.Terminate
	Names []string
	// Server is the one that the way is made of; nil for clear text.
	Server *rule.Server
	// Passes: connections go through as their clients have encrypted them. Whole: connections are routed, and not requests.
	// Mesh: it is for callers of the mesh alone.
	Passes, Whole, Mesh bool
	// HTTP3 is the port by which clients reach it over UDP as well; 0: they do not. See OfferHTTP3.
	HTTP3 uint32
	Sites []Site
	// Settings are the gateway's. Routes depend on them.
	Settings rule.GatewaySettings
	// misdirected and unrouted are hosts of the port's other servers, which get 421 and 404. See [SeparateHosts].
	misdirected, unrouted []string
	// owners are those of the hosts on its port.
	owners *owners.Port
	rights rule.OwnedGateway
	// extensions, lax and unlisted are set by [Extend]. unlisted are the hosts without a site, for which inserted filters run too.
	extensions envoyfilter.Applied
	lax        bool
	unlisted   []string
	// copiesClaims is set if a JWT can add headers, and so select a route for a request that had none.
	copiesClaims bool
}

// Encrypted tells whether clients speak TLS there.
func (w *Way) Encrypted() bool { return w.TLS != nil || w.Passes }

// Site is a host of a way with the rules behind it.
type Site struct {
	Host mesh.Host
	// Redirect answers every request with its address in HTTPS.
	Redirect bool
	Routes   []Bound
	// redirectedBy is the server that sets Redirect.
	redirectedBy rule.Origin
	// redirectedFor are the namespaces whose servers or routes ask for Redirect, with repetitions.
	redirectedFor []string
	// httpsPort is where the gateway serves a plaintext site's host with TLS; 0 if it does not.
	httpsPort uint32
	// namespaces are those of the objects that name the host, with repetitions.
	namespaces []string
	// origin is the wildcard site from which hostOwners has split this one, if any.
	origin mesh.Host
	// patches are the route settings that apply to it, in order. [Extend] sets them.
	patches []envoyfilter.Route
}

// Bound are rules, and the gateway objects that bind them to a site.
type Bound struct {
	Rules *rule.Gated
	By    []mesh.ObjectName
	binding
	// tier numbers the groups of routes that merge: all routes of a lower tier come first.
	tier int
}

// Same tells whether two sites have the same rules.
func (s *Site) Same(o *Site) bool {
	return s.Host == o.Host && s.Redirect == o.Redirect && s.httpsPort == o.httpsPort && slices.EqualFunc(s.Routes, o.Routes, func(a, b Bound) bool {
		return a.Rules == b.Rules && a.tier == b.tier && a.grpcWeb == b.grpcWeb && slices.Equal(a.By, b.By)
	}) && reflect.DeepEqual(s.patches, o.patches)
}

// Refused is what of a gateway object is not served, and why.
type Refused struct {
	At  rule.Origin
	Why string
	// Host is set if the server loses only that one.
	Host mesh.Host
	// Reserved is set if hostOwners is the cause. At can then be a route.
	Reserved bool
}

// Ways puts the servers of all gateway objects together that one gateway is chosen by, in the order given: the first that
// takes a port or a host on it has it.
func Ways(fronts []*rule.Front) (ways []*Way, refused []Refused) {
	a := assembly{plaintext: map[*owners.Port]*Way{}, sites: map[siteOf]int{}, bound: map[boundAt]int{}, names: map[string]int{}}
	if len(fronts) > 0 && len(fronts[0].Owners.Table) > 0 {
		a.rights = fronts[0].Owners
		a.reservePorts(fronts)
	}
	for _, front := range fronts {
		for i := range front.Listen.Servers {
			a.server(front, &front.Listen.Servers[i])
		}
	}
	a.settleRedirects()
	a.reserveHosts()
	findHTTPSPorts(a.ways)
	for _, way := range a.ways {
		way.order()
	}
	return a.ways, a.refused
}

type assembly struct {
	ways      []*Way
	refused   []Refused
	owners    owners.Gateway
	rights    rule.OwnedGateway
	plaintext map[*owners.Port]*Way // shared by all plaintext servers of a port
	sites     map[siteOf]int
	bound     map[boundAt]int // indexes into the Routes of sites
	names     map[string]int  // how many TLS servers have a name
	// redirects are granted once all routes are known.
	redirects []redirect
	// hosts are those of the front that was looked at last.
	last  *rule.Front
	hosts *directory
}

func (a *assembly) server(front *rule.Front, s *rule.Server) {
	p, why := a.owners.ClaimPort(s)
	if p == nil {
		a.refused = append(a.refused, Refused{At: s.Origin, Why: why})
		return
	}
	if !s.Encrypted() {
		if a.plaintext[p] == nil {
			a.plaintext[p] = &Way{
				Bind: s.Bind, Port: s.Port, ServicePort: s.ServicePort, Name: "http." + portName(s.Bind, s.Port),
				Whole: s.Whole, Mesh: s.Mesh, owners: p,
			}
			a.ways = append(a.ways, a.plaintext[p])
		}
		a.bind(a.plaintext[p], front, s, s.Hosts)
		return
	}
	var hosts []rule.Pattern
	port := portName(s.Bind, s.Port)
	way := &Way{
		Bind: s.Bind, Port: s.Port, ServicePort: s.ServicePort, Name: a.tlsName(port, s),
		Server: s, TLS: s.TLS, Passes: s.Passes, Whole: s.Whole, owners: p, rights: a.rights,
	}
	for _, scope := range s.Hosts {
		if !a.mayUse(s.Origin, scope.Host, scope.Host != "*") { // * takes no connection from another server
			continue
		}
		if why := p.ClaimName(front.Listen.Claim(), s, scope.Host); why != "" {
			a.refused = append(a.refused, Refused{At: s.Origin, Why: why, Host: scope.Host})
			continue
		}
		hosts = append(hosts, scope)
		if !slices.Contains(way.Names, string(scope.Host)) {
			way.Names = append(way.Names, string(scope.Host))
		}
	}
	if len(hosts) == 0 {
		return
	}
	if slices.Contains(way.Names, "*") {
		way.Names = nil
	}
	a.ways = append(a.ways, way)
	a.bind(way, front, s, hosts)
}

// tlsName returns a unique name for a TLS server, in Istio's form. The name is part of the server's filter chain, so it must
// not depend on the server's position in its Gateway.
func (a *assembly) tlsName(port string, s *rule.Server) string {
	name := fmt.Sprintf("https.%s.%s.%s.%s", port, s.PortName, s.Object.Name, s.Object.Namespace)
	if a.names[name]++; a.names[name] > 1 {
		return fmt.Sprintf("%s#%d", name, a.names[name])
	}
	return name
}

// portName is that of a port on an address, or on all of them.
func portName(bind string, port uint32) string {
	if bind == "" {
		return fmt.Sprint(port)
	}
	return fmt.Sprintf("%s_%d", bind, port)
}

// bind puts the rules of a gateway object behind the hosts that a server serves.
func (a *assembly) bind(w *Way, front *rule.Front, s *rule.Server, scopes []rule.Pattern) {
	if s.Attached {
		a.attach(w, front, s)
		return
	}
	of := a.directory(front)
	for _, scope := range scopes {
		if s.Redirect && a.mayUse(s.Origin, scope.Host, false) {
			a.site(w, scope.Host, s.Object.Namespace)
			a.redirects = append(a.redirects, redirect{siteOf{w, scope.Host}, s, front.Listen.Since, s.Object.Namespace})
		}
		for _, entry := range of.meeting(scope.Host) {
			if scope.Namespace != "" && scope.Namespace != entry.rules.Object.Namespace {
				continue
			}
			common, ok := rule.Meet(entry.host, scope.Host)
			if !ok || !a.mayUse(entry.rules.Origin, common, false) {
				continue
			}
			claim := owners.Bind(front.Listen.Claim(), entry.rules.Claim(), common, scope.Namespace != "")
			if s.Redirect {
				a.redirects = append(a.redirects, redirect{siteOf{w, common}, s, claim.Since(), entry.rules.Object.Namespace})
			}
			a.addRoutes(siteOf{w, common}, s, entry.rules, claim)
		}
	}
}

// addRoutes binds the routes of either API to a site through a server. Routes that are bound twice keep the stronger claim.
func (a *assembly) addRoutes(to siteOf, s *rule.Server, routes *rule.Gated, claim owners.Binding) *Bound {
	a.claimHost(to.way, to.host, routes, claim)
	site, key := a.site(to.way, to.host, routes.Object.Namespace), boundAt{to, routes}
	at, known := a.bound[key]
	if !known {
		at, a.bound[key] = len(site.Routes), len(site.Routes)
		site.Routes = append(site.Routes, Bound{Rules: routes})
	}
	b := &site.Routes[at]
	if !known || claim.Stronger(b.claim) {
		b.claim, b.grpcWeb = claim, s.GRPCWeb
	}
	if !slices.Contains(b.By, s.Object) {
		b.By = append(b.By, s.Object)
	}
	return b
}

// site gives that of a host, made on first use, and records the namespaces that name it.
func (a *assembly) site(w *Way, host mesh.Host, namespaces ...string) *Site {
	key := siteOf{w, host}
	at, known := a.sites[key]
	if !known {
		at = len(w.Sites)
		a.sites[key], w.Sites = at, append(w.Sites, Site{Host: host})
	}
	w.Sites[at].namespaces = append(w.Sites[at].namespaces, namespaces...)
	return &w.Sites[at]
}

type boundAt struct {
	site  siteOf
	rules *rule.Gated
}

type siteOf struct {
	way  *Way
	host mesh.Host
}

// directory are the hosts that the rules behind a gateway object name. Among a thousand those for one host are found without a
// look at all of them.
type directory struct {
	all, wild []entry
	exact     map[mesh.Host][]entry
}

type entry struct {
	host  mesh.Host
	rules *rule.Gated
}

func (a *assembly) directory(front *rule.Front) *directory {
	if a.last == front {
		return a.hosts
	}
	d := &directory{exact: map[mesh.Host][]entry{}}
	for _, rules := range front.Routes {
		if !rules.Binds(front.Listen.Object) {
			continue
		}
		for _, host := range rules.Hosts {
			e := entry{host, rules}
			d.all = append(d.all, e)
			if strings.HasPrefix(string(host), "*") {
				d.wild = append(d.wild, e)
			} else {
				d.exact[host] = append(d.exact[host], e)
			}
		}
	}
	a.last, a.hosts = front, d
	return d
}

// meeting are those that a host may have something in common with.
func (d *directory) meeting(host mesh.Host) []entry {
	if strings.HasPrefix(string(host), "*") {
		return d.all
	}
	return slices.Concat(d.exact[host], d.wild)
}
