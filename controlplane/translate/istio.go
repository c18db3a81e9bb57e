package translate

import (
	"regexp"
	"strings"

	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	networkv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/common_inputs/network/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/admission"
)

// With the setting trustIstio, sidecars use mTLS with those of an Istio mesh in the same cluster. Istio's TCP clients get filter
// chains of their own, so that removing the setting closes their connections and no others. See docs/design/trust.md#istio.
//
// A client verifies the exact identity of an Istio pod, and uses the HTTP versions of pods without sidecars. On an undeclared port,
// one ALPN list covers all endpoints, so the setting changes those filter chains.

const (
	// istioSecret has only the anchors of Istio's roots.
	istioSecret = "ISTIO"
	istioKey    = admission.IstioKey
	// dialledIstio is [Dialled] for pods with Istio's sidecar.
	dialledIstio = Dialled + "_" + istioKey
	// clusterSetSuffix ends every SNI name that an east-west gateway passes.
	clusterSetSuffix = ".svc.clusterset.local"
)

// Istio's sidecars choose a filter chain by these application protocols. Ours neither offer nor select istio-peer-exchange,
// with which Istio would put its metadata in front of the application's bytes.
const alpnIstio, alpnIstioHTTP = "istio", "istio-http/1.1"

var (
	offerIstioTCP = rule.Encode(commonContext(alpnIstio))
	// Istio's server selects neither, and detects the HTTP version.
	offerIstioHTTP = rule.Encode(commonContext(alpnIstioHTTP, alpnIstio))
	// behindIstio chooses the transport socket of an endpoint. Agents probe no endpoint that has clearKey.
	behindIstio = rule.Encode(&endpointv3.LbEndpoint{Metadata: metadata(socketMatch, map[string]string{clearKey: istioKey})})
)

// bareSocket returns the fact that chooses the transport socket for a workload without our sidecar.
func (s Self) bareSocket(w *mesh.Workload) rule.Fragment {
	if s.meshed(w) {
		return behindIstio
	}
	return inTheClear
}

// writeIstioTLS appends the transport socket for the host's endpoints that have Istio's sidecar, if it has any.
func (h *Host) writeIstioTLS(l *linker, p mesh.Port) {
	if h.Self.istio == "" {
		return
	}
	var identities []string
	for i := range h.Exporters {
		for _, account := range admission.IstioAccounts(h.Exporters[i].Backends) {
			if id, ok := remoteIdentity(h.Self.istio, account); ok {
				identities = append(identities, id)
			}
		}
	}
	if len(identities) == 0 {
		return
	}
	offer := offerIstioTCP
	if p.Protocol.IsHTTP() {
		offer = offerIstioHTTP
	}
	l.matchedSocket(istioKey, func() {
		l.verifyingSocket(byIstio, h.acceptedServers(identities), offer, mesh.SNI(p.Number, "", h.Name))
	})
}

// matchedSocket appends the transport socket that write produces, for the endpoints whose clearKey has a value.
func (l *linker) matchedSocket(value string, write func()) {
	at := l.open(cluster.match)
	l.text(socketMatchFields.name, "|"+value) // no cluster has this name
	match := l.open(socketMatchFields.match)
	l.textEntry(structFields, clearKey, value)
	l.close(match)
	inside := l.open(socketMatchFields.socket)
	write()
	l.close(inside)
	l.close(at)
}

// workloadsOf matches the workload identities of a trust domain, whole.
func workloadsOf(domain mesh.TrustDomain) string {
	return `spiffe://` + regexp.QuoteMeta(string(domain)) + workloadPath
}

// withIstio returns a builder for the parts that Istio's clients can reach. There, policies take them for this cluster's.
func (in *inbound) withIstio() *inbound {
	v, out := *in.view, *in
	v.istio, out.view = v.trust.IstioDomain, &v
	return &out
}

// istioPatterns returns what a principal means in Istio's trust domain, given its patterns in this mesh.
func (v *view) istioPatterns(c *rule.Identity, wide bool, ours []string) []string {
	out := admission.Patterns(v.trust.Federation, v.istio, c, wide)
	for _, pattern := range ours {
		domain, path, _ := strings.Cut(pattern, "/")
		if domain == string(mesh.TrustDomainOf(v.self, v.trust.Federation)) || domain == "+."+string(v.trust.Federation) {
			out = append(out, string(v.istio)+"/"+path)
		}
	}
	return out
}

// isIstio holds for the TLS handshake of an Istio proxy in this cluster. One in a linked trust domain uses a clusterset name.
func isIstio() *predicate {
	other := either(offers("'"+alpnMesh), inputContains(&networkv3.ServerNameInput{}, clusterSetSuffix))
	return bothHold(offers("'"+alpnIstio), unless(other))
}

func unless(p *predicate) *predicate {
	return &predicate{MatchType: &xdsmatcherv3.Matcher_MatcherList_Predicate_NotMatcher{NotMatcher: p}}
}

// istioChains adds the filter chains for Istio's TCP clients, and returns the branches that select them.
// A slow client's ClientHello can miss the inspector's timeout. It may then be of either mesh, so its chain admits both.
func (in *inbound) istioChains(p *appPort) []*branch {
	name := p.name(mesh.TCP) + istioKey
	late := in.callersAt(admission.EdgeDenied(in.guard, p.number), p.tcp(), nil)
	return []*branch{
		when(isIstio(), in.opaqueChains(p, name, callers{istio: in.istio})),
		when(unless(isTLS()), in.opaqueChains(p, name+"|late", late)),
	}
}

// lateIstio adds the chains for a late ClientHello on a port that serves both HTTP and TCP. Istio's TCP proxy connects only once,
// so it must be served. Our own clients must connect again, because their HTTP/2 would reach the application undecoded.
// They require TLS 1.3, so offering only TLS 1.2 fails their handshake before they have sent a request.
func (in *inbound) lateIstio(p *appPort) *choice {
	return in.opaqueChains(p, p.name(mesh.TCP)+istioKey+"|tls12", callers{istio: in.istio, onlyTLS12: true})
}

// istioPolicy admits Istio's workloads, unless their SNI is one that the east-west gateway passes.
// It cannot require an SNI, because Envoy knows none for a slow client.
func istioPolicy(domain mesh.TrustDomain) *rbacv3.Policy {
	gateway := &rbacv3.Permission{Rule: &rbacv3.Permission_RequestedServerName{RequestedServerName: &matcherv3.StringMatcher{
		MatchPattern: &matcherv3.StringMatcher_Contains{Contains: clusterSetSuffix}, IgnoreCase: true,
	}}}
	return &rbacv3.Policy{
		Permissions: []*rbacv3.Permission{{Rule: &rbacv3.Permission_NotRule{NotRule: gateway}}},
		Principals:  []*rbacv3.Principal{peer(workloadsOf(domain))},
	}
}
