package translate

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/admission"
	"isthmus.dev/isthmus/xds"
)

// With the setting istioGateways, Istio's east-west gateway is a bridge to another cluster's pods with Istio's sidecar. Their slots
// are ranked like any others, and differ in their gateway, SNI name and TLS context.
//
// A WorkloadEntry per gateway would be visible to istiod, and would not follow the remote pods.

var (
	// Istio's gateway may choose a pod that has moved. alpnMesh tells that pod that the client is ours.
	offerBridgeTCP = rule.Encode(commonContext(alpnIstio, alpnMesh))
	byEitherMesh   = rule.Encode(&tlsv3.CommonTlsContext_CombinedCertificateValidationContext{
		ValidationContextSdsSecretConfig: sds(LinkedSecret),
	})
)

// isBridged holds for the TLS handshake of a TCP client of ours that came through Istio's gateway.
func isBridged() *predicate { return bothHold(offers("'"+alpnIstio), offers("'"+alpnMesh)) }

// bridgeTo names the resources and the transport socket for Istio's gateway in a cluster.
func bridgeTo(c mesh.ClusterName) mesh.ClusterName { return c + admission.BridgeSuffix }

// bridgedClusters returns the other clusters of istioGateways, sorted.
func bridgedClusters(t *mesh.Trust) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.IstioGateways)), func(c string) bool { return c == string(t.Self) })
}

// HasBridge reports whether the host's clients can use Istio's east-west gateway in a cluster. The edge proxy cannot, because
// Istio would take its clients for workloads with an identity.
func (h *Host) HasBridge(c mesh.ClusterName) bool {
	return h.Self.bridges != "" && !h.edge && slices.Contains(strings.Fields(h.Self.bridges), string(c))
}

// usesBridge reports whether the host may have endpoints behind a bridge. It ignores the slots, so that an Envoy cluster stays
// the same while pods move.
func (h *Host) usesBridge() bool {
	return h.Self.bridges != "" && slices.ContainsFunc(h.servers(), h.HasBridge)
}

// bridges adds the internal listener and the Envoy cluster for each of Istio's gateways.
func (v *view) bridges(out Resources) {
	for _, name := range bridgedClusters(v.trust) {
		m, all, named := mesh.Member{Name: bridgeTo(mesh.ClusterName(name))}, &endpointv3.LocalityLbEndpoints{}, false
		for _, address := range v.trust.IstioGateways[name] {
			at, err := netip.ParseAddrPort(address)
			m.Gateways, named = append(m.Gateways, mesh.Gateway{Address: at}), named || err != nil
			colon := strings.LastIndexByte(address, ':')
			port, _ := strconv.ParseUint(address[colon+1:], 10, 16) // package config has accepted it
			all.LbEndpoints = append(all.LbEndpoints, lbEndpoint(socketAddress(strings.Trim(address[:colon], "[]"), uint32(port)), "", nil, 1))
		}
		c := gateways(m)
		if named {
			c.ClusterDiscoveryType, c.EdsClusterConfig = nil, nil
			c.LoadAssignment = &endpointv3.ClusterLoadAssignment{ClusterName: c.Name, Endpoints: []*endpointv3.LocalityLbEndpoints{all}}
			c = decoded(slices.Concat(rule.Encode(c), byName(mesh.ByName, len(m.Gateways), ipstack.IPv4)), &clusterv3.Cluster{})
		} else {
			out.add(xds.EndpointType, c.Name, gatewayEndpoints(m))
		}
		out.add(xds.ClusterType, c.Name, c)
		out.add(xds.ListenerType, EgressName(m.Name), egressListener(m.Name))
	}
}

// behindBridge returns the fact that chooses the transport socket for a slot behind Istio's gateway.
func behindBridge(c mesh.ClusterName) rule.Fragment {
	return rule.Encode(&endpointv3.LbEndpoint{Metadata: metadata(socketMatch, map[string]string{clearKey: string(bridgeTo(c))})})
}

// bridgeSNI returns the name under which Istio's gateway serves a slot that part selects. The gateway chooses the pod, so it
// must know the subset, unless that takes whole clusters.
func (h *Host) bridgeSNI(e *Exporter, port uint32, slot mesh.Slot, part selector) string {
	subset := ""
	for _, s := range append([]*rule.Subset{part.subset}, part.fallbacks...) {
		if !inSubset(s, e.Cluster, mesh.Locality{Region: e.Region, Zone: slot.Zone}, slot.Labels) {
			continue
		}
		if !inSubset(s, e.Cluster, mesh.Locality{Region: e.Region}, nil) {
			subset = s.Name
		}
		break
	}
	return mesh.SNI(port, subset, mesh.Host(h.Self.Domain.Resolvable(string(h.Service.LocalHost()))))
}

// writeBridgeTLS appends the transport socket for Istio's gateway in a cluster. It accepts the service's accounts from both meshes.
// On a network that clusters share, the gateway may choose a moved pod in any of them.
func (h *Host) writeBridgeTLS(l *linker, p mesh.Port, c mesh.ClusterName) {
	var ours, identities []string
	for _, server := range h.servers() {
		if server == h.Self.Cluster || h.HasBridge(server) {
			ours = append(ours, h.identities(server)...)
		}
	}
	for _, id := range ours {
		if _, path, _ := strings.Cut(id, "/ns/"); path != mesh.SystemNamespace+"/sa/"+mesh.EdgeAccount {
			identities = append(identities, id, "spiffe://"+string(h.Self.istio)+"/ns/"+path)
		}
	}
	identities = slices.Compact(slices.Sorted(slices.Values(identities)))
	offer := offerBridgeTCP
	if p.Protocol.IsHTTP() {
		offer = offerIstioHTTP
	}
	l.matchedSocket(string(bridgeTo(c)), func() { l.verifyingSocket(byEitherMesh, h.acceptedServers(identities), offer, "") })
}
