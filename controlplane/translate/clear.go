package translate

import (
	"slices"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
)

// A PERMISSIVE port has filter chains for clients without a sidecar. They have no identity and are in this cluster, because
// other clusters connect only through gateways. Policies therefore apply to them, and the cluster lists of exports do not.

// silence is how long a gateway's TCP port waits for the TLS handshake of a sidecar before the server may speak first.
const silence = rule.DefaultDetectionTimeout

// sidecarNames are the SNI names that sidecars use for services, see [mesh.SNI]. No pod's DNS name has the label _.
func sidecarNames(services []*mesh.Service) []string {
	var out []string
	for _, s := range services {
		out = append(out, "*._."+string(s.Name.LocalHost()), "*._."+string(s.Name.ClusterSetHost()))
	}
	return out
}

// plaintext adds the filter chains for a port's clients without a sidecar. A declared protocol takes precedence over detection,
// and HTTP over TCP.
func (in *inbound) plaintext(p *appPort) *choice {
	// A silent client is no sidecar. The listener has one timeout, which is short only if some port's server may speak first.
	in.listener.ContinueOnListenerFiltersTimeout = true
	http := func() *choice {
		m := in.plaintextManager(p, atServer(p.asked(p.httpProtocol())).unnamed(), InboundName(p.number))
		return in.chain(&listenerv3.FilterChain{Name: p.name(p.httpProtocol()) + "clear", Filters: managed(m)})
	}
	if p.declaresHTTP() {
		if p.detects && !in.guard.Protocols.NoDetection {
			in.plaintextOpaque(p) // for the connections that are older than the Service that declares HTTP
		}
		return http()
	}
	opaque := in.plaintextOpaque(p)
	if p.declares(mesh.TCP) || in.guard.Protocols.NoDetection {
		return opaque
	}
	return nested(firstOf(opaque, when(isTLS(), opaque), when(isHTTP(), http())))
}

// plaintextOpaque adds the filter chains for a port's plaintext connections that are not HTTP.
func (in *inbound) plaintextOpaque(p *appPort) *choice {
	at, name := in.at(p.number), p.name(mesh.TCP)+"clear"
	inspects, admits := in.inspects(p), admitsPlaintext(in.guard, at)
	if inspects || admits {
		in.listener.ListenerFiltersTimeout = duration(in.guard.Protocols.DetectionTimeout())
	}
	to := in.withPolicies(p.number, name, func(name string, g rule.Guard) *choice {
		c := &listenerv3.FilterChain{Name: name}
		if admits && !(inspects && in.httpGuard(p).closes) {
			c.Filters = in.plaintextTCP(g, mesh.InboundStatName(p.number), p.name(mesh.TCP), atServer(p.asked(mesh.TCP)).unnamed())
		}
		return arrival{port: p.number}.unlessDenied(c.Filters, in.chain(c), in.chain)
	})
	if inspects {
		return in.chain(&listenerv3.FilterChain{Name: name + inspectSuffix, Filters: toInspector(p.number)})
	}
	return to
}

// admitsPlaintext reports whether the policies can allow a TCP connection without an identity.
func admitsPlaintext(guard rule.Guard, at place) bool {
	return passes(guard, at, matchesPlaintext) != never
}

func matchesPlaintext(c *rule.Callers) string {
	if c.OrPlaintext {
		return always
	}
	return never
}

// forPlaintext returns the builder for the routes and filter chains of a port that plaintext clients can reach.
func (in *inbound) forPlaintext(port uint32) *inbound {
	out := *in
	out.guard, _ = in.guard.DenyingPlaintext(port)
	return &out
}

// withChosenPorts adds the ports without a Service that a PeerAuthentication makes PERMISSIVE, if their policies differ from
// those of the other such ports. They cannot share those ports' filter chains.
func withChosenPorts(ports []*appPort, guard rule.Guard) []*appPort {
	if _, differs := guard.DenyingPlaintext(0); !differs {
		return ports
	}
	var chosen []rule.Ingress
	for _, n := range guard.PlaintextPorts() {
		named := slices.Contains(proxyPorts, n) || slices.ContainsFunc(ports, func(p *appPort) bool { return p.number == n })
		if !named {
			chosen = append(chosen, rule.Ingress{Port: mesh.Port{Number: n, Protocol: mesh.TCP, Detect: !mesh.IsOpaquePort(n)}})
		}
	}
	return withListeners(ports, chosen, false)
}

// plaintextTCP returns the filters that apply the policies to a connection and pass it to an Envoy cluster.
func (in *inbound) plaintextTCP(g rule.Guard, stat, cluster string, calls side) []*listenerv3.Filter {
	proxy := tcpTo(stat, cluster)
	proxy.AccessLog = connectionPolicyLogs(g, calls)
	counting(proxy, calls.connections())
	return append(in.accessOfConnections(g, stat), filter("envoy.filters.network.tcp_proxy", proxy))
}

// plaintextManager applies the policies of the routes to requests that no sidecar has sanitized.
func (in *inbound) plaintextManager(p *appPort, calls side, routes string) *hcmv3.HttpConnectionManager {
	m := connectionManager(mesh.InboundStatName(p.number), routes, in.guard.Paths, in.guard.Protocols)
	m.CommonHttpProtocolOptions.MaxHeadersCount, m.MaxRequestHeadersKb = u32(resilience.PassedHeaderFields), u32(resilience.PassedHeaderKB)
	m.EarlyHeaderMutationExtensions = sanitize(append(fromApplication(in.guard.Protocols), p.keepVersion(versionFromClient)...))
	m.ForwardClientCertDetails = hcmv3.HttpConnectionManager_SANITIZE
	reportStreams(m, append(slices.Concat(requestPolicyLogs(calls), calls.requests(true)), calls.deniedRequests())...)
	m.Tracing = ifTracing(in.guard.Protocols, calls.traced())
	m.HttpFilters = chain(append(p.httpFilters(), rule.Filter{Place: rule.RouterPlace, HTTP: httpFilter(routerFilter, router(in.guard.Protocols))})...)
	tuneManager(m, in.extensions(p))
	return m
}
