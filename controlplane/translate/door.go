package translate

import (
	"cmp"
	"fmt"
	"iter"
	"net/netip"
	"slices"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	setfilterstatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/set_filter_state/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/rbac/v3"
	statev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/set_filter_state/v3"
	internalv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/internal_upstream/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds"
)

// A gateway that Services lead to is called by workloads as well: an egress gateway by nobody else. They speak mTLS to it as to any
// service, whatever the port takes from strangers. What is inside, in clear text or encrypted once more by the application, goes to an
// internal listener that has the same ways in as the port.

// Door is a port of an ingress gateway.
type Door struct {
	Bind string // the address that it is on; empty: all
	Port uint32
	Ways []*Way
	// Services lead callers of the mesh there.
	Services []*mesh.Service
}

// Doors are the ports of a gateway that stands behind services, in the order of their first ways.
func Doors(w *mesh.Workload, services []*mesh.Service, ways []*Way) []*Door {
	var out []*Door
	for _, way := range ways {
		at := slices.IndexFunc(out, func(d *Door) bool { return d.Bind == way.Bind && d.Port == way.Port })
		if at < 0 {
			at, out = len(out), append(out, &Door{Bind: way.Bind, Port: way.Port})
		}
		out[at].Ways = append(out[at].Ways, way)
	}
	for _, p := range appPorts(w, services) {
		for _, d := range out {
			if d.Port != p.number || d.Bind != "" && d.Bind != w.Address.String() {
				continue
			}
			for _, protocol := range p.protocols() {
				for _, s := range p.services[protocol] {
					if !slices.Contains(d.Services, s) {
						d.Services = append(d.Services, s)
					}
				}
			}
		}
	}
	return out
}

// Resources are the listener of a door and, where services lead there, what callers of the mesh get to behind it. Each way has a chain
// of its own: one that changes ends no connection of the others.
func (d *Door) Resources(t *mesh.Trust, labels map[string]string, guard rule.Guard, find Lookup) Resources {
	v, out := newView(t), Resources{}
	strangers, strangersPlain := d.chains(v, labels, guard, find, externalClient)
	encrypted := slices.ContainsFunc(d.Ways, (*Way).Encrypted)
	address := cmp.Or(d.Bind, "0.0.0.0")
	l := &listenerv3.Listener{
		Name:    DoorName(d.Bind, d.Port),
		Address: socketAddress(address, d.Port), TrafficDirection: corev3.TrafficDirection_INBOUND,
		PerConnectionBufferLimitBytes: gatewayBuffer(guard.Gateway, externalClient),
		// People choose the port: one that another process has is refused, and not shared with it.
		EnableReusePort: no(),
	}
	inspect(l, encrypted)
	// Sidecars send no PROXY header, so a port that requires one has no use for their filter chain.
	proxy := d.proxyProtocol(guard)
	if len(d.Services) > 0 && (proxy == nil || proxy.AllowRequestsWithoutProxyProtocol) {
		strangers.route(sidecarNames(d.Services), strangers.add(v.fromMesh(d, guard)))
		inspect(l, true)
		// A silent client is no sidecar. It waits for a server that speaks first, or keeps a spare HTTP connection for later.
		l.ContinueOnListenerFiltersTimeout = !encrypted && !d.Ways[0].Mesh
		if l.ContinueOnListenerFiltersTimeout && d.Ways[0].Whole {
			l.ListenerFiltersTimeout = duration(silence)
		}
		inside := &listenerv3.Listener{
			Name: InsideName(d.Port), TrafficDirection: corev3.TrafficDirection_INBOUND,
			ListenerSpecifier:             &listenerv3.Listener_InternalListener{InternalListener: &listenerv3.Listener_InternalListenerConfig{}},
			PerConnectionBufferLimitBytes: gatewayBuffer(guard.Gateway, meshClient),
		}
		all, plain := d.chains(v, labels, guard, find, meshClient)
		d.install(inside, all, plain)
		inspect(inside, encrypted)
		inside.ListenerFilters = append([]*listenerv3.ListenerFilter{originalDst()}, inside.ListenerFilters...) // see kept
		out.add(xds.ListenerType, inside.Name, inside)
		out.add(xds.ClusterType, inside.Name, insideCluster(d.Port))
	}
	d.install(l, strangers, strangersPlain)
	d.extend(l, guard, proxy)
	out.add(xds.ListenerType, l.Name, l)
	if udp := d.http3(guard); udp != nil {
		out.add(xds.ListenerType, udp.Name, udp)
	}
	return out
}

// chains returns the filter chains of the port for one kind of client, and the choice for plaintext connections, which may be nil.
func (d *Door) chains(v *view, labels map[string]string, guard rule.Guard, find Lookup, client clientKind) (set *chainSet, plaintext *choice) {
	set = &chainSet{}
	filters := sharingManager(func(w *Way) *hcmv3.HttpConnectionManager { return w.manager(guard, client) })
	taken := map[mesh.Host]bool{} // server names: each is reserved for the server that lists it
	for _, way := range d.Ways {
		way.reserve(taken, true)
	}
	for _, way := range d.Ways {
		if way.Mesh && client == externalClient {
			continue
		}
		route := func(names []string, to *choice) {
			if way.Encrypted() {
				set.route(names, to)
			} else {
				plaintext = to
			}
		}
		if !way.Whole {
			route(way.Names, set.add(way.filterChain(way.Name, filters(way))))
			continue
		}
		way.reserve(taken, false)
		for r := range way.connectionRoutes(labels) {
			if names, met := untaken(r.asked, r.host, taken); met {
				route(names, v.connections(set, way, r, guard, find, client))
			}
		}
		way.reserve(taken, true)
	}
	return set, plaintext
}

// install gives a listener its filter chains. Without any, it counts and closes every connection.
func (d *Door) install(l *listenerv3.Listener, set *chainSet, plaintext *choice) {
	if len(set.chains) == 0 {
		plaintext = set.add(&listenerv3.FilterChain{Name: closedChain, Filters: connections(mesh.IngressStatName(d.Port), nil, gatewayConnections.served)})
	}
	set.install(l, plaintext)
}

// DoorName is the listener of a port, in Istio's form.
func DoorName(bind string, port uint32) string {
	return fmt.Sprintf("%s_%d", cmp.Or(bind, "0.0.0.0"), port)
}

// inspect has a listener look into handshakes, if its chains are told apart by them.
func inspect(l *listenerv3.Listener, encrypted bool) {
	if encrypted {
		l.ListenerFilters, l.ListenerFiltersTimeout = []*listenerv3.ListenerFilter{tlsInspector()}, duration(HandshakeTimeout)
	}
}

// reserve marks the server names that the way lists as taken, or as free.
func (w *Way) reserve(taken map[mesh.Host]bool, is bool) {
	for _, name := range w.Names {
		taken[mesh.Host(name)] = is
	}
}

// filterChain returns a chain that terminates TLS if the way does.
func (w *Way) filterChain(name string, filters []*listenerv3.Filter) *listenerv3.FilterChain {
	c := &listenerv3.FilterChain{Name: name, Filters: filters}
	if w.TLS != nil {
		c.TransportSocket, c.TransportSocketConnectTimeout = transportSocket(w.context()), duration(HandshakeTimeout)
	}
	return c
}

// connections adds the filter chains for a TCP or TLS route of a way. The gateway's policies apply to each connection as a whole.
func (v *view) connections(set *chainSet, w *Way, r connectionRoute, guard rule.Guard, find Lookup, client clientKind) *choice {
	port, stat := mesh.Port{Number: w.ExposedPort(), Protocol: mesh.TCP}, mesh.IngressStatName(w.Port)
	resolve := func(targets []rule.Target) []Resolved { return ResolveAll(outside, port, targets, r.rules, find) }
	return withLogging(connectionGuard(guard, []uint32{w.Port}), w.Name, func(name string, g rule.Guard) *choice {
		policies, logs := slices.Clip(v.accessOfConnections(g, stat)), connectionPolicyLogs(g, atCaller(askedFor(mesh.TCP, ofRule)))
		to := routeConnections(r.rule.Targets, resolve, func(one []Resolved) *choice {
			return set.addByContent(name, gatewayConnections, func(count []*accesslogv3.AccessLog) *listenerv3.FilterChain {
				return w.filterChain("", append(policies, connections(stat, withIdleLimit(one), count, logs...)...))
			})
		})
		return arrival{port: w.Port, inside: client == meshClient}.unlessDenied(policies, to, set.add)
	})
}

// connectionRoute is a TCP or TLS route of a way, for the server names that both asked and host match.
type connectionRoute struct {
	rule  *rule.TCP
	rules rule.Effective
	asked []string
	host  mesh.Host
	// lost are further names of the route, which another namespace routes through another server.
	lost []Shadowed
}

// connectionRoutes yields the routes for connections to a gateway with the labels, in order of precedence.
func (w *Way) connectionRoutes(labels map[string]string) iter.Seq[connectionRoute] {
	return func(yield func(connectionRoute) bool) {
		for _, b := range w.Routes() {
			r := connectionRoute{host: b.Host, rules: rule.Effective{Traffic: &b.Rules.Traffic, Caller: rule.Caller{Namespace: w.gatewayNamespace(), Labels: labels, Gateways: b.By}}}
			if !w.Encrypted() {
				r.host = "*" // nothing tells hosts apart
			}
			all := b.Rules.TCP
			if w.Passes {
				all = b.Rules.TLS
			}
			for k := range all {
				if r.rule, r.asked = &all[k], []string{string(r.host)}; w.Passes {
					r.asked = r.rule.Names
				}
				w.yieldNames(&r, b.claim)
				if r.rule.For(r.rules.Caller, netip.Addr{}, w.ExposedPort()) && !yield(r) {
					return
				}
			}
		}
	}
}

// ConnectionRule returns the route that takes connections for a host at a gateway with the labels: the first of those that name
// it most exactly. It returns nil if there is none.
func (w *Way) ConnectionRule(labels map[string]string, host mesh.Host) *rule.TCP {
	var found *rule.TCP
	longest := 0
	for r := range w.connectionRoutes(labels) {
		for _, asked := range r.asked {
			name, ok := rule.Meet(mesh.Host(asked), r.host)
			if common, meets := rule.Meet(host, name); ok && meets && common == host && len(name) > longest {
				found, longest = r.rule, len(name)
			}
		}
	}
	return found
}

// untaken are the server names that a rule is the first to have, of those that a host allows: none is any. met is false if all are taken, for
// Envoy refuses a listener in which two chains match the same.
func untaken(asked []string, host mesh.Host, taken map[mesh.Host]bool) (names []string, met bool) {
	for _, name := range asked {
		common, ok := rule.Meet(mesh.Host(name), host)
		if !ok || taken[common] {
			continue
		}
		taken[common], met = true, true
		names = append(names, string(common))
	}
	if slices.Contains(names, "*") {
		return nil, true
	}
	return names, met
}

// InsideName is the internal listener behind a port, and the Envoy cluster that leads there.
func InsideName(port uint32) string { return fmt.Sprintf("inside_%d", port) }

// meshChain is the filter chain of a gateway's port that terminates the mTLS of sidecars.
const meshChain = "mesh"

// fromMesh takes the connections of sidecars, which ask for a name that nobody else does, from those whom the lists of exports let in.
// Who calls is known behind it too, where policies ask.
func (v *view) fromMesh(d *Door, guard rule.Guard) *listenerv3.FilterChain {
	// The TLS mode ISTIO_MUTUAL is to a gateway what STRICT is to a sidecar.
	strict := !guard.TrustsEdge() && slices.ContainsFunc(d.Ways, func(w *Way) bool { return w.Mesh })
	callers, stat := v.callersAt(strict, d.Services, nil), mesh.IngressStatName(d.Port)
	proxy := proxyAfterHandshake(stat, InsideName(d.Port))
	return &listenerv3.FilterChain{
		Name:            meshChain,
		TransportSocket: transportSocket(v.inboundTCPContext(callers, v.exportedTo(callers))), TransportSocketConnectTimeout: duration(HandshakeTimeout),
		Filters: []*listenerv3.Filter{
			filter("envoy.filters.network.set_filter_state", &statev3.Config{OnDownstreamTlsHandshake: kept()}),
			filter("envoy.filters.network.rbac", &rbacv3.RBAC{StatPrefix: stat, Rules: v.rbac(callers)}),
			filter("envoy.filters.network.tcp_proxy", proxy),
		},
		Metadata: v.closing(),
	}
}

// kept is what is known of a connection behind the internal listener too: who calls, and between which addresses. Envoy's filter for original
// destinations gives the latter back to it (https://www.envoyproxy.io/docs/envoy/latest/configuration/listeners/listener_filters/original_dst_filter).
func kept() []*setfilterstatev3.FilterStateValue {
	out := append(setPeer(),
		stateValue("envoy.filters.listener.original_dst.local_ip", "%DOWNSTREAM_LOCAL_ADDRESS%"),
		stateValue("envoy.filters.listener.original_dst.remote_ip", "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS%"))
	for _, value := range out {
		value.SharedWithUpstream = setfilterstatev3.FilterStateValue_ONCE
	}
	return out
}

// insideCluster leads to the internal listener behind a port, and tells it who calls.
func insideCluster(port uint32) *clusterv3.Cluster {
	name := InsideName(port)
	return &clusterv3.Cluster{
		Name:                 name,
		ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_STATIC},
		ConnectTimeout:       duration(resilience.GiveUpTimeout),
		CircuitBreakers:      resilience.Breakers(),
		LoadAssignment: &endpointv3.ClusterLoadAssignment{ClusterName: name, Endpoints: []*endpointv3.LocalityLbEndpoints{{
			LbEndpoints: []*endpointv3.LbEndpoint{{HostIdentifier: &endpointv3.LbEndpoint_Endpoint{Endpoint: &endpointv3.Endpoint{Address: internalAddress(name, "")}}}},
		}}},
		TransportSocket: &corev3.TransportSocket{
			Name:       "envoy.transport_sockets.internal_upstream",
			ConfigType: &corev3.TransportSocket_TypedConfig{TypedConfig: pack(&internalv3.InternalUpstreamTransport{TransportSocket: clearSocket()})},
		},
	}
}
