package translate

import (
	"regexp"
	"slices"
	"strings"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// Secrets a sidecar uses. OwnCertificate is made by the agent and never leaves its pod; so is SystemSecret, the authorities that the
// pod's system trusts, by which servers outside of the mesh are verified.
const (
	OwnCertificate = "default"
	SystemSecret   = "SYSTEM"
	// RootSecret verifies clients: the anchor and the whole shape of a member's workload identity.
	RootSecret = "ROOTCA"
	// AnchorSecret is the anchor alone. Envoy joins the SAN matchers of a secret with those of the context that refers
	// to it by OR, so a context that names exact identities must not refer to RootSecret. Agents verify the control plane by it.
	AnchorSecret = xdsname.AnchorSecret
	// LinkedSecret is the anchor with those of links and of Istio, where there are any. Only the server side of an application's port refers
	// to it: nothing else has to do with them.
	LinkedSecret = "LINKED"
)

// nobody is a server identity that no certificate has: an empty list of matchers would accept every identity.
const nobody = "spiffe://nobody.invalid/"

// Parts of an identity's path, as mesh.ParseSPIFFEID has them (upper case, ports, users and missing paths pass X.509
// name constraints, so the whole string is matched).
const workloadPath = `/ns/[a-z0-9]([-a-z0-9]*[a-z0-9])?/sa/[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*`

// anyLabel is the name of any cluster.
const anyLabel = `[a-z0-9]([-a-z0-9]*[a-z0-9])?`

// The application protocols (ALPN) that sidecars offer.
const (
	// alpnMesh marks every handshake of a sidecar. No server selects it.
	alpnMesh = "isthmus"
	// alpnAnyHTTP replaces it where the client may send either HTTP version, which the server then detects.
	alpnAnyHTTP = alpnMesh + "-http"
	alpnHTTP    = "h2"
	alpnHTTP1   = "http/1.1"
	// alpnWebSocket is HTTP/1.1 for one WebSocket. Agents offer it together with alpnHTTP, which servers of earlier releases
	// select. Offering alpnHTTP1 instead would not do: servers that preferred it would also select it for ordinary clients.
	alpnWebSocket = alpnMesh + "-websocket"
)

// HandshakeTimeout bounds how long a connection may take until its handshake is complete. A stranger's never is.
const HandshakeTimeout = 5 * time.Second

// secrets adds what a sidecar verifies its peers by.
func (v *view) secrets(out Resources) {
	sans, linked := []*tlsv3.SubjectAltNameMatcher{uriMatcher(regex(v.memberRegex()))}, slices.Concat(v.trust.AnchorPEM, v.trust.LinkedPEM, v.trust.IstioPEM)
	for _, l := range v.trust.Links {
		sans = append(sans, uriMatcher(regex(linkRegex(l))))
	}
	if v.trust.IstioDomain != "" {
		sans = append(sans, uriMatcher(regex(workloadsOf(v.trust.IstioDomain))))
		validation(out, istioSecret, v.trust.IstioPEM)
	}
	validation(out, RootSecret, anchor.WithReplaced(linked, v.trust.Replaced), sans...)
	validation(out, AnchorSecret, v.trust.AnchorPEM)
	if len(v.trust.Links) > 0 || v.trust.IstioDomain != "" {
		validation(out, LinkedSecret, linked)
	}
}

// validation adds a secret that has anchors, and SAN matchers of its own.
func validation(out Resources, name string, anchorPEM []byte, sans ...*tlsv3.SubjectAltNameMatcher) {
	anchor := &corev3.DataSource{Specifier: &corev3.DataSource_InlineBytes{InlineBytes: anchorPEM}}
	out.add(xds.SecretType, name, &tlsv3.Secret{Name: name, Type: &tlsv3.Secret_ValidationContext{
		ValidationContext: &tlsv3.CertificateValidationContext{TrustedCa: anchor, MatchTypedSubjectAltNames: sans},
	}})
}

// identityRegex matches the workload identities of these clusters, whole; none for no cluster. Its program grows with
// their number, far beyond the 100 instructions Envoy allows by default: the bootstrap of every proxy raises
// re2.max_program_size.error_level to MaxRegexProgram.
func (v *view) identityRegex(clusters []mesh.ClusterName) string {
	var hosts []string
	for _, c := range clusters {
		hosts = append(hosts, regexp.QuoteMeta(string(c)))
	}
	return `spiffe://(` + strings.Join(hosts, "|") + `)\.` + regexp.QuoteMeta(string(v.trust.Federation)) + workloadPath
}

// memberRegex matches the workload identities of any cluster below the federation's name, whole. Which of them are members
// is the anchor's to say.
func (v *view) memberRegex() string {
	return `spiffe://` + anyLabel + `\.` + regexp.QuoteMeta(string(v.trust.Federation)) + workloadPath
}

// linkRegex matches the identities of a link, whole. Their paths are the domain's own affair: any that SPIFFE allows, but for
// segments of nothing but dots.
func linkRegex(l mesh.Link) string {
	return `spiffe://` + regexp.QuoteMeta(string(l.TrustDomain)) + `(/\.*[-0-9A-Za-z_][-.0-9A-Za-z_]*)+`
}

// MaxRegexProgram is the size of RE2 programs that proxies have to accept: a thousand members with names of 63 bytes,
// ten times over.
const MaxRegexProgram = 1_000_000

func regex(re string) *matcherv3.StringMatcher {
	return &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_SafeRegex{SafeRegex: &matcherv3.RegexMatcher{Regex: re}}}
}

func uriMatcher(m *matcherv3.StringMatcher) *tlsv3.SubjectAltNameMatcher {
	return &tlsv3.SubjectAltNameMatcher{SanType: tlsv3.SubjectAltNameMatcher_URI, Matcher: m}
}

func sds(name string) *tlsv3.SdsSecretConfig {
	return &tlsv3.SdsSecretConfig{Name: name, SdsConfig: ads()}
}

// commonContext is TLS 1.3 and nothing else, with the proxy's own certificate. Envoy's default maximum for a client
// is TLS 1.2, so both bounds are set.
func commonContext(alpn ...string) *tlsv3.CommonTlsContext {
	return &tlsv3.CommonTlsContext{
		TlsParams: &tlsv3.TlsParameters{
			TlsMinimumProtocolVersion: tlsv3.TlsParameters_TLSv1_3, TlsMaximumProtocolVersion: tlsv3.TlsParameters_TLSv1_3,
		},
		TlsCertificateSdsSecretConfigs: []*tlsv3.SdsSecretConfig{sds(OwnCertificate)},
		AlpnProtocols:                  alpn,
	}
}

// combined verifies by a secret and by SAN matchers of its own; one of the matchers has to hold.
func combined(secret string, sans []*tlsv3.SubjectAltNameMatcher) *tlsv3.CommonTlsContext_CombinedValidationContext {
	return &tlsv3.CommonTlsContext_CombinedValidationContext{
		CombinedValidationContext: &tlsv3.CommonTlsContext_CombinedCertificateValidationContext{
			DefaultValidationContext:         &tlsv3.CertificateValidationContext{MatchTypedSubjectAltNames: sans},
			ValidationContextSdsSecretConfig: sds(secret),
		},
	}
}

// tlsSocket is Envoy's transport socket for TLS.
const tlsSocket = "envoy.transport_sockets.tls"

// Numbers of the fields that are filled in when a transport socket is linked, and what does not depend on the peer.
var (
	socket   = struct{ name, config fieldNumber }{number(&corev3.TransportSocket{}, "name"), number(&corev3.TransportSocket{}, "typed_config")}
	packed   = struct{ url, value fieldNumber }{number(&anypb.Any{}, "type_url"), number(&anypb.Any{}, "value")}
	upstream = struct{ common, sni fieldNumber }{number(&tlsv3.UpstreamTlsContext{}, "common_tls_context"), number(&tlsv3.UpstreamTlsContext{}, "sni")}
	combine  = number(&tlsv3.CommonTlsContext{}, "combined_validation_context")
	verify   = number(&tlsv3.CommonTlsContext_CombinedCertificateValidationContext{}, "default_validation_context")
	sanList  = number(&tlsv3.CertificateValidationContext{}, "match_typed_subject_alt_names")
	matcher  = number(&tlsv3.SubjectAltNameMatcher{}, "matcher")
	same     = number(&matcherv3.StringMatcher{}, "exact")

	uriName     = rule.Encode(&tlsv3.SubjectAltNameMatcher{SanType: tlsv3.SubjectAltNameMatcher_URI})
	byAnchor    = rule.Encode(&tlsv3.CommonTlsContext_CombinedCertificateValidationContext{ValidationContextSdsSecretConfig: sds(AnchorSecret)})
	byIstio     = rule.Encode(&tlsv3.CommonTlsContext_CombinedCertificateValidationContext{ValidationContextSdsSecretConfig: sds(istioSecret)})
	noSessions  = rule.Encode(&tlsv3.UpstreamTlsContext{MaxSessionKeys: u32(0)})
	hostAsSNI   = rule.Encode(&tlsv3.UpstreamTlsContext{MaxSessionKeys: u32(0), AutoHostSni: true})
	upstreamURL = "type.googleapis.com/" + string(proto.MessageName(&tlsv3.UpstreamTlsContext{}))
)

// The common TLS contexts of clients, which differ in ALPN.
var (
	offerTCP        = rule.Encode(commonContext(alpnMesh))
	offerHTTP2      = rule.Encode(commonContext(alpnMesh, alpnHTTP))
	offerHTTP1First = rule.Encode(commonContext(alpnMesh, alpnHTTP1, alpnHTTP))
	offerAnyHTTP    = rule.Encode(commonContext(alpnAnyHTTP))
	// offerQuietHTTP2 is for a pool without PINGs. A gateway goes by the first protocol that it has a filter chain for.
	offerQuietHTTP2 = rule.Encode(commonContext(alpnAnyHTTP, alpnHTTP))
)

// upstreamSocket appends a transport socket that is mTLS to a sidecar with one of the identities. It asks for the server
// name, or for that of the endpoint where it is empty. Speech is one of the common contexts, which differ in what is spoken.
func (l *linker) upstreamSocket(identities []string, speech rule.Fragment, sni string) {
	l.verifyingSocket(byAnchor, identities, speech, sni)
}

// verifyingSocket is [linker.upstreamSocket] with a choice of trust anchors.
func (l *linker) verifyingSocket(anchors rule.Fragment, identities []string, speech rule.Fragment, sni string) {
	rest := noSessions
	if sni == "" {
		rest = hostAsSNI
	}
	l.text(socket.name, tlsSocket)
	config := l.open(socket.config)
	l.text(packed.url, upstreamURL)
	context := l.open(packed.value)
	at := l.open(upstream.common)
	l.fragment(speech)
	combined := l.open(combine)
	own := l.open(verify)
	if len(identities) == 0 {
		l.identity(nobody)
	}
	for _, id := range identities {
		l.identity(id)
	}
	l.close(own)
	l.fragment(anchors)
	l.close(combined)
	l.close(at)
	l.text(upstream.sni, sni)
	l.fragment(rest)
	l.close(context)
	l.close(config)
}

// identity appends a matcher of exactly this URI.
func (l *linker) identity(id string) {
	at := l.open(sanList)
	l.fragment(uriName)
	exactly := l.open(matcher)
	l.text(same, id)
	l.close(exactly)
	l.close(at)
}

// downstreamContext demands a client certificate and resumes no session: a resumed one would let an expired
// certificate back in. A server of HTTP prefers alpnWebSocket.
func downstreamContext(common *tlsv3.CommonTlsContext) *tlsv3.DownstreamTlsContext {
	if slices.Contains(common.AlpnProtocols, alpnHTTP) {
		common.AlpnProtocols = append([]string{alpnWebSocket}, common.AlpnProtocols...)
	}
	return &tlsv3.DownstreamTlsContext{
		CommonTlsContext:                 common,
		RequireClientCertificate:         yes(),
		DisableStatefulSessionResumption: true,
		SessionTicketKeysType:            &tlsv3.DownstreamTlsContext_DisableStatelessSessionResumption{DisableStatelessSessionResumption: true},
	}
}
