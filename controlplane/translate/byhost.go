package translate

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
	"isthmus.dev/isthmus/xds/tuning"
)

// With routeByHost, the agent hands a connection to the listener of the host that it names. No resource here names a host.
// See docs/design/xds.md#routing-by-host.

const splitterStat = mesh.OutboundListeners + "_by_host"

// addressLife is the age at which a client is asked to reconnect, after its requests in flight. A connection is bound to the
// address that the client has resolved, and the sidecar hides the close by which a server that moves would end it.
const addressLife = 10 * time.Second

// reconnectWait is how long an HTTP/2 client then has to close the connection itself. Afterwards Envoy closes it as soon as the
// last response is written. The client's next WINDOW_UPDATE then causes a reset, which discards that response's unsent end.
const reconnectWait = time.Hour

// ByHostFacts returns what agents must know to find the host by name, possibly with repetitions.
func (h *Host) ByHostFacts() (out []hostload.Fact) {
	if !h.Self.Protocols.RouteByHost {
		return nil
	}
	out = h.rawPodPorts()
	if !h.VIP.IsValid() {
		return out
	}
	_, domain, _ := strings.Cut(string(h.Name), ".")
	direct := true
	for _, definition := range append([]*Host{h}, h.Rivals...) {
		direct = direct && definition.keepsAddress()
		for _, p := range definition.Ports {
			if p.Protocol.IsHTTP() {
				out = append(out, hostload.Fact{Kind: hostload.HTTPPort, Port: p.Number})
			}
			if !p.CarriesHTTP() && !p.TLS || p.Detect && definition.Outside != nil && len(definition.Outside.Ranges) > 0 {
				out = append(out, hostload.Fact{Kind: hostload.RawPort, Port: p.Number})
			}
			switch {
			case h.RoutesOnly:
				out = append(out, hostload.Fact{Kind: hostload.Routed, Name: string(h.Name), Port: p.Number})
			case h.Outside == nil && p.CarriesHTTP():
				out = append(out, hostload.Fact{Kind: hostload.Domain, Name: domain, Port: p.Number})
			case h.Outside != nil && p.TLS:
				out = append(out, hostload.Fact{Kind: hostload.TLSPort, Port: p.Number})
			}
		}
	}
	if direct {
		out = append(out, hostload.Fact{Kind: hostload.Direct, Name: string(h.Name)})
	}
	return out
}

// rawPodPorts returns the ports at which clients can send a headless Service's pods anything but HTTP and TLS.
func (h *Host) rawPodPorts() (out []hostload.Fact) {
	if h.ClusterSet || len(h.Exporters) == 0 || h.Exporters[0].Local == nil || !h.Exporters[0].Local.Headless {
		return nil
	}
	for _, p := range h.Ports {
		if !p.Protocol.IsHTTP() && !p.TLS {
			out = append(out, hostload.Fact{Kind: hostload.RawPort, Port: cmp.Or(p.TargetPort, p.Number)})
		}
	}
	return out
}

// keepsAddress reports whether the host has the resolution NONE, and no rule that passing its traffic through would evade.
func (h *Host) keepsAddress() bool {
	if h.Outside == nil || !h.Outside.NoResolution {
		return false
	}
	wraps := func(s rule.Settings) bool { return s.TLS != nil || s.Tunnel != nil }
	return h.Rules == nil || len(h.Rules.Traffic) == 0 &&
		!slices.ContainsFunc(h.Rules.Policies, func(w rule.Written[rule.Policy]) bool { return slices.ContainsFunc(w.Rule.All(), wraps) })
}

// namedPorts matches the connections that the agent routes by host.
func namedPorts(numbers []uint32, f families) *branch {
	ports := map[string]*choice{}
	for _, number := range numbers {
		ports[strconv.Itoa(int(number))] = take(xds.OnDemandCluster)
	}
	return when(notLinkLocal(f), nested(byPort(nil, ports)))
}

func notLinkLocal(f families) *predicate { return negated(within(nil, f.linkLocal()...).Predicate) }

// transparentManager changes as little of a request as it can.
func transparentManager(stat, routes string) *hcmv3.HttpConnectionManager {
	settings := rule.Protocols{PreserveHeaderCase: true, NoCodeStats: true}
	m := connectionManager(stat, routes, rule.Paths{}, settings)
	m.NormalizePath, m.GenerateRequestId, m.Http2ProtocolOptions = no(), no(), tuning.OwnApplicationHTTP2()
	m.HttpFilters = []*hcmv3.HttpFilter{httpFilter(routerFilter, router(settings))}
	m.CommonHttpProtocolOptions.MaxConnectionDuration, m.Http1SafeMaxConnectionDuration = duration(addressLife), true
	m.DrainTimeout = duration(reconnectWait)
	return m
}

// splitterListener returns each request to the agent. It leaves counting to the next listener.
func splitterListener(closed bool) *listenerv3.Listener {
	m := transparentManager(splitterStat, "")
	m.RouteSpecifier = &hcmv3.HttpConnectionManager_RouteConfig{RouteConfig: &routev3.RouteConfiguration{
		ValidateClusters: no(),
		VirtualHosts: []*routev3.VirtualHost{{
			Name: hostload.Splitter, Domains: []string{"*"},
			Routes: []*routev3.Route{untimedRoute(rule.AnyPath(), hostload.Splitter)},
		}},
	}}
	if closed { // Istio's status for an unknown host
		refused := flagged("UC")
		refused.GetResponseFlagFilter().Flags = []string{"UC", "UF"}
		m.LocalReplyConfig = &hcmv3.LocalReplyConfig{Mappers: []*hcmv3.ResponseMapper{{Filter: refused, StatusCode: u32(502)}}}
	}
	l := &listenerv3.Listener{DefaultFilterChain: &listenerv3.FilterChain{Name: hostload.Splitter, Filters: managed(m)}}
	fromAgent(l, hostload.Splitter, hostload.Socket).UseOriginalDst = nil
	return l
}

// splitterCluster has one connection pool for each client connection and Host: Envoy's key of a pool includes the PROXY header
// and the SNI, even without TLS. The agent recognizes these connections by the header's version.
func splitterCluster() *clusterv3.Cluster {
	c := agentCluster(hostload.Splitter, splitterStat, corev3.ProxyProtocolConfig_V2)
	options := clientsProtocol()
	options.UpstreamHttpProtocolOptions = &corev3.UpstreamHttpProtocolOptions{AutoSni: true}
	c.TypedExtensionProtocolOptions = map[string]*anypb.Any{string(proto.MessageName(options)): pack(options)}
	return c
}

// clientsProtocol sends a request with the HTTP version and the header case that its client used.
func clientsProtocol() *httpv3.HttpProtocolOptions {
	http1 := &corev3.Http1ProtocolOptions{EnableTrailers: true, HeaderKeyFormat: headerCase(rule.Protocols{PreserveHeaderCase: true})}
	return &httpv3.HttpProtocolOptions{
		CommonHttpProtocolOptions: &corev3.HttpProtocolOptions{
			MaxHeadersCount: u32(resilience.HeaderFields), MaxResponseHeadersKb: u32(resilience.HeaderKB),
		},
		UpstreamProtocolOptions: &httpv3.HttpProtocolOptions_UseDownstreamProtocolConfig{
			UseDownstreamProtocolConfig: &httpv3.HttpProtocolOptions_UseDownstreamHttpConfig{
				HttpProtocolOptions: http1, Http2ProtocolOptions: tuning.ApplicationHTTP2(),
			},
		},
	}
}

func untimedRoute(match *routev3.RouteMatch, cluster string) *routev3.Route {
	action := &routev3.RouteAction{ClusterSpecifier: &routev3.RouteAction_Cluster{Cluster: cluster}, Timeout: duration(0)}
	return &routev3.Route{Match: match, Action: &routev3.Route_Route{Route: action}}
}

// openPorts returns the TCP ports of a ServiceEntry without addresses. Their clients name no host, so only the port can match.
func (h *Host) openPorts() []mesh.Port {
	if !h.Self.Protocols.RouteByHost || h.Outside == nil || h.Dynamic() || len(h.Outside.Claimed())+len(h.Outside.Ranges) > 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(h.Ports), func(p mesh.Port) bool { return p.CarriesHTTP() || p.TLS })
}

// open adds the open ports of the client's namespace and of the root namespaces. Another tenant must not get its connections.
func (r *Ranges) open(hosts []*Host, view string, find Lookup) {
	namespace, _, _ := strings.Cut(view, "/")
	var entries []*Host
	for _, h := range hosts {
		if h = h.In(view); len(h.openPorts()) > 0 && h.Sees(view) && (h.Service.Namespace == namespace || h.Outside.Root) {
			entries = append(entries, h)
		}
	}
	slices.SortStableFunc(entries, func(a, b *Host) int { return mesh.CompareClaims(namespace, a.Outside.Claim(), b.Outside.Claim()) })
	r.ports = map[string]*choice{}
	for _, h := range entries {
		for _, p := range h.openPorts() {
			if number := strconv.Itoa(int(p.Number)); r.ports[number] == nil {
				chain := rangeChain(h, p, h.keepsAddress(), view, find)
				r.ports[number], r.portChains = take(chain.Name), append(r.portChains, chain)
			}
		}
	}
}
