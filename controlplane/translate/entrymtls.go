package translate

import (
	"net/netip"
	"regexp"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// MeshedAddress returns the only address of a ServiceEntry, if a DestinationRule for exactly its host demands ISTIO_MUTUAL on a
// port. Clients then expect a workload of the entry's namespace there, whose sidecar serves the port even without a Service.
func (h *Host) MeshedAddress(rules rule.Effective, p mesh.Port, subset string) (netip.Addr, bool) {
	if !h.Plain() || h.Self.Lax || p.Detect || len(h.Outside.Endpoints) > 1 {
		return netip.Addr{}, false
	}
	t := h.tlsDemand(rules, p, subset)
	if t == nil || t.Mode != rule.SidecarTLS || len(t.Names)+len(h.Outside.Names) > 0 {
		return netip.Addr{}, false
	}
	address, err := netip.ParseAddr(h.Outside.Endpoints[0].Address)
	return address, err == nil && slices.Contains(h.Outside.Claimed(), address) &&
		slices.ContainsFunc(rules.Own(), func(p *rule.Policy) bool { return p.Host == h.Name })
}

// entrySocket is the mTLS to a [Host.MeshedAddress].
func (h *Host) entrySocket(p mesh.Port) *corev3.TransportSocket {
	common := commonContext(alpnMesh)
	if p.Protocol.IsHTTP() {
		common = commonContext(alpnAnyHTTP)
	}
	namespace := "spiffe://" + string(mesh.TrustDomainOf(h.Self.Cluster, h.Self.Federation)) + "/ns/" + h.Service.Namespace
	servers := uriMatcher(regex(regexp.QuoteMeta(namespace) + "/sa/[-.a-z0-9]+"))
	common.ValidationContextType = combined(AnchorSecret, []*tlsv3.SubjectAltNameMatcher{servers})
	return transportSocket(&tlsv3.UpstreamTlsContext{CommonTlsContext: common, Sni: mesh.SNI(p.Number, "", h.Name), MaxSessionKeys: u32(0)})
}
