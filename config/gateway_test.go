package config

import (
	"fmt"
	"strings"
	"testing"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/rule"
)

func gatewayOf(server string) string {
	return "apiVersion: networking.istio.io/v1\nkind: Gateway\nmetadata: {name: g, namespace: shop}\nspec: {servers: [" + server + "]}\n"
}

// TestGateway: what a server says of TLS gets to Envoy, and what cannot be is refused by the name of its field.
func TestGateway(t *testing.T) {
	https := func(tls string) string {
		return "{name: s, port: {number: 443, name: https, protocol: HTTPS}, hosts: [a.com], tls: {" + tls + "}}"
	}
	hash := strings.Repeat("ab", 32)
	for _, test := range []struct{ why, server, path, says string }{
		{"a certificate", https("mode: SIMPLE, credentialName: c"), "", "min TLSv1_2 max TLSv1_3 alpn [h2 http/1.1] shows [c]"},
		{"two certificates", https("mode: SIMPLE, credentialNames: [rsa, ecdsa]"), "", "shows [rsa ecdsa]"},
		{"versions and suites", https("mode: SIMPLE, credentialName: c, minProtocolVersion: TLSV1_3, maxProtocolVersion: TLSV1_3, cipherSuites: [ECDHE-RSA-AES128-GCM-SHA256]"), "", "min TLSv1_3 max TLSv1_3 alpn [h2 http/1.1] shows [c] suites [ECDHE-RSA-AES128-GCM-SHA256]"},
		{"clients with certificates", https("mode: MUTUAL, credentialName: c"), "", "by c required true"},
		{"clients that may have one, by the authorities of another secret", https("mode: OPTIONAL_MUTUAL, credentialName: c, caCertCredentialName: ca"), "", "by ca required false"},
		{"certain clients", https("mode: MUTUAL, credentialName: c, subjectAltNames: [a], verifyCertificateHash: ['" + hash + "'], verifyCertificateSpki: ['" + strings.Repeat("A", 43) + "=']"), "", "names 3 hashes 2"},
		{"a port that is none", "{port: {number: 70000, protocol: HTTP}, hosts: ['*']}", "spec.servers[0].port.number", "not in 1..65535"},
		{"no protocol", "{port: {number: 80}, hosts: ['*']}", "spec.servers[0].port.protocol", "missing"},
		{"a protocol that gateways lack", "{port: {number: 80, protocol: UDP}, hosts: ['*']}", "spec.servers[0].port.protocol", "do not support protocol UDP"},
		{"gRPC-Web", "{port: {number: 80, protocol: GRPC-WEB}, hosts: ['*']}", "", "plaintext requests"},
		{"MySQL", "{port: {number: 3306, protocol: MySQL}, hosts: ['*']}", "", "plaintext connections"},
		{"Redis", "{port: {number: 6379, protocol: redis}, hosts: ['*']}", "", "plaintext connections"},
		{"connections", "{port: {number: 27017, protocol: MONGO}, hosts: ['*']}", "", "plaintext connections"},
		{"no host", "{port: {number: 80, protocol: HTTP}}", "spec.servers[0].hosts", "1 to 256 hosts"},
		{"an asterisk within a host", "{port: {number: 80, protocol: HTTP}, hosts: ['a.*.com']}", "spec.servers[0].hosts[0]", "not a valid host name"},
		{"TLS in clear text", "{port: {number: 80, protocol: HTTP}, hosts: ['*'], tls: {mode: SIMPLE, credentialName: c}}", "spec.servers[0].tls.mode", "plaintext protocol"},
		{"no mode", https("credentialName: c"), "spec.servers[0].tls.mode", "mode: SIMPLE"},
		{"TLS that passes", https("mode: PASSTHROUGH"), "", "passes"},
		{"TLS that passes, and a certificate", https("mode: PASSTHROUGH, credentialName: c"), "spec.servers[0].tls.credentialName", "cannot have a certificate"},
		{"TLS of no protocol", "{port: {number: 443, protocol: TLS}, hosts: ['*'], tls: {mode: PASSTHROUGH}}", "", "passes"},
		{"TLS of no protocol that ends", "{port: {number: 443, protocol: TLS}, hosts: ['*'], tls: {mode: SIMPLE, credentialName: c}}", "", "max TLSv1_3 alpn [] shows [c]"},
		{"callers of the mesh", https("mode: ISTIO_MUTUAL"), "", "mesh mTLS requests"},
		{"callers of the mesh, and a certificate", https("mode: ISTIO_MUTUAL, credentialName: c"), "spec.servers[0].tls.credentialName", "presents its mesh certificate"},
		{"a file in the place of a secret", https("mode: SIMPLE, serverCertificate: /c, privateKey: /k"), "spec.servers[0].tls.serverCertificate", "isthmus secret create tls"},
		{"what Istio does not do", "{port: {number: 80, protocol: HTTP, targetPort: 8080}, hosts: ['*'], defaultEndpoint: '127.0.0.1:1'}", "spec.servers[0].port.targetPort", "Istio ignores it too"},
		{"an address", "{port: {number: 80, protocol: HTTP}, hosts: ['*'], bind: 10.0.0.1}", "", "plaintext requests at 10.0.0.1"},
		{"a socket", "{port: {number: 80, protocol: HTTP}, hosts: ['*'], bind: 'unix:///a'}", "spec.servers[0].bind", "not an IPv4 address"},
		{"no certificate", https("mode: SIMPLE"), "spec.servers[0].tls.credentialName", "isthmus secret create tls"},
		{"a secret of another namespace", https("mode: SIMPLE, credentialName: ns/c"), "spec.servers[0].tls.credentialName", "gateway's namespace"},
		{"clients, and nobody is asked", https("mode: SIMPLE, credentialName: c, subjectAltNames: [a]"), "spec.servers[0].tls.mode", "MUTUAL"},
		{"versions the wrong way round", https("mode: SIMPLE, credentialName: c, minProtocolVersion: TLSV1_3, maxProtocolVersion: TLSV1_2"), "spec.servers[0].tls.minProtocolVersion", "is higher than"},
		{"a suite that Envoy does not know", https("mode: SIMPLE, credentialName: c, cipherSuites: [RC4]"), "", `"RC4": no listed suite is known`},
		{"a hash that is none", https("mode: MUTUAL, credentialName: c, verifyCertificateHash: [x]"), "spec.servers[0].tls.verifyCertificateHash[0]", "SHA-256"},
	} {
		objects, findings := Decode([]File{{Data: []byte(gatewayOf(test.server))}}, "")
		text := ""
		for _, f := range findings {
			text += f.Path + " " + f.Message + " " + f.Fix + "\n"
		}
		if len(objects) == 1 {
			if s := &objects[0].Value.(*rule.Object).Listen.Servers[0]; s.Passes {
				text += "passes"
			} else if s.TLS != nil {
				text += describeTLS(t, s.TLS)
			} else {
				text += s.Form() + " at " + s.Bind
			}
		}
		if (len(objects) == 0) != (test.path != "") || !strings.Contains(text, test.path) || !strings.Contains(text, test.says) {
			t.Errorf("%s: got %q, want %s %q", test.why, text, test.path, test.says)
		}
	}
}

func describeTLS(t *testing.T, s *rule.Terminate) string {
	t.Helper()
	var c tlsv3.DownstreamTlsContext
	if err := proto.Unmarshal(s.Context, &c); err != nil {
		t.Fatal(err)
	}
	common := c.CommonTlsContext
	out := fmt.Sprintf("min %s max %s alpn %v shows %v", common.TlsParams.TlsMinimumProtocolVersion, common.TlsParams.TlsMaximumProtocolVersion, common.AlpnProtocols, s.Credentials)
	if len(common.TlsParams.CipherSuites) > 0 {
		out += fmt.Sprint(" suites ", common.TlsParams.CipherSuites)
	}
	if s.CA != "" {
		v := common.GetCombinedValidationContext().DefaultValidationContext
		out += fmt.Sprintf(" by %s required %v names %d hashes %d", s.CA, c.RequireClientCertificate.Value, len(v.MatchTypedSubjectAltNames), len(v.VerifyCertificateHash)+len(v.VerifyCertificateSpki))
	}
	return out
}

// TestMatchOfGateway: a match is for the gateways that it names, else for those of its object; what is for the mesh and what for
// gateways are two.
func TestMatchOfGateway(t *testing.T) {
	for _, test := range []struct{ why, gateways, matches, want string }{
		{"no gateway", "[]", "[]", "mesh: r"},
		{"one", "[g]", "[]", "by [Gateway shop/g]: r"},
		{"both", "[mesh, other/g]", "[]", "mesh: r by [Gateway other/g]: r"},
		{"a match for one of them", "[g, h]", "[{gateways: [h]}]", "by [Gateway shop/g Gateway shop/h]: r(through Gateway shop/h)"},
		{"a match for the mesh", "[mesh, g]", "[{gateways: [mesh]}]", "mesh: r by [Gateway shop/g]:"},
		{"a match for a gateway that the object does not name", "[g]", "[{gateways: [other]}]", "by [Gateway shop/g]: ISM0114"},
	} {
		yaml := "apiVersion: networking.istio.io/v1\nkind: VirtualService\nmetadata: {name: v, namespace: shop}\nspec: {hosts: [a], gateways: " + test.gateways +
			", http: [{name: r, match: " + test.matches + ", route: [{destination: {host: a}}]}]}"
		objects, findings := Decode([]File{{Data: []byte(yaml)}}, "")
		if len(objects) != 1 {
			t.Fatalf("%s: %+v", test.why, findings)
		}
		o, got := objects[0].Value.(*rule.Object), ""
		named := func(rules []rule.HTTP) {
			for _, r := range rules {
				got += " " + r.Name
				if from := r.Matches[0].From.String(); from != "" {
					got += "(" + from + ")"
				}
			}
		}
		if o.Traffic != nil {
			got += "mesh:"
			named(o.Traffic.HTTP)
		}
		if o.Gated != nil {
			got += fmt.Sprintf(" by %v:", o.Gated.Gateways)
			named(o.Gated.HTTP)
		}
		for _, f := range findings {
			got += " " + f.Code
		}
		if got = strings.TrimSpace(got); got != test.want {
			t.Errorf("%s: got %q, want %q", test.why, got, test.want)
		}
	}
}
