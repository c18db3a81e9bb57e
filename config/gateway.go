package config

import (
	"encoding/base64"
	"encoding/hex"
	"net/netip"
	"slices"
	"strings"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Bounds on one Gateway.
const (
	maxServers     = 512
	maxServerHosts = 256
	maxNamesOfPeer = 64 // subjectAltNames and hashes
)

// gatewayFields says what is done with each field of networking.istio.io Gateway.
var gatewayFields = fieldTable([]field{
	{path: "spec.selector", standard: "all", note: "labels of ingress gateways, whatever namespace the Gateway is in; istio: ingressgateway and istio: ingress select the same gateways, likewise for egress", test: "translate testdata/ingress.txtar"},
	{path: "spec.servers.name", note: "for people", test: "config TestGateway"},
	{path: "spec.servers.port.number", note: "where the gateway listens; one port is for clear text or for TLS", test: "translate testdata/ingress.txtar"},
	{path: "spec.servers.port.name", note: "for people", test: "config TestGateway"},
	{path: "spec.servers.port.protocol", note: "requests: HTTP, HTTP2 and GRPC in clear text, HTTPS, by HTTP/3 too where a Service leads UDP to the port; connections: TCP, MONGO, and TLS; GRPC-WEB is refused for now", test: "config TestGateway"},
	{path: "spec.servers.port.targetPort", refused: "Istio does not act on it: a gateway listens on number", instead: "write number alone"},
	{path: "spec.servers.bind", standard: "all addresses", note: "an IPv4 address of the gateway's machine", test: "translate TestWays"},
	{path: "spec.servers.defaultEndpoint", refused: "Istio does not act on it", instead: "write a VirtualService for the hosts that names the destination"},
	{path: "spec.servers.hosts", note: "NAMESPACE/HOST limits the VirtualServices to those of a namespace, ./HOST to the Gateway's own; of several Gateways the oldest has a port or host, see [namespaces](namespaces.md)", test: "translate testdata/ingress.txtar"},
	{path: "spec.servers.tls.httpsRedirect", standard: "false", test: "translate testdata/ingress.txtar"},
	{path: "spec.servers.tls.mode", standard: "PASSTHROUGH", ours: "has to be said",
		note: "SIMPLE, MUTUAL, OPTIONAL_MUTUAL; PASSTHROUGH is for the tls routes of VirtualServices, by server name, ISTIO_MUTUAL for callers of the mesh alone; AUTO_PASSTHROUGH is refused: gateways between clusters do it by themselves",
		test: "translate testdata/egress.txtar"},
	{path: "spec.servers.tls.credentialName", note: "made by `isthmus secret create tls`, in the gateway's namespace", test: "translate testdata/ingress.txtar"},
	{path: "spec.servers.tls.credentialNames", note: "two at most: one RSA, one ECDSA", test: "config TestGateway"},
	{path: "spec.servers.tls.caCertCredentialName", standard: "credentialName", note: "whose authorities verify clients", test: "config TestGateway"},
	{path: "spec.servers.tls.subjectAltNames", standard: "any", test: "config TestGateway"},
	{path: "spec.servers.tls.verifyCertificateSpki", standard: "any", test: "config TestGateway"},
	{path: "spec.servers.tls.verifyCertificateHash", standard: "any", test: "config TestGateway"},
	{path: "spec.servers.tls.minProtocolVersion", standard: "TLSV1_2", test: "config TestGateway"},
	{path: "spec.servers.tls.maxProtocolVersion", standard: "TLSV1_3", test: "config TestGateway"},
	{path: "spec.servers.tls.cipherSuites", standard: "Envoy's", note: "of TLS 1.2 and before", test: "config TestGateway"},
	{path: "spec.servers.tls.serverCertificate", refused: gatewayFiles, instead: "isthmus secret create tls NAME --cert FILE --key FILE, and credentialName: NAME"},
	{path: "spec.servers.tls.privateKey", refused: gatewayFiles, instead: "isthmus secret create tls NAME --cert FILE --key FILE, and credentialName: NAME"},
	{path: "spec.servers.tls.tlsCertificates", refused: gatewayFiles, instead: "keep each by isthmus secret create tls, and name them in credentialNames"},
	{path: "spec.servers.tls.caCertificates", refused: gatewayFiles, instead: "isthmus secret create tls NAME --cert FILE --key FILE --ca FILE"},
	{path: "spec.servers.tls.insecureSkipVerify", refused: "services are not told of certificates of clients, so that none could look at one that the gateway has not verified",
		instead: "write mode: OPTIONAL_MUTUAL to let in clients without a certificate, or SIMPLE to ask nobody for one"},
})

// gatewayFiles is why certificates are not named by their files.
const gatewayFiles = "gateways read no files: the control plane keeps what they show, and replaces it without a lost connection"

// lowerGateway makes the servers of one Gateway.
func lowerGateway(m *maker, spec *istio.Gateway) *rule.Object {
	l := &rule.Listen{Origin: m.origin(), Since: m.item.Created, Labels: m.selected(spec.Selector, "spec", "selector")}
	if n := len(spec.Servers); n == 0 || n > maxServers {
		m.invalid([]any{"spec", "servers"}, "a Gateway has 1 to %d servers, not %d", maxServers, n)
		return nil
	}
	for i, s := range spec.Servers {
		l.Servers = append(l.Servers, m.entrance(s, i))
	}
	return &rule.Object{Name: m.item.ID(), Listen: l, Source: m.whole}
}

func (m *maker) entrance(s *istio.Server, i int) rule.Server {
	at := func(steps ...any) []any { return append([]any{"spec", "servers", i}, steps...) }
	out := rule.Server{Origin: m.origin(at()...), Port: s.GetPort().GetNumber(), Redirect: s.GetTls().GetHttpsRedirect()}
	if out.Port == 0 || out.Port > 65535 {
		m.invalid(at("port", "number"), "port %d is not in 1..65535", out.Port)
	}
	if n := len(s.GetHosts()); n == 0 || n > maxServerHosts {
		m.invalid(at("hosts"), "a server has 1 to %d hosts, not %d", maxServerHosts, n)("* is every host")
	}
	for j, host := range s.GetHosts() {
		namespace, name, scoped := strings.Cut(host, "/")
		switch {
		case !scoped:
			namespace, name = "", host
		case namespace == "*":
			namespace = ""
		case namespace == ".":
			namespace = m.item.Namespace
		case !mesh.IsLabel(namespace):
			m.invalid(at("hosts", j), "%q is not the name of a namespace", namespace)
		}
		if m.outside(name, at("hosts", j)...) {
			out.Hosts = append(out.Hosts, rule.Pattern{Namespace: namespace, Host: mesh.Host(name)})
		}
	}
	out.Bind = m.bound(s.Bind, at("bind"))
	switch protocol := strings.ToUpper(s.GetPort().GetProtocol()); protocol {
	case "HTTP", "HTTP2", "GRPC":
		if mode := s.GetTls().GetMode(); mode != istio.ServerTLSSettings_PASSTHROUGH {
			m.invalid(at("tls", "mode"), "port %d is %s, which is clear text, and mode is %s", out.Port, protocol, mode)("write protocol: HTTPS")
		}
	case "TCP", "MONGO":
		if out.Whole = true; s.Tls != nil {
			m.encrypted(s, &out, at)
		}
	case "HTTPS", "TLS":
		out.Whole = protocol == "TLS"
		m.encrypted(s, &out, at)
	case "":
		m.invalid(at("port", "protocol"), "the protocol of port %d is missing", out.Port)("write HTTP, HTTPS, TLS or TCP")
	default:
		m.unsupported(at("port", "protocol"), "a gateway does not take %s from outside yet", protocol)("write HTTP, HTTPS, TLS or TCP")
	}
	return out
}

// bound is the address that a server listens on, empty for all.
func (m *maker) bound(bind string, at []any) string {
	if bind == "" {
		return ""
	}
	address, err := netip.ParseAddr(bind)
	if err != nil || !address.Is4() {
		m.invalid(at, "%q is not an IPv4 address", bind)("name one of the gateway's machine: nobody is there who could use a socket in its file system")
		return ""
	}
	if address.IsUnspecified() {
		return ""
	}
	return address.String()
}

// encrypted says what becomes of TLS at a server.
func (m *maker) encrypted(s *istio.Server, out *rule.Server, at func(...any) []any) {
	tls := s.GetTls()
	if out.Redirect {
		m.invalid(at("tls", "httpsRedirect"), "port %d is %s already", out.Port, strings.ToUpper(s.GetPort().GetProtocol()))("redirect from a server whose protocol is HTTP")
	}
	switch tls.GetMode() {
	case istio.ServerTLSSettings_AUTO_PASSTHROUGH:
		m.invalid(at("tls", "mode"), "connections between clusters go by gateways of their own, which know what is exported")(
			"leave the server out, and export the services: isthmus service export")
	case istio.ServerTLSSettings_ISTIO_MUTUAL:
		if out.Mesh = true; tls.CredentialName+tls.CaCertCredentialName != "" || len(tls.CredentialNames) > 0 {
			m.invalid(at("tls", "credentialName"), "callers of the mesh know the gateway by the certificate that it has from the mesh")("leave credentialName out, or write mode: MUTUAL")
		}
	default:
		if out.Passes = m.passes(tls, at); out.Passes {
			out.Whole = true
		} else {
			out.TLS = m.terminate(tls, out.Whole, at)
		}
	}
}

// passes tells whether a server lets TLS through. The API takes that for a mode that is missing, which people forget beside a certificate.
func (m *maker) passes(tls *istio.ServerTLSSettings, at func(...any) []any) bool {
	if tls.GetMode() != istio.ServerTLSSettings_PASSTHROUGH {
		return false
	}
	if n, _ := m.locate(at("tls")); tls == nil || childOf(n, "mode") == nil {
		m.invalid(at("tls", "mode"), "the server does not say what becomes of TLS")("write mode: SIMPLE and credentialName, or mode: PASSTHROUGH")
	} else if tls.CredentialName != "" || len(tls.CredentialNames) > 0 {
		m.invalid(at("tls", "credentialName"), "a server that lets TLS through shows no certificate")("leave credentialName out, or write mode: SIMPLE")
	}
	return true
}

// versions of TLS. Envoy's default is left where nothing is said.
var versions = map[istio.ServerTLSSettings_TLSProtocol]tlsv3.TlsParameters_TlsProtocol{
	istio.ServerTLSSettings_TLSV1_0: tlsv3.TlsParameters_TLSv1_0, istio.ServerTLSSettings_TLSV1_1: tlsv3.TlsParameters_TLSv1_1,
	istio.ServerTLSSettings_TLSV1_2: tlsv3.TlsParameters_TLSv1_2, istio.ServerTLSSettings_TLSV1_3: tlsv3.TlsParameters_TLSv1_3,
}

// suites are those that the API lists and Envoy has.
var suites = []string{
	"ECDHE-ECDSA-AES128-GCM-SHA256", "ECDHE-RSA-AES128-GCM-SHA256", "ECDHE-ECDSA-AES256-GCM-SHA384", "ECDHE-RSA-AES256-GCM-SHA384",
	"ECDHE-ECDSA-CHACHA20-POLY1305", "ECDHE-RSA-CHACHA20-POLY1305", "ECDHE-ECDSA-AES128-SHA", "ECDHE-RSA-AES128-SHA",
	"ECDHE-ECDSA-AES256-SHA", "ECDHE-RSA-AES256-SHA", "AES128-GCM-SHA256", "AES256-GCM-SHA384", "AES128-SHA", "AES256-SHA",
}

// terminate says how a server ends TLS. What is spoken in connections that are routed as a whole, nobody knows.
func (m *maker) terminate(tls *istio.ServerTLSSettings, whole bool, at func(...any) []any) *rule.Terminate {
	out := &rule.Terminate{Credentials: tls.CredentialNames}
	if tls.CredentialName != "" {
		out.Credentials = append([]string{tls.CredentialName}, out.Credentials...)
	}
	switch {
	case len(out.Credentials) == 0:
		m.invalid(at("tls", "credentialName"), "the server has no certificate")("name one; isthmus secret create tls NAME --cert FILE --key FILE makes it")
	case len(out.Credentials) > 2 || tls.CredentialName != "" && len(tls.CredentialNames) > 0:
		m.invalid(at("tls", "credentialNames"), "there are %d certificates", len(out.Credentials))("write credentialName for one, or credentialNames for one with an RSA key and one with an ECDSA key")
	}
	for _, name := range append(slices.Clone(out.Credentials), tls.CaCertCredentialName) {
		if name != "" && !mesh.IsSubdomain(name) {
			m.invalid(at("tls", "credentialName"), "%q is not the name of a secret (a-z, 0-9, '-' and '.')", name)("a secret of another namespace cannot be named: it is read from the gateway's own")
		}
	}
	params := &tlsv3.TlsParameters{
		TlsMinimumProtocolVersion: tlsv3.TlsParameters_TLSv1_2, TlsMaximumProtocolVersion: tlsv3.TlsParameters_TLSv1_3, CipherSuites: tls.CipherSuites,
	}
	if v, ok := versions[tls.MinProtocolVersion]; ok {
		params.TlsMinimumProtocolVersion = v
	}
	if v, ok := versions[tls.MaxProtocolVersion]; ok {
		params.TlsMaximumProtocolVersion = v
	}
	if params.TlsMinimumProtocolVersion > params.TlsMaximumProtocolVersion {
		m.invalid(at("tls", "minProtocolVersion"), "the least version of TLS is above the greatest")
	}
	for i, suite := range tls.CipherSuites {
		if !slices.Contains(suites, suite) {
			m.invalid(at("tls", "cipherSuites", i), "there is no cipher suite %q", suite)("they are %s", strings.Join(suites, ", "))
		}
	}
	context := &tlsv3.DownstreamTlsContext{CommonTlsContext: &tlsv3.CommonTlsContext{TlsParams: params}}
	if !whole {
		context.CommonTlsContext.AlpnProtocols = []string{"h2", "http/1.1"}
	}
	m.clients(tls, out, context, at)
	out.Context = rule.Encode(context)
	return out
}

// clients says which certificates of clients a server takes.
func (m *maker) clients(tls *istio.ServerTLSSettings, out *rule.Terminate, context *tlsv3.DownstreamTlsContext, at func(...any) []any) {
	named := len(tls.SubjectAltNames) + len(tls.VerifyCertificateSpki) + len(tls.VerifyCertificateHash)
	if tls.Mode == istio.ServerTLSSettings_SIMPLE {
		if named > 0 || tls.CaCertCredentialName != "" {
			m.invalid(at("tls", "mode"), "the server says which certificates of clients it takes, and asks nobody for one")("write mode: MUTUAL, or OPTIONAL_MUTUAL")
		}
		return
	}
	if out.CA = tls.CaCertCredentialName; out.CA == "" && len(out.Credentials) > 0 {
		out.CA = out.Credentials[0]
	}
	if named > maxNamesOfPeer {
		m.invalid(at("tls"), "%d names and hashes of clients, %d at most", named, maxNamesOfPeer)
	}
	verify := &tlsv3.CertificateValidationContext{VerifyCertificateSpki: tls.VerifyCertificateSpki, VerifyCertificateHash: tls.VerifyCertificateHash}
	for i, hash := range tls.VerifyCertificateSpki {
		if sum, err := base64.StdEncoding.DecodeString(hash); err != nil || len(sum) != 32 {
			m.invalid(at("tls", "verifyCertificateSpki", i), "%q is not a SHA-256 in base64", hash)
		}
	}
	for i, hash := range tls.VerifyCertificateHash {
		if sum, err := hex.DecodeString(strings.ReplaceAll(hash, ":", "")); err != nil || len(sum) != 32 {
			m.invalid(at("tls", "verifyCertificateHash", i), "%q is not a SHA-256 in hexadecimal digits", hash)
		}
	}
	for i, name := range tls.SubjectAltNames {
		if name == "" || !printable(name) || len(name) > maxPattern {
			m.invalid(at("tls", "subjectAltNames", i), "%q is not a name", name)
		}
		// The API does not say of which type.
		for _, of := range []tlsv3.SubjectAltNameMatcher_SanType{tlsv3.SubjectAltNameMatcher_DNS, tlsv3.SubjectAltNameMatcher_URI, tlsv3.SubjectAltNameMatcher_EMAIL} {
			verify.MatchTypedSubjectAltNames = append(verify.MatchTypedSubjectAltNames, &tlsv3.SubjectAltNameMatcher{
				SanType: of, Matcher: &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Exact{Exact: name}},
			})
		}
	}
	context.CommonTlsContext.ValidationContextType = &tlsv3.CommonTlsContext_CombinedValidationContext{
		CombinedValidationContext: &tlsv3.CommonTlsContext_CombinedCertificateValidationContext{DefaultValidationContext: verify},
	}
	context.RequireClientCertificate = wrapperspb.Bool(tls.Mode == istio.ServerTLSSettings_MUTUAL)
	// A resumed session would let in a certificate that has ended.
	context.DisableStatefulSessionResumption = true
	context.SessionTicketKeysType = &tlsv3.DownstreamTlsContext_DisableStatelessSessionResumption{DisableStatelessSessionResumption: true}
}
