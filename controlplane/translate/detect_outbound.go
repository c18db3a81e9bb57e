package translate

import (
	"cmp"
	"slices"
	"time"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	setfilterstatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/set_filter_state/v3"
	statev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/set_filter_state/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// A client's sidecar detects HTTP on a port that declares no protocol. Requests and opaque connections share one Envoy
// cluster, and the server's sidecar separates them by ALPN. The agent replaces the inspector with its own detection
// (proxy/ondemand/detect). Two Envoy clusters would double the endpoints. See docs/design/routing.md#protocol-detection.

// untilFirstBytes is the listener filter timeout with which Envoy waits for as long as the client keeps the connection open.
const untilFirstBytes time.Duration = 0

// detectedCalls count requests as HTTP, with the status of those that are gRPC.
var detectedCalls = callsFor(mesh.HTTP, ofRoute, true)

// ports returns a service's ports as this cluster's clients treat them.
func (s Self) ports(all []mesh.Port) []mesh.Port {
	if !s.Protocols.NoDetection {
		return all
	}
	out := slices.Clone(all)
	for i := range out {
		out[i].Detect = false
	}
	return out
}

// detectHTTP adds the filter chain for HTTP to the listener of a port whose protocol is detected. It adds nothing if the rules
// treat the port only as TCP, because HTTP requests would bypass those rules. opaque is the choice for other connections, nil
// for the default chain; the result replaces it.
func detectHTTP(l *listenerv3.Listener, set *chainSet, opaque *choice, h *Host, p mesh.Port, rules rule.Effective) *choice {
	routed, named := routesPort(h, p, rules)
	settings := rules.Settings(p.Number, "", h.Self.Cluster)
	if !routed && (TCPRule(h, p, rules) != nil || settings.Tunnel != nil) {
		return opaque
	}
	wait := h.Self.Protocols.DetectionTimeout()
	switch {
	case named:
		wait = untilFirstBytes
	case routed || len(set.bySNI) > 0 || settings.Hashed(true) && !settings.Hashed(false):
		wait = max(wait, firstBytes)
	}
	l.ListenerFilters = append(l.ListenerFilters, httpInspector())
	l.ListenerFiltersTimeout, l.ContinueOnListenerFiltersTimeout = duration(wait), true
	name := RouteName(h.Name, p.Number)
	branches := []*branch{when(isHTTP(), set.add(&listenerv3.FilterChain{Name: name + "/http", Filters: managed(outboundHTTP(h, p.ForRequests()))}))}
	if len(set.bySNI) > 0 { // the application's own TLS can offer HTTP by ALPN
		branches = slices.Insert(branches, 0, when(isTLS(), cmp.Or(opaque, take(name))))
	}
	return nested(firstOf(opaque, branches...))
}

// routesPort reports whether an HTTP route applies to a port, and whether it can only be meant for that port: it has the
// port's number, or the host has no other port for HTTP.
func routesPort(h *Host, p mesh.Port, rules rule.Effective) (routed, named bool) {
	if rules.Traffic == nil {
		return false, false
	}
	only := !slices.ContainsFunc(h.Ports, func(q mesh.Port) bool { return q.Number != p.Number && q.CarriesHTTP() })
	for i := range rules.Traffic.HTTP {
		r := &rules.Traffic.HTTP[i]
		for k := range r.Matches {
			if m := &r.Matches[k]; m.ForPort(p) {
				routed = true
				named = named || only || m.Port != 0 || m.PortName != "" || slices.ContainsFunc(r.Targets, func(t rule.Target) bool { return t.Port == p.Number })
			}
		}
	}
	return routed, named
}

// opaqueALPN returns the filter that stops opaque connections from offering HTTP to sidecars, or nil if no target's Envoy
// cluster offers it.
func opaqueALPN(to []Resolved) []*listenerv3.Filter {
	if !slices.ContainsFunc(to, func(r Resolved) bool { return r.detected && !r.Host.SkipsMTLS(r.Said) }) {
		return nil
	}
	offer := alpnMesh
	if slices.ContainsFunc(to, func(r Resolved) bool { return r.detected && r.Host.Self.istio != "" }) {
		offer += "," + alpnIstio // without it, a PERMISSIVE sidecar of Istio passes the handshake to its application
	}
	return []*listenerv3.Filter{filter("envoy.filters.network.set_filter_state", &statev3.Config{
		OnNewConnection: []*setfilterstatev3.FilterStateValue{stateValue("envoy.network.application_protocols", offer)},
	})}
}
