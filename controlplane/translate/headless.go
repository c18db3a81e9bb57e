package translate

import (
	"maps"
	"net/netip"
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	setfilterstatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/set_filter_state/v3"
	statev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/set_filter_state/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/tuning"
	"isthmus.dev/isthmus/xds/xdsname"
)

// Pod is one endpoint of a headless import, as this cluster's sidecars address it.
type Pod struct {
	Cluster  mesh.ClusterName
	Hostname string
	// Address is a local pod's own, and a VIP for a pod of another cluster.
	Address netip.Addr
	// Ports maps the service's ports to the pod's.
	Ports map[uint32]uint32
	// Ready and Unready are those of [mesh.PodRecord].
	Ready, Unready bool
}

// HeadlessPods returns the pods of a headless import that have an address. vip looks up that of a remote pod.
func HeadlessPods(h *Host, vip func(mesh.Host) netip.Addr) (out []Pod) {
	for i := range h.Exporters {
		e := &h.Exporters[i]
		var records []mesh.PodRecord
		var ports []mesh.Port
		switch {
		case e.Backends != nil:
			records, ports = e.Backends.Pods, e.Local.Ports
		case e.Remote != nil && e.Reachable && !e.Withdrawn:
			records, ports = e.Remote.Pods, e.Remote.Ports
		}
		for _, r := range records {
			pod := Pod{Cluster: e.Cluster, Hostname: r.Hostname, Address: r.Address, Ready: r.Ready, Unready: r.Unready, Ports: map[uint32]uint32{}}
			if e.Remote != nil {
				pod.Address = vip(h.Service.PodHost(e.Cluster, r.Hostname))
			}
			for k, p := range ports {
				if k < len(r.Ports) && r.Ports[k] != 0 && slices.Contains(e.Ports, p.Number) {
					pod.Ports[p.Number] = r.Ports[k]
				}
			}
			if pod.Address.IsValid() {
				out = append(out, pod)
			}
		}
	}
	return out
}

// RemotePods returns a listener for each port of a headless import's pods in other clusters. A listener sets the pod's SNI name,
// so all pods of a cluster share one Envoy cluster per port. Connections are proxied as bytes, like those to local headless pods.
func RemotePods(h *Host, rules rule.Effective) Resources {
	out, clusters := Resources{}, map[string]bool{}
	for _, pod := range h.Pods {
		listening := map[uint32]bool{} // two ports of a Service can have one target port
		for _, number := range slices.Sorted(maps.Keys(pod.Ports)) {
			p, ok := h.Port(number)
			target := pod.Ports[number]
			if !ok || pod.Cluster == h.Self.Cluster || listening[target] {
				continue
			}
			listening[target] = true
			to := PartName(xdsname.PodsPrefix+RouteName(h.Name, number), pod.Cluster)
			if !clusters[to] {
				clusters[to] = true
				out[xds.ClusterType] = append(out[xds.ClusterType], h.podsCluster(to, p, pod.Cluster, rules))
			}
			proxy := tcpTo(mesh.StatName(number, "", h.Name), to)
			counting(proxy, atCaller(askedFor(mesh.TCP, h.Name)).by(slotPeer(pod.Cluster, h.Service.Namespace, mesh.Slot{})).connections())
			sni := stateValue(serverNameKey, mesh.PodSNI(pod.Hostname, number, h.Name))
			name := ListenerName(pod.Address, target)
			out.add(xds.ListenerType, name, &listenerv3.Listener{
				Name: name, StatPrefix: mesh.OutboundListeners, Address: socketAddress(pod.Address.String(), target),
				BindToPort: no(), TrafficDirection: corev3.TrafficDirection_OUTBOUND,
				DefaultFilterChain: &listenerv3.FilterChain{Name: RouteName(h.Name, number), Filters: []*listenerv3.Filter{
					filter("envoy.filters.network.set_filter_state", &statev3.Config{OnNewConnection: []*setfilterstatev3.FilterStateValue{sni}}),
					filter("envoy.filters.network.tcp_proxy", proxy),
				}},
			})
		}
	}
	return out
}

// podsCluster leads to the gateways of one cluster.
func (h *Host) podsCluster(name string, p mesh.Port, of mesh.ClusterName, rules rule.Effective) xds.Resource {
	gateways := &endpointv3.ClusterLoadAssignment{ClusterName: name, Endpoints: []*endpointv3.LocalityLbEndpoints{{
		LbEndpoints: []*endpointv3.LbEndpoint{lbEndpoint(internalAddress(EgressName(of), name), "", nil, 1)},
	}}}
	if h.podOutside(of, rules) {
		gateways.Endpoints = nil
	}
	return link(name, (*clusterv3.Cluster)(nil), func(l *linker) {
		l.text(cluster.name, name)
		l.text(cluster.stat, mesh.PartStatName(mesh.StatName(p.Number, "", h.Name), of))
		l.fragment(rule.Encode(&clusterv3.Cluster{ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_STATIC}, LoadAssignment: gateways}))
		l.fragment(h.pool(nil, rules).TCP)
		if pool := rules.Settings(p.Number, "", of).Pool; pool != nil && pool.OwnKeepalive {
			l.fragment(tuning.ShortenedKeepalive(pool.TCP))
		}
		at := l.open(cluster.socket)
		l.upstreamSocket(h.identities(of), opaqueOffer(p), mesh.SNI(p.Number, "", h.Name))
		l.close(at)
	})
}
