package disruption

import (
	"fmt"
	"slices"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/rule/admission"
	"isthmus.dev/isthmus/xds"
)

// decode returns the listener in a resource, or nil for the zero resource.
func decode(r xds.Resource) *listenerv3.Listener {
	if r.Body == nil {
		return nil
	}
	l := &listenerv3.Listener{}
	if err := r.Body.UnmarshalTo(l); err != nil {
		panic(fmt.Sprintf("decode listener %s: %v", r.Name, err)) // package translate encoded it
	}
	return l
}

// drained returns the filter chains of a listener whose connections Envoy closes. after is nil if the listener is removed.
func drained(before, after *listenerv3.Listener) []*listenerv3.FilterChain {
	out := slices.Clone(before.GetFilterChains())
	last := before.GetDefaultFilterChain()
	if updatesInPlace(before, after) {
		next := map[string]*listenerv3.FilterChain{}
		for _, c := range after.GetFilterChains() {
			next[c.GetName()] = c
		}
		out = slices.DeleteFunc(out, func(c *listenerv3.FilterChain) bool { return proto.Equal(c, next[c.GetName()]) })
		if proto.Equal(last, after.GetDefaultFilterChain()) {
			last = nil
		}
	}
	if last != nil {
		out = append(out, last)
	}
	return out
}

// updatesInPlace reports whether Envoy keeps a listener's unchanged filter chains. It follows supportUpdateFilterChain and
// filterChainOnlyChange in Envoy's source/common/listener_manager/listener_impl.cc.
func updatesInPlace(before, after *listenerv3.Listener) bool {
	if len(after.GetFilterChains()) == 0 { // a default filter chain does not count
		return false
	}
	frame := func(l *listenerv3.Listener) *listenerv3.Listener {
		l = proto.CloneOf(l)
		l.FilterChains, l.DefaultFilterChain, l.FilterChainMatcher = nil, nil, nil
		detects := func(f *listenerv3.ListenerFilter) bool { return strings.HasSuffix(f.GetName(), ".http_inspector") }
		if l.GetBindToPort() != nil && slices.ContainsFunc(l.ListenerFilters, detects) { // the agent removes these
			l.ListenerFilters, l.ListenerFiltersTimeout, l.ContinueOnListenerFiltersTimeout = nil, nil, false
		}
		return l
	}
	return proto.Equal(frame(before), frame(after))
}

// describeDrained describes the connections of the filter chains that Envoy drains.
func describeDrained(side Side, before, after *listenerv3.Listener) []string {
	var out []string
	var hosts map[string][]string
	if side == Gateway {
		hosts = translate.ChainHosts(before)
	}
	for _, c := range drained(before, after) {
		if what := carried(side, before, c); what != "" {
			out = append(out, what+" to "+destination(side, before, c, hosts[c.GetName()]))
		}
	}
	return out
}

// carried names the long-lived traffic of a filter chain. It is empty if the chain accepts no connection.
func carried(side Side, l *listenerv3.Listener, c *listenerv3.FilterChain) string {
	if len(c.GetFilters()) == 0 {
		return ""
	}
	what, last := "TCP connections", c.GetFilters()[len(c.GetFilters())-1].GetTypedConfig()
	if proxy := (&tcpproxyv3.TcpProxy{}); last.UnmarshalTo(proxy) == nil && proxy.GetCluster() == translate.BlackHole {
		return ""
	}
	if last.MessageIs(&hcmv3.HttpConnectionManager{}) {
		what = "WebSockets and HTTP streams"
	}
	switch {
	case l.GetAddress().GetSocketAddress().GetProtocol() == corev3.SocketAddress_UDP:
		return "HTTP/3 streams"
	case side == Inbound && c.GetTransportSocket() == nil && l.GetInternalListener() == nil:
		return "plaintext " + what
	}
	return what
}

// destination names where the connections of a filter chain go. hosts are the chain's SNI names at a gateway.
func destination(side Side, l *listenerv3.Listener, c *listenerv3.FilterChain, hosts []string) string {
	port, ok := translate.ChainPort(l, c)
	bridge, bridged := strings.CutSuffix(l.GetName(), admission.BridgeSuffix)
	switch {
	case bridged:
		return "Istio's gateway in " + strings.TrimPrefix(bridge, translate.EgressName(""))
	case side == Outbound:
		return outboundDestination(c.GetName())
	case !ok:
		return "ports without a Service"
	case len(hosts) == 1:
		return fmt.Sprintf("%s on port %d", hosts[0], port)
	case len(hosts) > 1:
		return fmt.Sprintf("%s (+%d more) on port %d", hosts[0], len(hosts)-1, port)
	case side == Inbound && strings.Contains(c.GetName(), "|"+admission.IstioKey):
		return fmt.Sprintf("port %d from Istio's proxies", port)
	case translate.ServesExports(l, c):
		return fmt.Sprintf("port %d by its clusterset name", port)
	}
	return fmt.Sprintf("port %d", port)
}

// outboundDestination reads the destination from the name of an outbound filter chain.
func outboundDestination(chain string) string {
	if chain == translate.Passthrough {
		return "addresses outside the mesh"
	}
	if parts := strings.Split(chain, "|"); len(parts) > 4 { // the Envoy cluster of a headless Service, then a workload
		if port, _, host, ok := translate.ClusterParts(strings.Join(parts[:4], "|")); ok {
			return "pods of " + translate.RouteName(host, port)
		}
	}
	hostPort, _, _ := strings.Cut(chain, "/")
	return hostPort
}
