package ondemand

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	statevaluev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/set_filter_state/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	statev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/set_filter_state/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// A wildcard's listener reads the server's name from the Host header or the SNI, and rejects a client that sends no
// matching one. A copy for one name needs neither.

const (
	sniResolver   = "envoy.filters.network.sni_dynamic_forward_proxy"
	httpResolver  = "envoy.filters.http.dynamic_forward_proxy"
	anyHostSuffix = "/any-host"
)

// aliasCopy is one listener of an alias.
type aliasCopy struct {
	version  string // of the wildcardPort
	listener xds.Resource
	// routes names the route configuration of which the listener uses a copy, or is empty.
	routes string
}

func listenerName(address netip.Addr, port uint32) string { return fmt.Sprintf("%s_%d", address, port) }

// listenerAddress undoes listenerName. It is invalid for any other name.
func listenerAddress(name string) netip.AddrPort {
	address, port, _ := strings.Cut(name, "_")
	at, _ := netip.ParseAddrPort(net.JoinHostPort(address, port))
	return at
}

// renew replaces a.copies, reusing those whose original has not changed.
func (a *alias) renew(state xds.State, address netip.Addr) error {
	before := a.copies
	a.copies = make(map[uint32]aliasCopy, len(a.entry.Ports))
	for _, port := range a.entry.Ports {
		original, exists := state.Get(xds.ListenerType, listenerName(a.entry.VIP, port))
		_, occupied := state.Get(xds.ListenerType, listenerName(address, port))
		if !exists || occupied {
			continue
		}
		from := wildcardPort{listener: original}
		from.routes, _ = state.Get(xds.RouteType, fmt.Sprintf("%s:%d", a.entry.Host, port))
		from.cluster, _ = state.Get(xds.ClusterType, fmt.Sprintf(xdsname.OutboundPrefix+"%d||%s", port, a.entry.Host))
		c := before[port]
		if c.version != from.version() {
			var err error
			if c, err = from.copyFor(a.name, address); err != nil {
				return fmt.Errorf("listener %s: %w", original.Name, err)
			}
		}
		a.copies[port] = c
	}
	return nil
}

// wildcardPort is the resources of one port of a wildcard host. Only the listener must exist.
type wildcardPort struct{ listener, routes, cluster xds.Resource }

func (p wildcardPort) version() string {
	return p.listener.Version + p.routes.Version + p.cluster.Version
}

// plaintext reports whether Envoy originates no TLS. Without an SNI it would not know which name to verify.
func (p wildcardPort) plaintext() bool {
	c := &clusterv3.Cluster{}
	return p.cluster.Body.UnmarshalTo(c) == nil && c.TransportSocket == nil
}

// matchesAuthority reports whether a route depends on the Host header.
func (p wildcardPort) matchesAuthority() bool {
	routes := &routev3.RouteConfiguration{}
	_ = p.routes.Body.UnmarshalTo(routes) // missing routes match nothing
	for _, host := range routes.VirtualHosts {
		for _, route := range host.Routes {
			if slices.ContainsFunc(route.GetMatch().GetHeaders(), func(h *routev3.HeaderMatcher) bool { return h.Name == ":authority" }) {
				return true
			}
		}
	}
	return false
}

func (p wildcardPort) copyFor(name string, address netip.Addr) (aliasCopy, error) {
	c, l := aliasCopy{version: p.version()}, &listenerv3.Listener{}
	if err := p.listener.Body.UnmarshalTo(l); err != nil {
		return c, err
	}
	socket := l.GetAddress().GetSocketAddress()
	if socket == nil || l.DefaultFilterChain == nil {
		return c, errors.New("it has no IP address or no default filter chain")
	}
	socket.Address, l.Name = address.String(), listenerName(address, socket.GetPortValue())
	pin, err := pinHost(name)
	if err != nil {
		return c, err
	}
	chains := append(slices.Clone(l.FilterChains), l.DefaultFilterChain)
	var bySNI []*listenerv3.Filter
	diverted := false // a route leads elsewhere, for example to an egress gateway
	for _, chain := range chains {
		routes, err := p.acceptAnyHost(chain)
		if err != nil {
			return c, err
		}
		if routes != "" {
			c.routes = routes
			chain.Filters = slices.Insert(chain.Filters, 0, pin)
		} else if slices.ContainsFunc(chain.Filters, func(f *listenerv3.Filter) bool { return f.Name == sniResolver }) {
			chain.Filters = slices.Insert(chain.Filters, 0, pin)
			bySNI = chain.Filters
		} else if chain.Name != l.DefaultFilterChain.Name {
			diverted = true
		}
	}
	if bySNI != nil && !diverted && p.plaintext() {
		for _, chain := range chains {
			if chain.Name == l.DefaultFilterChain.Name {
				chain.Filters = bySNI
			}
		}
	}
	c.listener, err = xds.New(l.Name, l)
	return c, err
}

// pinHost returns the filter that tells Envoy's dynamic forward proxy which name to resolve.
func pinHost(name string) (*listenerv3.Filter, error) {
	text := &corev3.DataSource{Specifier: &corev3.DataSource_InlineString{InlineString: strings.ReplaceAll(name, "%", "%%")}}
	config, err := anypb.New(&statev3.Config{OnNewConnection: []*statevaluev3.FilterStateValue{{
		Key: &statevaluev3.FilterStateValue_ObjectKey{ObjectKey: "envoy.upstream.dynamic_host"},
		Value: &statevaluev3.FilterStateValue_FormatString{FormatString: &corev3.SubstitutionFormatString{
			Format: &corev3.SubstitutionFormatString_TextFormatSource{TextFormatSource: text},
		}},
	}}})
	return &listenerv3.Filter{
		Name: "envoy.filters.network.set_filter_state", ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: config},
	}, err
}

// acceptAnyHost makes a chain that resolves the Host header use the routes of forAnyHost. It returns the name of the
// original routes, or "" for any other chain.
func (p wildcardPort) acceptAnyHost(chain *listenerv3.FilterChain) (routes string, err error) {
	for _, f := range chain.Filters {
		m := &hcmv3.HttpConnectionManager{}
		if !f.GetTypedConfig().MessageIs(m) {
			continue
		}
		if err := f.GetTypedConfig().UnmarshalTo(m); err != nil {
			return "", err
		}
		resolves := slices.ContainsFunc(m.HttpFilters, func(f *hcmv3.HttpFilter) bool { return f.Name == httpResolver })
		if !resolves || m.GetRds() == nil {
			break
		}
		routes = m.GetRds().RouteConfigName
		m.GetRds().RouteConfigName += anyHostSuffix
		if !p.matchesAuthority() { // routes match it without the port
			m.StripPortMode = nil // the Host header may be signed
		}
		return routes, anypb.MarshalFrom(f.GetTypedConfig(), m, proto.MarshalOptions{Deterministic: true})
	}
	return "", nil
}

// forAnyHost copies a wildcard's route configuration, so that its routes apply whatever the Host header is.
func forAnyHost(original xds.Resource) (xds.Resource, error) {
	routes := &routev3.RouteConfiguration{}
	if err := original.Body.UnmarshalTo(routes); err != nil {
		return xds.Resource{}, err
	}
	routes.Name += anyHostSuffix
	if len(routes.VirtualHosts) == 1 {
		routes.VirtualHosts[0].Domains = []string{"*"}
	}
	return xds.New(routes.Name, routes)
}
