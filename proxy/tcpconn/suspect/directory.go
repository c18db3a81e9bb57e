package suspect

import (
	"bytes"
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/tuning"
	"isthmus.dev/isthmus/xds/xdsname"
)

const socketMatch = "envoy.transport_socket_match"

const (
	// maxProbedGateways limits the connections of one probe.
	maxProbedGateways = 8
	// maxRemembered limits the cache of a directory.
	maxRemembered = 4096
)

// directory implements peers on the control plane's configuration. Few lookups are needed, so it searches the encoded
// resources instead of holding an index of all endpoints.
type directory struct {
	slots   *slotTable
	state   xds.State
	version string
	found   map[peer]*target // nil values: not configured
	// gateways are the addresses of the clusters that have connections.
	gateways map[string][]netip.AddrPort
}

func (d *directory) use(state xds.State) {
	if version := state.Version(xds.EndpointType) + state.Version(xds.ClusterType); version != d.version {
		d.state, d.version, d.found, d.gateways = state, version, nil, map[string][]netip.AddrPort{}
	}
}

func (d *directory) behind(at ends) []target {
	first, ok := d.find(peer{address: at.remote})
	if !ok {
		return nil
	}
	reported := d.slots.of(at)
	if reported.slot != "" && first.peer.isGateway() {
		if slot, ok := d.find(peer{cluster: first.peer.cluster, slot: reported.slot}); ok {
			slot.pinged = slot.carriesPings(reported.http2)
			return []target{first, slot}
		}
	}
	// Connections to a pod's own address, which no Envoy cluster lists, have the same ends as those to an endpoint.
	first.pinged = !first.peer.isGateway() && reported.http2 && first.carriesPings(true)
	return []target{first}
}

func (d *directory) reported(at ends) bool {
	e := d.slots.of(at)
	return e.id != "" || e.http2
}

func (d *directory) stranded(at ends) (target, bool) {
	slot := d.slots.of(at)
	if slot.slot == "" || d.gateways == nil {
		return target{}, false
	}
	addresses, known := d.gateways[slot.cluster]
	if !known {
		addresses = gatewaysOf(d.state, slot.cluster)
		d.gateways[slot.cluster] = addresses
	}
	if len(addresses) == 0 || slices.Contains(addresses, at.remote) {
		return target{}, false
	}
	return d.find(slot.peer)
}

// find also finds a gateway by its address alone.
func (d *directory) find(p peer) (target, bool) {
	t, known := d.found[p]
	if !known {
		if d.found == nil || len(d.found) >= maxRemembered {
			d.found = map[peer]*target{}
		}
		t = d.search(p)
		d.found[p] = t
	}
	if t == nil {
		return target{}, false
	}
	return *t, true
}

// search combines what all Envoy clusters with this peer say about it.
func (d *directory) search(p peer) (t *target) {
	for r := range d.state.All(xds.EndpointType) {
		if !p.mayBeIn(r) {
			continue
		}
		for is, e := range endpoints(decodeAssignment(r)) {
			if is != p && (p.cluster != "" || is.address != p.address) {
				continue
			}
			if is.isGateway() {
				return &target{peer: is, addresses: []netip.AddrPort{is.address}, serverName: gatewayServerName}
			}
			if t == nil {
				t = &target{peer: is, addresses: d.addresses(is)}
			}
			d.describe(t, r.Name, e)
		}
	}
	if t != nil && t.serverName == "" && len(t.addresses) == 0 {
		return nil // only Envoy resolves the name of Istio's gateway, so no probe could end a suspicion
	}
	return t
}

// describe adds what one Envoy cluster says about an endpoint. One without a sidecar gets no server name.
func (d *directory) describe(t *target, cluster string, e *endpointv3.LbEndpoint) {
	r, _ := d.state.Get(xds.ClusterType, cluster)
	c, context := &clusterv3.Cluster{}, &tlsv3.UpstreamTlsContext{}
	err := r.Body.UnmarshalTo(c)
	_, opaque := e.GetMetadata().GetFilterMetadata()[xdsname.OpaqueKey]
	t.describePings(c)
	t.mixed = t.mixed || opaque
	if err != nil || c.GetTransportSocket().GetTypedConfig().UnmarshalTo(context) != nil {
		return
	}
	verifier := context.GetCommonTlsContext().GetCombinedValidationContext().GetValidationContextSdsSecretConfig().GetName()
	if verifier != xdsname.AnchorSecret || e.GetMetadata().GetFilterMetadata()[socketMatch].GetFields()[xdsname.PlaintextKey] != nil {
		return
	}
	t.pooled = t.pooled || len(c.TypedExtensionProtocolOptions) > 0
	if t.serverName = e.GetEndpoint().GetHostname(); t.serverName == "" {
		t.serverName = localServerName(cluster)
	}
}

// describePings adds whether one Envoy cluster, with its twin for WebSockets, sends PINGs on every connection.
func (t *target) describePings(c *clusterv3.Cluster) {
	o := httpOptionsOf(c)
	_, dedicated := c.GetMetadata().GetFilterMetadata()[xdsname.DedicatedKey]
	t.unpinged = t.unpinged || !tuning.IsFrequentPing(keepaliveOf(o))
	t.mixed = t.mixed || o.GetExplicitHttpConfig().GetHttp2ProtocolOptions() == nil || dedicated
}

// carriesPings reports whether a connection to the peer certainly carries frequent PINGs, given whether Envoy reports it as HTTP/2.
// It selects both the connections that giveUp ends and the Envoy clusters whose PING timeout is raised.
func (t *target) carriesPings(http2 bool) bool { return !t.unpinged && (http2 || !t.mixed) }

// httpOptionsOf returns empty options for a TCP cluster.
func httpOptionsOf(c *clusterv3.Cluster) *httpv3.HttpProtocolOptions {
	o := &httpv3.HttpProtocolOptions{}
	_ = c.TypedExtensionProtocolOptions[string(proto.MessageName(o))].UnmarshalTo(o)
	return o
}

func keepaliveOf(o *httpv3.HttpProtocolOptions) *corev3.KeepaliveSettings {
	return cmp.Or(o.GetExplicitHttpConfig().GetHttp2ProtocolOptions(), o.GetAutoConfig().GetHttp2ProtocolOptions()).GetConnectionKeepalive()
}

// localServerName is the SNI name for the Envoy cluster outbound|PORT|SUBSET|HOST.
func localServerName(cluster string) string {
	port, host := destinationOf(cluster)
	return mesh.SNI(port, "", mesh.Host(host))
}

// destinationOf returns the port and the host of the Envoy cluster outbound|PORT|SUBSET|HOST.
func destinationOf(cluster string) (port uint32, host string) {
	name, _, _ := strings.Cut(cluster, xdsname.PartSeparator)
	_, name, _ = strings.Cut(name, "|")
	text, _, _ := strings.Cut(name, "|")
	number, _ := strconv.ParseUint(text, 10, 16)
	return uint32(number), name[strings.LastIndex(name, "|")+1:]
}

// addresses returns where a probe of an endpoint or a slot connects to.
func (d *directory) addresses(p peer) []netip.AddrPort {
	if p.slot == "" {
		return []netip.AddrPort{p.address}
	}
	all := gatewaysOf(d.state, p.cluster)
	return all[:min(len(all), maxProbedGateways)]
}

func gatewaysOf(state xds.State, cluster string) (all []netip.AddrPort) {
	r, _ := state.Get(xds.EndpointType, xdsname.GatewayPrefix+cluster)
	for gateway := range endpoints(decodeAssignment(r)) {
		all = append(all, gateway.address)
	}
	return all
}

// mayBeIn rules out most load assignments without decoding them.
func (p peer) mayBeIn(r xds.Resource) bool {
	text := p.slot
	if text == "" {
		text = p.address.Addr().String()
	}
	return bytes.Contains(r.Body.GetValue(), []byte(text))
}

// decodeAssignment returns an empty assignment for a resource that is missing or invalid; Envoy reports the latter.
func decodeAssignment(r xds.Resource) *endpointv3.ClusterLoadAssignment {
	a := &endpointv3.ClusterLoadAssignment{}
	if r.Body.UnmarshalTo(a) != nil {
		return &endpointv3.ClusterLoadAssignment{}
	}
	return a
}

// endpoints yields the endpoints of a load assignment, each with the peer that it stands for.
func endpoints(a *endpointv3.ClusterLoadAssignment) iter.Seq2[peer, *endpointv3.LbEndpoint] {
	return func(yield func(peer, *endpointv3.LbEndpoint) bool) {
		for _, group := range a.Endpoints {
			for _, e := range group.LbEndpoints {
				p := peer{address: addressOf(e.GetEndpoint().GetAddress())}
				if internal := e.GetEndpoint().GetAddress().GetEnvoyInternalAddress(); internal != nil {
					p = peer{cluster: strings.TrimPrefix(internal.GetServerListenerName(), xdsname.EgressPrefix)}
					p.slot = strings.TrimRight(internal.EndpointId, xdsname.CopyMark) // see slotAt
				} else if cluster, ok := strings.CutPrefix(a.ClusterName, xdsname.GatewayPrefix); ok {
					p.cluster = cluster
				}
				if !yield(p, e) {
					return
				}
			}
		}
	}
}

// addressOf returns the zero value for anything but an IP address and a port.
func addressOf(a *corev3.Address) netip.AddrPort {
	ip, err := netip.ParseAddr(a.GetSocketAddress().GetAddress())
	if err != nil {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(ip, uint16(a.GetSocketAddress().GetPortValue()))
}
