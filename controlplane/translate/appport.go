package translate

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/config/common/mutation_rules/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds/tuning"
	"isthmus.dev/isthmus/xds/xdsname"
)

// appPort is a port of the sidecar's application. If Services disagree about its protocol, it serves each of them: ALPN
// separates HTTP from TCP, and the content type separates gRPC from other HTTP.
//
// Envoy closes the connections of a filter chain that changes. What depends on the set of Services therefore belongs in
// the matcher, the routes and the clusters, and not in a chain or its name.
type appPort struct {
	number uint32
	// services are those that declare a protocol, and detected those that do not. Each list is sorted by name.
	services map[mesh.Protocol][]*mesh.Service
	detected []*mesh.Service
	// listener is the protocol that a Sidecar's ingress listener declares, where no Service declares one.
	listener mesh.Protocol
	// detects is set if clients can send both requests and opaque bytes.
	detects bool
	grpcWeb bool
	// closed is set if a Sidecar demands TLS that the proxy cannot terminate.
	closed bool
	// endpoint is where the application listens, as in [rule.Ingress].
	endpoint netip.AddrPort
	// idle is the idle timeout that a DestinationRule sets for connections to the application; 0 if none does.
	idle time.Duration
	// clientProtocol and originalPath are those of [Delivery].
	clientProtocol, originalPath bool
}

// appPorts returns the target ports of a workload's Services, sorted.
func appPorts(w *mesh.Workload, services []*mesh.Service) []*appPort {
	byNumber := map[uint32]*appPort{}
	for _, svc := range services {
		for _, p := range svc.Ports {
			n := svc.TargetPortAt(w, p)
			if n == 0 || slices.Contains(proxyPorts, n) {
				continue // the workload has no port of that name, or the sidecar would connect to itself
			}
			if byNumber[n] == nil {
				byNumber[n] = &appPort{number: n, services: map[mesh.Protocol][]*mesh.Service{}}
			}
			byNumber[n].add(svc, p)
		}
	}
	var out []*appPort
	for _, n := range slices.Sorted(maps.Keys(byNumber)) {
		out = append(out, byNumber[n])
	}
	return out
}

func (p *appPort) add(svc *mesh.Service, port mesh.Port) {
	protocol := port.Protocol
	if !protocol.IsHTTP() {
		protocol = mesh.TCP
	}
	if p.grpcWeb = p.grpcWeb || port.GRPCWeb; port.Detect {
		p.detected, p.detects = append(p.detected, svc), true
	} else {
		p.services[protocol] = append(p.services[protocol], svc)
	}
}

// withListeners applies a Sidecar's ingress listeners. A Service's protocol takes precedence, because its clients follow that.
func withListeners(ports []*appPort, listeners []rule.Ingress, lax bool) []*appPort {
	for _, l := range listeners {
		if lax && l.TLS {
			continue
		}
		if lax && l.NoAddress {
			l.Endpoint = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), l.Endpoint.Port())
		}
		at, found := slices.BinarySearchFunc(ports, l.Port.Number, func(p *appPort, n uint32) int { return cmp.Compare(p.number, n) })
		if !found {
			ports = slices.Insert(ports, at, &appPort{number: l.Port.Number, detects: l.Port.Detect})
		}
		p := ports[at]
		p.closed = l.TLS
		if p.endpoint = l.Endpoint; len(p.services) == 0 && !l.Port.Detect {
			p.listener, p.grpcWeb = l.Port.Protocol, l.Port.GRPCWeb
		}
	}
	return ports
}

func (p *appPort) declares(protocol mesh.Protocol) bool {
	return len(p.services[protocol]) > 0 || p.listener == protocol
}

func (p *appPort) declaresHTTP() bool { return p.declares(mesh.HTTP) || p.declares(mesh.GRPC) }

// followsClient reports whether requests reach the application in the HTTP version that their client used.
func (p *appPort) followsClient() bool { return p.detects && !p.declaresHTTP() }

// protocols returns the protocols that the sidecar speaks to the application.
func (p *appPort) protocols() []mesh.Protocol {
	var out []mesh.Protocol
	if p.followsClient() || p.declares(mesh.HTTP) {
		out = append(out, mesh.HTTP)
	}
	if p.detects || p.declaresHTTP() {
		out = append(out, mesh.GRPC)
	}
	if p.detects || p.declares(mesh.TCP) {
		out = append(out, mesh.TCP)
	}
	return out
}

// httpProtocol returns the protocol of requests for which nothing else decides.
func (p *appPort) httpProtocol() mesh.Protocol {
	if p.declares(mesh.GRPC) && !p.declares(mesh.HTTP) {
		return mesh.GRPC
	}
	return mesh.HTTP
}

// name returns the name of the application's Envoy cluster for a protocol, which is also that of its mTLS filter chain.
func (p *appPort) name(protocol mesh.Protocol) string {
	if protocol == mesh.HTTP {
		return InboundName(p.number)
	}
	return fmt.Sprintf(xdsname.InboundPrefix+"%d|%s|", p.number, protocol)
}

// http returns the Services whose clients can send requests.
func (p *appPort) http() []*mesh.Service {
	return slices.Concat(p.services[mesh.HTTP], p.services[mesh.GRPC], p.detected)
}

// tcp returns the Services whose clients can send opaque bytes.
func (p *appPort) tcp() []*mesh.Service { return slices.Concat(p.services[mesh.TCP], p.detected) }

// Formats of a Service's name, which read the [appPort.serviceNames] of the application's Envoy cluster.
const (
	ofOnlyService = `%COALESCE({"operators":[{"command":"CLUSTER_METADATA","param":"` + metadataFilter +
		`:only"},"REQUESTED_SERVER_NAME"]})%`
	ofDetectedService = "%CLUSTER_METADATA(" + metadataFilter + ":detected)%"
)

// asked returns the metric label of the Service that a client called: the only one on the port, or the one in the SNI.
func (p *appPort) asked(protocol mesh.Protocol) string { return askedFor(protocol, ofOnlyService) }

// serviceNames names the only Service for a protocol, if there is just one, and the first that declares none.
func (p *appPort) serviceNames(protocol mesh.Protocol) *corev3.Metadata {
	services, names := p.tcp(), map[string]string{}
	if protocol.IsHTTP() {
		services = p.http()
	}
	if len(services) == 1 {
		names["only"] = string(services[0].Name.LocalHost())
	}
	if len(p.detected) > 0 {
		names["detected"] = string(p.detected[0].Name.LocalHost())
	} else if p.detects {
		names["detected"] = inboundPassthrough
	}
	return metadata(metadataFilter, names)
}

// keepVersion returns the header mutations that record the client's HTTP version for the routes of a Service's port.
func (p *appPort) keepVersion(format string) []*mutationv3.HeaderMutation {
	if p.number == 0 {
		return nil
	}
	return setHeader(keptVersionHeader, format)
}

// httpFilters returns the filters that all requests to the port pass.
func (p *appPort) httpFilters() []rule.Filter {
	if p.grpcWeb {
		return append(accessFilters(), grpcWebFilter())
	}
	return accessFilters()
}

// routes send each request to the application in HTTP/1.1 or HTTP/2.
func (p *appPort) routes() []*routev3.Route {
	var out []*routev3.Route
	if p.followsClient() || p.clientProtocol {
		http2 := rule.AnyPath()
		http2.Headers = []*routev3.HeaderMatcher{{Name: keptVersionHeader, HeaderMatchSpecifier: &routev3.HeaderMatcher_StringMatch{
			StringMatch: &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Exact{Exact: "HTTP/2"}},
		}}}
		out = append(out, appRoute("http2", http2, p.name(mesh.GRPC)))
	}
	if p.httpProtocol() == mesh.HTTP { // gRPC requires HTTP/2, whatever the port declares
		grpc := rule.AnyPath()
		grpc.Grpc = &routev3.RouteMatch_GrpcRouteMatchOptions{}
		out = append(out, appRoute("grpc", grpc, p.name(mesh.GRPC)))
	}
	return append(out, appRoute("default", rule.AnyPath(), p.name(p.httpProtocol())))
}

func appRoute(name string, match *routev3.RouteMatch, cluster string) *routev3.Route {
	return &routev3.Route{
		Name:  name,
		Match: match,
		Action: &routev3.Route_Route{Route: &routev3.RouteAction{
			ClusterSpecifier: &routev3.RouteAction_Cluster{Cluster: cluster},
			Timeout:          duration(0),
			// The application can close an idle connection just as a request is assigned to it.
			RetryPolicy: &routev3.RetryPolicy{RetryOn: "reset-before-request", NumRetries: u32(1)},
		}},
		ResponseHeadersToRemove: []string{resilience.UnreachedHeader, resilience.CutHeader, deniedHeader},
	}
}

// address returns the workload's second address if the port's Services have only that family, and otherwise its first.
func (p *appPort) address(w *mesh.Workload, f families) netip.Addr {
	services := append(p.http(), p.tcp()...)
	usual := slices.ContainsFunc(services, func(s *mesh.Service) bool { return s.Address.BitLen() != w.SecondAddress.BitLen() })
	if !f.ipv6 || usual || len(services) == 0 {
		return w.Address
	}
	return cmp.Or(w.SecondAddress, w.Address)
}

// appCluster connects by default to the workload's own address, so that the application can listen on that address or on all.
func appCluster(w *mesh.Workload, p *appPort, protocol mesh.Protocol, settings rule.Protocols, f families) *clusterv3.Cluster {
	name, address, port := p.name(protocol), p.address(w, f), p.number
	if p.endpoint.IsValid() {
		if port = uint32(p.endpoint.Port()); !p.endpoint.Addr().IsUnspecified() {
			address = p.endpoint.Addr()
		}
	}
	c := &clusterv3.Cluster{
		Name:                 name,
		AltStatName:          mesh.InboundStatName(p.number),
		ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_STATIC},
		ConnectTimeout:       duration(resilience.GiveUpTimeout),
		Metadata:             p.serviceNames(protocol),
		CircuitBreakers:      resilience.Breakers(),
		UpstreamBindConfig:   inboundBind(port, f),
		LoadAssignment: &endpointv3.ClusterLoadAssignment{ClusterName: name, Endpoints: []*endpointv3.LocalityLbEndpoints{{
			LbEndpoints: []*endpointv3.LbEndpoint{{HostIdentifier: &endpointv3.LbEndpoint_Endpoint{
				Endpoint: &endpointv3.Endpoint{Address: socketAddress(address.String(), port)},
			}}},
		}}},
	}
	if address.Is6() && !f.ipv6 {
		c.UpstreamBindConfig.SourceAddress.Address = address.String()
	}
	if bind := c.UpstreamBindConfig; protocol == mesh.HTTP && len(bind.SocketOptions) > 0 { // see inboundBind
		bind.SocketOptions = append(bind.SocketOptions, socketPriority("delay a WebSocket's FIN", ipstack.HTTPPriority))
	}
	if protocol.IsHTTP() {
		v, idle := http1Only, p.idle
		if protocol == mesh.GRPC {
			v = http2Only
			// The application's connection window may be small. As without a mesh, a client then stalls only its own requests.
			c.ConnectionPoolPerDownstreamConnection = true
			// Envoy keeps such a connection after its client's has closed, until the idle timeout. No rule may raise that.
			idle = min(cmp.Or(idle, resilience.ApplicationIdle), resilience.ApplicationIdle)
		}
		c.TypedExtensionProtocolOptions = appOptions(v, settings, idle)
	}
	return c
}

// socketPriority labels a socket for nftables rules. 1 and 12 are SOL_SOCKET and SO_PRIORITY of Linux.
func socketPriority(purpose string, priority int64) *corev3.SocketOption {
	return &corev3.SocketOption{
		Description: purpose, Level: 1, Name: 12, State: corev3.SocketOption_STATE_PREBIND,
		Value: &corev3.SocketOption_IntValue{IntValue: priority},
	}
}

// appOptions are the HTTP settings of connections to the application. An idle timeout of 0 means the default.
func appOptions(v httpVersions, settings rule.Protocols, idle time.Duration) map[string]*anypb.Any {
	options := &httpv3.HttpProtocolOptions{CommonHttpProtocolOptions: resilience.Application()}
	if v != http2Only { // an HTTP/2 server announces that it closes a connection
		idle = cmp.Or(idle, resilience.ApplicationIdle)
	}
	if idle > 0 {
		options.CommonHttpProtocolOptions.IdleTimeout = duration(idle)
	}
	v.set(options, &corev3.Http1ProtocolOptions{EnableTrailers: true, HeaderKeyFormat: headerCase(settings)}, tuning.ApplicationHTTP2())
	return map[string]*anypb.Any{resilience.HTTPOptions: pack(options)}
}

// inboundBind is the source of connections to the application; port is 0 for any.
//
// A socket option here replaces the bootstrap's, which mark the sidecar's sockets. Unmarked connections within a pod pass
// the redirect of every release, whereas that of afcd4a57 sends marked ones back to the inbound listener. Only port 53 needs
// the mark, or the agent's DNS server would get the connection.
func inboundBind(port uint32, f families) *corev3.BindConfig {
	bind := &corev3.BindConfig{SourceAddress: &corev3.SocketAddress{Address: mesh.ApplicationSource, PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: 0}}}
	if f.ipv6 {
		bind.ExtraSourceAddresses = []*corev3.ExtraSourceAddress{{Address: socketAddress(ipstack.Source6.String(), 0).GetSocketAddress()}}
	}
	if port != 53 {
		// 0 and 24 are IPPROTO_IP and IP_BIND_ADDRESS_NO_PORT of Linux: connect chooses the source port.
		bind.SocketOptions = []*corev3.SocketOption{{
			Description: "no mark", Level: 0, Name: 24, Value: &corev3.SocketOption_IntValue{IntValue: 1}, State: corev3.SocketOption_STATE_PREBIND,
		}}
	}
	return bind
}
