package translate

import (
	"fmt"
	"net/netip"
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds"
)

// inboundPassthrough is the application at a port that no service names, and the chain that leads there; Istio's name.
const inboundPassthrough = "InboundPassthroughCluster"

// closedChain is the inbound chain without filters, whose connections Envoy closes.
const closedChain = denial.ClosedChain

// proxyPorts are those of the sidecar's own listeners. A connection passed through to one would return, without end.
var proxyPorts = []uint32{OutboundPort, InboundPort}

// loopback is never the original destination of a redirected connection from a well-behaved client.
var loopback = netip.MustParsePrefix("127.0.0.0/8")

// Open tells whether a workload takes clear text wherever nothing else is said, or on single ports: then those that no service names
// are reached as without a sidecar. Nobody could reach them in a form that proves who calls.
func Open(guard rule.Guard) bool {
	mode, _ := guard.Mode(0)
	return mode == rule.Permissive || len(guard.PortExceptions()) > 0
}

// open adds the chains for ports that no Service names, and returns the choice for those without an entry in in.ports.
// Policies apply there too.
func (in *inbound) open() *choice {
	closed := in.chain(&listenerv3.FilterChain{Name: closedChain})
	guard := connectionGuard(in.guard, in.otherPorts())
	filters := func(g rule.Guard) []*listenerv3.Filter {
		return in.plaintextTCP(g, inboundPassthrough, inboundPassthrough, atServer(askedFor(mesh.TCP, inboundPassthrough)).unnamed())
	}
	opaque := withLogging(guard, inboundPassthrough, func(name string, g rule.Guard) *choice {
		c := &listenerv3.FilterChain{Name: name, Filters: filters(g)}
		return arrival{}.unlessDenied(c.Filters, in.chain(c), in.chain)
	})
	detected := opaque
	if !in.guard.Protocols.NoDetection {
		detected = in.detectOtherPorts(filters(guard), opaque)
	}
	pass := func(to *choice) *choice {
		if in.workload.Address.IsLoopback() {
			return to
		}
		// The agent's resolvers listen on loopback, and so do applications that expect no remote clients.
		return nested(firstOf(to, within(closed, in.families.loopback()...)))
	}
	for _, port := range slices.Concat(proxyPorts, in.guard.PortExceptions(), mesh.OpaquePorts()) {
		switch mode, _ := in.guard.Mode(port); {
		case in.ports[fmt.Sprint(port)] != nil:
		case mode != rule.Permissive || slices.Contains(proxyPorts, port):
			in.ports[fmt.Sprint(port)] = closed
		case mesh.IsOpaquePort(port):
			in.ports[fmt.Sprint(port)] = pass(opaque)
		default:
			in.ports[fmt.Sprint(port)] = pass(detected)
		}
	}
	in.out.add(xds.ClusterType, inboundPassthrough, &clusterv3.Cluster{
		Name:                          inboundPassthrough,
		ClusterDiscoveryType:          &clusterv3.Cluster_Type{Type: clusterv3.Cluster_ORIGINAL_DST},
		LbPolicy:                      clusterv3.Cluster_CLUSTER_PROVIDED,
		ConnectTimeout:                duration(resilience.GiveUpTimeout),
		CircuitBreakers:               resilience.Breakers(),
		UpstreamBindConfig:            inboundBind(0, in.families),
		TypedExtensionProtocolOptions: appOptions(asClient, in.guard.Protocols, 0),
	})
	if usual, _ := in.guard.Mode(0); usual != rule.Permissive {
		return closed
	}
	return pass(detected)
}

// detectOtherPorts adds the chain for HTTP on ports that no Service names. If an HTTP policy applies, other connections are
// inspected again.
func (in *inbound) detectOtherPorts(tcp []*listenerv3.Filter, opaque *choice) *choice {
	name := InsideName(0)
	anyPort := &appPort{listener: mesh.GRPC} // counts gRPC statuses
	m := in.plaintextManager(anyPort, atServer(askedFor(mesh.HTTP, inboundPassthrough)).unnamed(), name)
	m.StatPrefix = inboundPassthrough
	routes := []*routev3.Route{appRoute("default", rule.AnyPath(), inboundPassthrough)}
	if tunnel := in.inboundConnect(in.guard, inboundPassthrough); tunnel != nil {
		routes = slices.Insert(routes, 0, tunnel)
	}
	more := in.extensions(anyPort)
	host := &routev3.VirtualHost{
		Name: name, Domains: []string{"*"}, TypedPerFilterConfig: in.accessOfRoute(in.guard, nil, false, more), Routes: routes,
	}
	extendInbound(host, more)
	in.out.add(xds.RouteType, name, &routev3.RouteConfiguration{
		Name: name, RequestHeadersToRemove: forgedIdentity, VirtualHosts: []*routev3.VirtualHost{host},
	})
	guard := in.httpGuard(anyPort)
	for _, a := range in.guard.Said { // a rule that lists ports may list one of these
		guard.applies = guard.applies || slices.ContainsFunc(a.Rules, func(r rule.Calls) bool { return r.Unknowable.Path != "" || a.Effect == rule.Ask })
	}
	tls, notHTTP := opaque, take(tcpChain)
	if guard.closes {
		tls, notHTTP, tcp = take(closedChain), take(closedChain), nil
	}
	if guard.applies {
		in.inspector(0, guard.timeout(in.guard.Protocols), m, tcp, notHTTP)
		opaque = in.chain(&listenerv3.FilterChain{Name: inboundPassthrough + inspectSuffix, Filters: toInspector(0)})
	}
	// The application's own TLS can offer HTTP by ALPN.
	return nested(firstOf(opaque, when(isTLS(), tls), when(isHTTP(), in.chain(&listenerv3.FilterChain{Name: inboundPassthrough + "|http", Filters: managed(m)}))))
}
