package translate

import (
	"slices"
	"strings"
	"time"

	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	setfilterstatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/set_filter_state/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	statev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/set_filter_state/v3"
	networkv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/common_inputs/network/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/admission"
	"isthmus.dev/isthmus/rule/envoyfilter"
	"isthmus.dev/isthmus/xds"
)

// A server's sidecar cannot rely on the client's verdict that a connection is not HTTP: the client may have been slow, may run
// an earlier release, or may want to bypass a policy. Where that matters, the inbound listener passes the connection's
// plaintext to an internal listener, which detects HTTP with a timeout of its own.
// See docs/design/routing.md#protocol-detection.
//
// A non-binding listener per port would avoid that hop. But Envoy's lookup would also find the outbound listeners, so an inbound
// connection to a virtual IP could use the pod's identity.

// httpGuard describes what a workload's policies do with HTTP on a port that they cannot do with opaque bytes.
type httpGuard struct {
	// applies is set if a policy evaluates requests.
	applies bool
	// waits is set if the port is known to be meant for HTTP.
	waits bool
	// closes is set if opaque bytes are denied. Claims in headers, rate limits and HTTP filters have no meaning for a connection,
	// and the application may accept as a request what Envoy does not.
	closes bool
}

func (in *inbound) httpGuard(p *appPort) httpGuard {
	var out httpGuard
	at := in.at(p.number)
	for _, a := range in.guard.Said {
		// An EnvoyFilter that denies instead does so on every port.
		filters := a.Extension.Guards(false) && (a.Effect != "" || slices.ContainsFunc(in.extensions(p).Filters(), envoyfilter.Filter.Guards))
		if filters || len(a.Limits) > 0 || slices.ContainsFunc(a.Issuers, func(i rule.Issuer) bool { return i.SetsHeaders }) {
			return httpGuard{applies: true, waits: true, closes: true}
		}
		for i := range a.Rules {
			r := &a.Rules[i]
			if r.HTTP == nil || r.Unknowable.Path == "" && a.Effect != rule.Ask || at.holds(r.HTTP.What, always) == never {
				continue
			}
			out.applies = true
			out.waits = out.waits || place{at.address, at.second, 0}.holds(r.HTTP.What, always) == never // the rule lists its ports
		}
	}
	return out
}

// timeout returns how long the internal listener waits for a client's first bytes.
func (h httpGuard) timeout(settings rule.Protocols) time.Duration {
	switch {
	case h.waits:
		return untilFirstBytes
	case h.applies:
		return max(settings.DetectionTimeout(), firstBytes)
	}
	return settings.DetectionTimeout()
}

// inspects reports whether the port's opaque connections go through an internal listener.
func (in *inbound) inspects(p *appPort) bool {
	return p.detects && !p.declares(mesh.TCP) && !in.guard.Protocols.NoDetection && (in.httpGuard(p).applies || p.hidesTokens(in.guard))
}

// hidesTokens reports whether ordinary requests, whose JWTs must be verified, arrive as opaque connections. Neither edge proxies
// nor the sidecars of a headless Service's clients detect HTTP.
func (p *appPort) hidesTokens(g rule.Guard) bool {
	return len(g.Issuers()) > 0 && slices.ContainsFunc(p.detected, func(s *mesh.Service) bool {
		return s.Headless || s.Export != nil && admission.EdgeAdmitted(s.Export, admission.EdgeDenied(g, p.number))
	})
}

// xfccKey is the filter state with the value for x-forwarded-client-cert, which the internal listener cannot compute.
const xfccKey = "isthmus.xfcc"

// keepConnection returns the filter that passes a connection's addresses to the internal listener, and for mTLS the client's
// identity.
func keepConnection(mtls bool) *listenerv3.Filter {
	config := &statev3.Config{}
	if mtls {
		xfcc := stateValue(xfccKey, "By=%DOWNSTREAM_LOCAL_URI_SAN%;Hash=%DOWNSTREAM_PEER_FINGERPRINT_256%;URI=%DOWNSTREAM_PEER_URI_SAN%")
		xfcc.FactoryKey, xfcc.SharedWithUpstream = "envoy.string", setfilterstatev3.FilterStateValue_ONCE
		config.OnDownstreamTlsHandshake = append(kept(), xfcc)
	} else {
		config.OnNewConnection = slices.DeleteFunc(kept(), func(v *setfilterstatev3.FilterStateValue) bool { return v.GetObjectKey() == peerKey })
	}
	return filter("envoy.filters.network.set_filter_state", config)
}

// toInspector returns the filters that pass a plaintext connection to the internal listener of a port.
func toInspector(port uint32) []*listenerv3.Filter {
	return []*listenerv3.Filter{keepConnection(false), filter("envoy.filters.network.tcp_proxy", tcpTo(InsideName(port), InsideName(port)))}
}

// Names of the filter chains of an internal listener.
const httpChain, tcpChain = "http", "tcp"

// inspector adds the internal listener of a port, or of all ports without a Service if port is 0. opaque are the matcher's
// branches for connections that are not HTTP, and otherwise gets those that match none.
func (in *inbound) inspector(port uint32, wait time.Duration, http *hcmv3.HttpConnectionManager, tcp []*listenerv3.Filter,
	otherwise *choice, opaque ...*branch) {
	l := insideListener(port, http, tcp)
	l.ListenerFilters = append(l.ListenerFilters, httpInspector())
	l.ListenerFiltersTimeout, l.ContinueOnListenerFiltersTimeout = duration(wait), true
	notHTTP := otherwise
	if len(opaque) > 0 {
		notHTTP = nested(firstOf(otherwise, opaque...))
	}
	if selects(notHTTP, tcpChain) {
		notHTTP = arrival{port: port, inside: true}.unlessDenied(tcp, notHTTP, func(c *listenerv3.FilterChain) *choice {
			l.FilterChains = append(l.FilterChains, c)
			return take(c.Name)
		})
	}
	l.FilterChainMatcher = firstOf(notHTTP, when(isHTTP(), take(httpChain)))
	if in.guard.AsksSNI() { // the application's own TLS can offer HTTP by ALPN
		l.ListenerFilters = slices.Insert(l.ListenerFilters, 1, tlsInspector())
		l.FilterChainMatcher = firstOf(nested(l.FilterChainMatcher), when(isTLS(), notHTTP))
	}
	in.addInside(port, l)
}

// insideListener returns the internal listener of a port, without a matcher.
func insideListener(port uint32, http *hcmv3.HttpConnectionManager, tcp []*listenerv3.Filter) *listenerv3.Listener {
	// No route enables the loader here, but removing it would close the chain's connections.
	http = proto.CloneOf(http)
	http.HttpFilters = withTwinLoader(http.HttpFilters)
	return &listenerv3.Listener{
		Name: InsideName(port), TrafficDirection: corev3.TrafficDirection_INBOUND,
		ListenerSpecifier: &listenerv3.Listener_InternalListener{InternalListener: &listenerv3.Listener_InternalListenerConfig{}},
		ListenerFilters:   []*listenerv3.ListenerFilter{originalDst()},
		AccessLog:         deniedInside,
		FilterChains:      []*listenerv3.FilterChain{{Name: httpChain, Filters: managed(http)}, {Name: tcpChain, Filters: tcp}, {Name: closedChain}},
	}
}

func (in *inbound) addInside(port uint32, l *listenerv3.Listener) {
	in.out.add(xds.ListenerType, l.Name, l)
	in.out.add(xds.ClusterType, l.Name, insideCluster(port))
}

// inspectPort adds the internal listener of a Service's port.
func (in *inbound) inspectPort(p *appPort, c callers) {
	at := in.at(p.number)
	guard, host := in.httpGuard(p), mesh.Host(ofDetectedService)
	guard.applies = true // if only to tokens
	m := in.plaintextManager(p, inspected(askedFor(mesh.HTTP, host)), InsideName(p.number))
	m.ForwardClientCertDetails = hcmv3.HttpConnectionManager_ALWAYS_FORWARD_ONLY
	m.EarlyHeaderMutationExtensions = sanitize(slices.Concat(fromApplication(in.guard.Protocols), setHeader(keptVersionHeader, versionFromClient),
		setHeader("x-forwarded-client-cert", "%FILTER_STATE("+xfccKey+":PLAIN)%")))
	in.out.add(xds.RouteType, InsideName(p.number), in.appRoutes(p, InsideName(p.number), in.accessOfRoute(in.guard, p.http(), false, in.extensions(p))))

	var tcp []*listenerv3.Filter
	if !guard.closes {
		tcp = in.plaintextTCP(connectionGuard(in.guard, []uint32{p.number}), mesh.InboundStatName(p.number), p.name(mesh.TCP), inspected(askedFor(mesh.TCP, host)).unsaid())
	}
	switch {
	case guard.closes || passes(in.guard, at, anyIdentity) == never:
		in.inspector(p.number, untilFirstBytes, m, tcp, take(closedChain))
	case identityDecides(in.guard, at) && !in.guard.AsksSNI() && !p.hidesTokens(in.guard):
		// A client that may open a TCP connection may also send any request. It needs no inspector, which would discard the
		// bytes of one that closes at once. The other clients may only send requests.
		l := insideListener(p.number, m, tcp)
		plaintext, identified := in.byIdentity(c, at, take(httpChain))
		l.FilterChainMatcher = &xdsmatcherv3.Matcher{OnNoMatch: plaintext}
		if len(identified) > 0 {
			l.FilterChainMatcher = firstOf(plaintext, identified...)
		}
		in.addInside(p.number, l)
	default:
		// RBAC waits for the client's first byte. A server that speaks first must not greet a client that it will deny.
		plaintext, identified := in.byIdentity(c, at, take(closedChain))
		in.inspector(p.number, guard.timeout(in.guard.Protocols), m, tcp, plaintext, identified...)
	}
}

// byIdentity selects the TCP chain for the clients that the policies may allow there, and denied for the others.
func (in *inbound) byIdentity(c callers, at place, denied *choice) (plaintext *choice, identified []*branch) {
	plaintext = denied
	if admitsPlaintext(in.guard, at) {
		plaintext = take(tcpChain)
	}
	if script := in.admitted(c, in.guard, at).GetCustom(); script != nil {
		identity := &networkv3.FilterStateInput{Key: peerKey}
		admitted := &xdsmatcherv3.StringMatcher{MatchPattern: &xdsmatcherv3.StringMatcher_Custom{Custom: script}}
		identified = []*branch{when(inputMatches(identity, admitted), take(tcpChain)), when(inputContains(identity, "spiffe://"), denied)}
	}
	return plaintext, identified
}

func anyIdentity(*rule.Callers) string { return "?" }

// identityDecides reports whether the policies allow or deny a TCP connection by the client's identity only.
func identityDecides(g rule.Guard, at place) bool {
	const other = "address"
	for _, a := range slices.Concat(g.Of(rule.Admit), refusing(g)) {
		for _, r := range a.Rules {
			if r.TCP != nil && strings.Contains(allOf(at.holds(r.TCP.What, other), from(r.TCP.Peers, other, anyIdentity)), other) {
				return false
			}
		}
	}
	return true
}

// inspected counts traffic at an internal listener, where the client's certificate is known only from filter state.
func inspected(asked string) side {
	s := atServer(asked)
	s.tags[2] = tag(traffic.TagPrincipal, "%FILTER_STATE("+peerKey+":PLAIN)%")
	return s
}
