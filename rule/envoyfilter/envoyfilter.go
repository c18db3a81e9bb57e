// Package envoyfilter is what an EnvoyFilter compiles to: HTTP filters to insert, settings of routes, and a few settings of listeners.
// Encoded messages have only fields that package config has checked. See docs/design/xds.md#envoyfilter.
//
// Settings may name no file and no internal Envoy cluster, which would expose the proxy's keys or its control connection. Lua can
// reach both, so it needs an administrator's consent. Hosts that Istio merges stay separate, because merging would spread disabled:
// true too. A security filter that cannot run denies traffic. One that matches nothing is only reported, because the safe order is to
// apply a filter before its route.
package envoyfilter

import (
	"cmp"
	"slices"
	"strings"
)

// The codes of findings, which mesh.Codes describes.
const (
	CodeLua        = "ISM0160"
	CodeHeaderCase = "ISM0161"
	CodeMisses     = "ISM0162"
)

// Extension is one EnvoyFilter.
type Extension struct {
	Priority int32
	Filters  []Filter
	Routes   []Route
	Tunings  []Tuning
	// Servers are the hosts of the mesh that its filters call.
	Servers []Server
	// Lua and HeaderCase are the paths of the first fields that need those mesh settings; empty if none does.
	Lua, HeaderCase string
	// Invalid is set for a stored object that does not compile. Its Filters then only say where it has guards.
	Invalid bool
}

// Kind is the type of an HTTP filter.
type Kind string

// The kinds.
const (
	Authorization Kind = "ext_authz"
	JWT           Kind = "jwt_authn"
	RateLimit     Kind = "local_ratelimit"
	Lua           Kind = "lua"
)

// Message is an encoded Envoy message.
type Message struct {
	TypeURL string
	Value   []byte
}

// Patch identifies an entry of configPatches.
type Patch struct{ Object, Path string }

// Filter is an HTTP filter to insert.
type Filter struct {
	Match
	Patch
	Name   string
	Kind   Kind
	Config Message
	// Anchor is the filter that it precedes, or with After follows. Without an anchor it comes first.
	Anchor string
	After  bool
	// Disabled filters run only for the routes that configure them.
	Disabled bool
}

// Guards reports whether the filter may deny requests for the sake of security.
func (f Filter) Guards() bool { return f.Kind != RateLimit }

// Level is the part of a route configuration that a [Route] applies to.
type Level int

// The levels, from the least specific.
const (
	OfConfiguration Level = iota
	OfHost
	OfRoute
)

// Route has header changes and per-route settings of filters.
type Route struct {
	Match
	Patch
	Level Level
	// Fields are those of a Route, at every level.
	Fields []byte
	// Disables has the filters that it configures, by name. The value is true for those that it disables with a FilterConfig.
	Disables map[string]bool
	// Enables are the filters that it configures without disabling them in any way.
	Enables []string
}

// Tuning has settings of listeners. Each field is a part of the named message, or nil.
type Tuning struct {
	Match
	HTTPConnectionManager, Listener, TLSParameters, ProxyProtocol []byte
}

// Server is a port of a host that a filter calls.
type Server struct {
	Path string
	Host string
	Port uint32
	GRPC bool
}

// Prefix starts the names of inserted filters in xDS, so that per-route settings cannot reach a filter of Isthmus.
const Prefix = "envoyfilter."

// Match says where a patch applies. An empty field matches everything, apart from the first two.
type Match struct {
	Gateways, Sidecars bool
	Port               uint32
	SNI                string
	// Gateway is NAMESPACE/NAME. PortName is that of its server.
	Gateway, PortName string
	// Host is that of a gateway's virtual host, and Route the name of a route.
	Host, Route string
	// AnyDomain is set if Host may be any domain of the virtual host, and not only the one that names it.
	AnyDomain bool
	// Action is ROUTE, REDIRECT or DIRECT_RESPONSE.
	Action string
}

// Place is a filter chain for HTTP, with its route configuration.
type Place struct {
	Gateway bool
	// Ports are the one on which the proxy or application listens, and those of its Services. Istio matches some fields with
	// one and some with the other, and our gateways may listen on other ports than Istio's.
	Ports []uint32
	SNI   []string
	// Server is the Gateway of a TLS server, as NAMESPACE/NAME.
	Server, PortName string
}

func is[T comparable](want, have T) bool {
	var anything T
	return want == anything || want == have
}

// For reports whether the patch applies to a kind of proxy.
func (m Match) For(gateway bool) bool { return gateway && m.Gateways || !gateway && m.Sidecars }

// At reports whether the patch applies to a place, or to some of its routes.
func (m Match) At(p Place) bool {
	return m.For(p.Gateway) && (m.Port == 0 || slices.Contains(p.Ports, m.Port)) && (m.SNI == "" || slices.Contains(p.SNI, m.SNI)) &&
		is(m.Gateway, p.Server) && is(m.PortName, p.PortName)
}

// OnHost reports whether the patch applies to a gateway's virtual host.
func (m Match) OnHost(host string) bool { return is(m.Host, host) }

// istioRouteName turns our name for an HTTPRoute's unnamed rule, NAMESPACE/NAME[INDEX], into Istio's.
var istioRouteName = strings.NewReplacer("/", ".", "[", ".", "]", "")

// OnRoute reports whether the patch applies to a route.
func (m Match) OnRoute(name, action string) bool {
	return (is(m.Route, name) || m.Route == istioRouteName.Replace(name)) && is(m.Action, action)
}

// For reports whether any patch applies to a kind of proxy.
func (e *Extension) For(gateway bool) bool {
	return slices.ContainsFunc(e.Filters, func(f Filter) bool { return f.For(gateway) }) ||
		slices.ContainsFunc(e.Routes, func(r Route) bool { return r.For(gateway) }) ||
		slices.ContainsFunc(e.Tunings, func(t Tuning) bool { return t.For(gateway) })
}

// Guards reports whether it has a guard for a kind of proxy. e may be nil.
func (e *Extension) Guards(gateway bool) bool {
	return e != nil && slices.ContainsFunc(e.Filters, func(f Filter) bool { return f.For(gateway) && f.Guards() })
}

// Hosts returns those of Servers. e may be nil.
func (e *Extension) Hosts() (hosts []string) {
	if e != nil {
		for _, s := range e.Servers {
			hosts = append(hosts, s.Host)
		}
	}
	return hosts
}

// Applied is what applies at one place, in the order in which Istio applies patches.
type Applied struct {
	// Stages has the filters by their position among those of Isthmus.
	Stages  [stages][]Filter
	Routes  []Route
	Tunings []Tuning
}

// At returns what applies at a place. all has the root namespace's first, and the older before the newer.
func At(all []*Extension, p Place) (out Applied) {
	all = slices.Clone(all)
	slices.SortStableFunc(all, func(a, b *Extension) int { return cmp.Compare(a.Priority, b.Priority) })
	var filters []Filter
	for _, e := range all {
		filters, out.Routes, out.Tunings = at(filters, e.Filters, p), at(out.Routes, e.Routes, p), at(out.Tunings, e.Tunings, p)
	}
	out.Stages = order(filters)
	return out
}

func at[T interface{ At(Place) bool }](out, patches []T, p Place) []T {
	for _, patch := range patches {
		if patch.At(p) {
			out = append(out, patch)
		}
	}
	return out
}

// Filters returns the filters of all stages.
func (a *Applied) Filters() []Filter { return slices.Concat(a.Stages[:]...) }
