package translate_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"isthmus.dev/isthmus/config"
	. "isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

var (
	shownOnce sync.Once
	shown     *leaf
	shownBy   *authority
)

// credential is a certificate of the gateways' namespace, the same in one run of the tests.
func credential(t testing.TB, name string) *mesh.Credential {
	shownOnce.Do(func() { shownBy = newAuthority(t); shown = shownBy.leaf(t, "https://example.com/") })
	namespace, short, ok := strings.Cut(name, "/")
	if !ok {
		namespace, short = mesh.SystemNamespace, name
	}
	return &mesh.Credential{Name: mesh.CredentialName{Namespace: namespace, Name: short}, Chain: shown.chainPEM, Key: shown.keyPEM, CA: shownBy.raw}
}

// TestWays: of several servers on one port those that end TLS are told apart by their hosts, those in clear text are one; what
// contradicts another is left out and named.
func TestWays(t *testing.T) {
	server := func(port int, protocol, hosts, more string) string {
		return fmt.Sprintf("{port: {number: %d, name: p, protocol: %s}, hosts: [%s]%s}", port, protocol, hosts, more)
	}
	const simple = ", tls: {mode: SIMPLE, credentialName: c}"
	for _, test := range []struct{ why, servers, want string }{
		{"two hosts on a port", server(443, "HTTPS", "a.com", simple) + "," + server(443, "HTTPS", `b.com, "*.b.com"`, simple),
			"https.443.p.g.shop [a.com]: a.com; https.443.p.g.shop#2 [b.com *.b.com]: b.com *.b.com"},
		{"a host twice", server(443, "HTTPS", "a.com", simple) + "," + server(443, "HTTPS", "a.com, b.com", simple),
			"https.443.p.g.shop [a.com]: a.com; https.443.p.g.shop#2 [b.com]: b.com; refused spec.servers[1]: host a.com on port 443 is already served by spec.servers[0]"},
		{"TLS and clear text", server(80, "HTTP", "a.com", "") + "," + server(80, "HTTPS", "a.com", simple),
			"http.80 []: a.com; refused spec.servers[1]: port 80 already serves plaintext requests, as set by spec.servers[0], and cannot also serve TLS"},
		{"requests and connections", server(80, "HTTP", "a.com", "") + "," + server(80, "TCP", "a.com", ""),
			"http.80 []: a.com; refused spec.servers[1]: port 80 already serves plaintext requests, as set by spec.servers[0], and cannot also serve plaintext connections"},
		{"one port on two addresses", server(80, "HTTP", "a.com", ", bind: 10.0.0.1") + "," + server(80, "TCP", "a.com", ", bind: 10.0.0.2") + "," + server(80, "HTTP", "a.com", ""),
			"http.10.0.0.1_80 []: a.com; http.10.0.0.2_80 []: a.com; refused spec.servers[2]: port 80 is already used by spec.servers[0] with a different bind address"},
		{"what the mesh alone gets to", server(443, "TLS", "a.com", ", tls: {mode: ISTIO_MUTUAL}") + "," + server(443, "HTTPS", "a.com", simple),
			"http.443 []: a.com; refused spec.servers[1]: port 443 already serves mesh mTLS connections, as set by spec.servers[0], and cannot also serve TLS"},
		{"TLS that passes beside one that ends", server(443, "TLS", "a.com", ", tls: {mode: PASSTHROUGH}") + "," + server(443, "HTTPS", "a.com, b.com", simple),
			"https.443.p.g.shop [a.com]: a.com; https.443.p.g.shop#2 [b.com]: b.com; refused spec.servers[1]: host a.com on port 443 is already served by spec.servers[0]"},
		{"clear text is one", server(80, "HTTP", "a.com", "") + "," + server(80, "HTTP", "b.com", ", tls: {httpsRedirect: true}"),
			"http.80 []: a.com b.com(redirect)"},
		{"hosts of another namespace", server(80, "HTTP", `other/a.com, "./b.com", "*/*.b.com"`, ""), "http.80 []: b.com *.b.com"},
	} {
		rules := compiled(t, `
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: g}
spec: {servers: [`+test.servers+`]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: r}
spec: {hosts: ["*"], gateways: [g], http: [{route: [{destination: {host: a}}]}]}`)
		ways, refused := Ways([]*rule.Front{{Listen: rules[0].Listen, Routes: []*rule.Gated{rules[1].Gated}}})
		var got []string
		for _, w := range ways {
			text := fmt.Sprintf("%s %v:", w.Name, w.Names)
			for _, s := range w.Sites {
				if text += " " + string(s.Host); s.Redirect {
					text += "(redirect)"
				}
			}
			got = append(got, text)
		}
		for _, r := range refused {
			got = append(got, "refused "+r.At.Path+": "+r.Why)
		}
		if text := strings.Join(got, "; "); text != test.want {
			t.Errorf("%s:\n got %s\nwant %s", test.why, text, test.want)
		}
	}
}

// TestLacking: a server whose certificate is missing keeps nobody else's listener waiting.
func TestLacking(t *testing.T) {
	objects, findings := config.Decode([]config.File{{Data: []byte(`
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: g}
spec:
  servers:
  - {port: {number: 443, name: a, protocol: HTTPS}, hosts: [a.com], tls: {mode: SIMPLE, credentialName: there}}
  - {port: {number: 443, name: b, protocol: HTTPS}, hosts: [b.com], tls: {mode: SIMPLE, credentialName: missing}}
  - {port: {number: 443, name: c, protocol: HTTPS}, hosts: [c.com], tls: {mode: MUTUAL, credentialName: there}}
`)}}, "shop")
	if config.HasError(findings) {
		t.Fatal(findings)
	}
	ways, _ := Ways([]*rule.Front{{Listen: objects[0].Value.(*rule.Object).Listen}})
	there := credential(t, "there")
	there.CA = nil
	served, secrets := Credentials(ways, func(name string) *mesh.Credential {
		if name == "there" {
			return there
		}
		return nil
	})
	if len(served) != 1 || served[0].Names[0] != "a.com" || len(secrets) != 1 {
		t.Errorf("served %v with %d secrets, want a.com alone with one", served, len(secrets))
	}
}
