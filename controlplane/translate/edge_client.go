package translate

import (
	"fmt"
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/admission"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// EdgeDestination returns a port of the host as clients without a sidecar use it. Of all rules, only boundaries apply to them.
// It includes this cluster's export, because a drain compares the other exporters' policies with those here.
func (h *Host) EdgeDestination(port uint32) Destination {
	edge := h.ForClient(admission.EdgeClient())
	edge.Host = rule.Host{Name: h.Name, Service: h.Service, Localities: h.Localities, Affinity: h.Affinity}
	edge.edge, edge.inherited = true, h.EdgeBoundaries(port)
	return Destination{Host: edge, Port: mesh.Port{Number: port, Protocol: mesh.TCP}, Rules: edge.For("")}
}

// edgeLogs are the access logs of an edge proxy's connections to imports.
var edgeLogs = append(slices.Clip(hostCalls[mesh.TCP].connections), importLog)

// EdgeImport returns the resources by which the edge proxy carries the connections of clients without a sidecar to the other
// clusters that export a host. It proxies bytes on every port: an HTTP listener would cost several times the memory, and
// kube-proxy's clients expect no HTTP processing.
func EdgeImport(h *Host, ports mesh.EdgePorts) Resources {
	peers := slices.DeleteFunc(slices.Clone(h.Exporters), func(e Exporter) bool { return e.Remote == nil || !e.Remote.AcceptsEdge() })
	out := Resources{}
	for _, p := range h.Ports {
		at := ports[p.Number]
		if at == 0 || len(peers) == 0 {
			continue
		}
		d := h.EdgeDestination(p.Number)
		remote, opaque, rules := *d.Host, d.Port, d.Rules
		remote.Exporters = peers // the others need no TLS context
		servers := slices.DeleteFunc(remote.servers(), func(c mesh.ClusterName) bool { return c == h.Self.Cluster })
		to := itself(&remote, opaque, rules)
		name, stat := to[0].Cluster, mesh.StatName(p.Number, "", h.Name)
		out[xds.ClusterType] = append(out[xds.ClusterType], link(name, (*clusterv3.Cluster)(nil), func(l *linker) {
			l.text(cluster.name, name)
			l.text(cluster.stat, stat)
			l.fragment(clusterOfAll)
			l.fragment(remote.pool(nil, rules).TCP)
			l.fragment(defaultEjection.TCP)
			l.balance(to[0].Said, false)
			remote.writeTLS(l, opaque, servers, false, opaqueOffer(p))
		}))
		out[xds.EndpointType] = append(out[xds.EndpointType], d.Endpoints("")[0]...)
		listener := fmt.Sprint(xdsname.EdgePrefix, at)
		out.add(xds.ListenerType, listener, &listenerv3.Listener{
			Name: listener, StatPrefix: mesh.OutboundListeners, Address: socketAddress(h.Self.Stack.Wildcard().String(), at),
			TrafficDirection: corev3.TrafficDirection_OUTBOUND, TcpKeepalive: resilience.TCPKeepalive(),
			EnableReusePort: no(), // one descriptor per port, however many workers there are
			DefaultFilterChain: &listenerv3.FilterChain{
				Name: RouteName(h.Name, p.Number), Filters: connections(mesh.OutboundListeners, to, edgeLogs),
			},
		})
	}
	return out
}

// opaqueOffer returns the TLS settings for a connection that is proxied as bytes. The server parses it if the port declares HTTP.
func opaqueOffer(p mesh.Port) rule.Fragment {
	if p.Protocol.IsHTTP() {
		return offerAnyHTTP
	}
	return offerTCP
}
