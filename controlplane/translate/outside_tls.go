package translate

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	proxyprotocolv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/proxy_protocol/v3"
	rawbufferv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/raw_buffer/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/durationpb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// plainSocket is how connections to servers without sidecars begin; nil where they carry what the application sent and nothing else.
func (h *Host) plainSocket(alpn []string, said rule.Settings) *corev3.TransportSocket {
	var out *corev3.TransportSocket
	if said.TLS.Encrypts() {
		out = transportSocket(h.plainTLS(alpn, said))
	}
	if said.Header == nil {
		return out
	}
	if out == nil {
		out = clearSocket()
	}
	version := corev3.ProxyProtocolConfig_V1
	if said.Header.Binary {
		version = corev3.ProxyProtocolConfig_V2
	}
	return &corev3.TransportSocket{Name: "envoy.transport_sockets.upstream_proxy_protocol", ConfigType: &corev3.TransportSocket_TypedConfig{
		TypedConfig: pack(&proxyprotocolv3.ProxyProtocolUpstreamTransport{Config: &corev3.ProxyProtocolConfig{Version: version}, TransportSocket: out}),
	}}
}

// clearSocket sends bytes as they are, inside of a socket that says something before them.
func clearSocket() *corev3.TransportSocket {
	return &corev3.TransportSocket{Name: "envoy.transport_sockets.raw_buffer", ConfigType: &corev3.TransportSocket_TypedConfig{TypedConfig: pack(&rawbufferv3.RawBuffer{})}}
}

// shown is the credential of a rule; nil if there is none, or not for these callers.
func (h *Host) shown(t *rule.ClientTLS) *mesh.Credential {
	if h.Credential == nil {
		return nil
	}
	c := h.Credential(t.Credential)
	if c != nil && t.Mode == rule.MutualTLS && c.OnlyCAs {
		return nil
	}
	return c
}

// leavesTLSToApplication reports whether a sidecar passes connections on unchanged, because the rule's credential is for gateways
// and the application encrypts by itself. On other ports such a rule closes the path.
func leavesTLSToApplication(p mesh.Port, said rule.Settings, rules rule.Effective) bool {
	return p.TLS && said.TLS != nil && said.TLS.Credential != "" && !atGateway(rules) &&
		!slices.ContainsFunc(rules.Own(), func(p *rule.Policy) bool { return p.Selector != nil })
}

// certified are the names of which a server's certificate has to have one; none: of a pattern, the one that was asked for.
func (h *Host) certified(t *rule.ClientTLS) []string {
	switch {
	case len(t.Names) > 0:
		return t.Names
	case h.Outside != nil && len(h.Outside.Names) > 0:
		return h.Outside.Names
	case t.SNI != "":
		return []string{t.SNI}
	case h.Dynamic():
		return nil
	}
	return []string{string(h.Name)}
}

// plainALPN returns the application protocols to offer a server without a sidecar. Without any, Envoy offers the HTTP version
// of each connection, and nothing for TCP.
func plainALPN(p mesh.Port, v httpVersions) []string {
	switch {
	case p.CarriesTCP() || v == asClient:
		return nil
	case v == http2Only:
		return []string{alpnHTTP}
	}
	return []string{alpnHTTP1}
}

// plainTLS is TLS to a server that knows nothing of the mesh.
func (h *Host) plainTLS(alpn []string, said rule.Settings) *tlsv3.UpstreamTlsContext {
	t := said.TLS
	out := &tlsv3.UpstreamTlsContext{Sni: t.SNI, CommonTlsContext: &tlsv3.CommonTlsContext{TlsParams: &tlsv3.TlsParameters{
		TlsMinimumProtocolVersion: tlsv3.TlsParameters_TLSv1_2, TlsMaximumProtocolVersion: tlsv3.TlsParameters_TLSv1_3,
	}}}
	if out.Sni == "" && !h.Dynamic() {
		out.Sni = string(h.Name)
	}
	out.CommonTlsContext.AlpnProtocols = alpn
	authorities := SystemSecret
	byAgent := t.Credential != "" && h.AgentReadsSecrets
	if byAgent && t.Mode == rule.MutualTLS {
		out.CommonTlsContext.TlsCertificateSdsSecretConfigs = []*tlsv3.SdsSecretConfig{fileSDS(xdsname.KubernetesKeyPair + t.Credential)}
	} else if t.Credential != "" {
		if t.Mode == rule.MutualTLS {
			out.CommonTlsContext.TlsCertificateSdsSecretConfigs = []*tlsv3.SdsSecretConfig{sds(credentialSecret(t.Credential))}
		}
		if c := h.shown(t); c != nil && len(c.CA) > 0 {
			authorities = authoritySecret(t.Credential)
		}
	}
	if t.CertificateFile != "" {
		out.CommonTlsContext.TlsCertificateSdsSecretConfigs = []*tlsv3.SdsSecretConfig{fileSDS(xdsname.KeyPairSecret(t.CertificateFile, t.KeyFile))}
	}
	if t.Unverified {
		return out
	}
	var sans []*tlsv3.SubjectAltNameMatcher
	for _, name := range h.certified(t) {
		kind := tlsv3.SubjectAltNameMatcher_DNS
		if _, err := netip.ParseAddr(name); err == nil {
			kind = tlsv3.SubjectAltNameMatcher_IP_ADDRESS
		} else if strings.Contains(name, "://") {
			kind = tlsv3.SubjectAltNameMatcher_URI
		}
		sans = append(sans, &tlsv3.SubjectAltNameMatcher{SanType: kind, Matcher: &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Exact{Exact: name}}})
	}
	if len(t.CAs) > 0 {
		out.CommonTlsContext.ValidationContextType = &tlsv3.CommonTlsContext_ValidationContext{
			ValidationContext: &tlsv3.CertificateValidationContext{TrustedCa: inline(t.CAs), MatchTypedSubjectAltNames: sans},
		}
		return out
	}
	verify := combined(authorities, sans)
	if t.CAFile != "" {
		verify.CombinedValidationContext.ValidationContextSdsSecretConfig = fileSDS(xdsname.CASecret(t.CAFile))
	} else if byAgent {
		verify.CombinedValidationContext.ValidationContextSdsSecretConfig = fileSDS(xdsname.KubernetesCA + t.Credential)
	}
	out.CommonTlsContext.ValidationContextType = verify
	return out
}

// fileSDS refers to a secret that the agent reads from files. Agents of earlier releases never serve it, so Envoy must not wait for it:
// the cluster then fails its connections and delays no other. An agent that serves the secret removes the timeout.
func fileSDS(name string) *tlsv3.SdsSecretConfig {
	out := sds(name)
	out.SdsConfig.InitialFetchTimeout = durationpb.New(time.Millisecond) // 0 would mean no limit
	return out
}

// Shown are the secrets of one credential, for a caller that shows it to servers outside.
func Shown(c *mesh.Credential) []xds.Resource {
	var out []xds.Resource
	if own := credentialSecret(c.Name.Name); !c.OnlyCAs {
		out = append(out, resource(own, certificateOf(own, c)))
	}
	if len(c.CA) > 0 {
		ca := authoritySecret(c.Name.Name)
		out = append(out, resource(ca, authoritiesOf(ca, c)))
	}
	return out
}
