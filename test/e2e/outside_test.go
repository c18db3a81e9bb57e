//go:build e2e

package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http/httptest"
	"slices"
	"testing"
	"time"
)

// TestOutside: programs reach what is outside of the mesh as entries, rules and the outbound policy say.
func TestOutside(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "2", "--no-app", "--egress", "--dns-upstream", fmt.Sprintf("%s:%d", outsideAddress, outsideNames))
	d.machine(t, "east", "outside", outsideAddress)
	answersFrom := func(why, from, to string, codes map[string]int, args ...string) {
		t.Helper()
		eventually(t, 30*time.Second, func() string {
			got := d.call(t, from, to, append([]string{"--count", "2"}, args...)...)
			for code, n := range codes {
				if got.ByCode[code] != n {
					return fmt.Sprintf("%s: %s: want %v: %v", why, to, codes, got)
				}
			}
			return ""
		})
	}
	answers := func(why, to string, codes map[string]int) { t.Helper(); answersFrom(why, "east", to, codes) }
	direct := fmt.Sprintf("%s:%d/", outsideAddress, outsideWeb)
	good := map[string]int{"202": 2}
	answers("what nobody entered passes", direct, good)
	d.apply(t, "east", fmt.Sprintf(`
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: fixed, namespace: shop}
spec:
  hosts: [fixed.outside.example]
  ports: [{number: 80, name: http, targetPort: %d}, {number: 7000, name: tcp, targetPort: %d}]
  resolution: STATIC
  endpoints: [{address: %s}]
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: named, namespace: shop}
spec:
  hosts: [named.outside.example]
  ports: [{number: 80, name: http, targetPort: %d}]
  resolution: DNS
`, outsideWeb, outsideRaw, outsideAddress, outsideWeb))
	answers("by address", "fixed.outside.example:80/", good)
	answers("by name", "named.outside.example:80/", good)
	eventually(t, 30*time.Second, func() string {
		if got := d.call(t, "east", "fixed.outside.example:7000", "--protocol", "tcp", "--count", "2"); got.Failed != 0 {
			return fmt.Sprintf("a server that speaks first: %v", got)
		}
		return ""
	})
	d.apply(t, "east", `
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: named, namespace: shop}
spec:
  hosts: [named.outside.example]
  http:
  - fault: {abort: {httpStatus: 418, percentage: {value: 100}}}
    route: [{destination: {host: named.outside.example}}]
`)
	answers("a rule for a host outside", "named.outside.example:80/", map[string]int{"418": 2})
	secure := func(with string) {
		t.Helper()
		d.apply(t, "east", fmt.Sprintf(`
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: secure, namespace: shop}
spec:
  hosts: [secure.outside.example]
  ports: [{number: 80, name: http, targetPort: %d}]
  resolution: STATIC
  endpoints: [{address: %s}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: secure, namespace: shop}
spec: {host: secure.outside.example, trafficPolicy: {tls: {%s}}}
`, outsideTLS, outsideAddress, with))
	}
	secure("mode: SIMPLE, insecureSkipVerify: true")
	answers("TLS by the sidecar", "secure.outside.example:80/", good)
	secure("mode: SIMPLE")
	answers("to nobody whom the system does not trust", "secure.outside.example:80/", map[string]int{"503": 2})
	d.showsCertificate(t, func(codes map[string]int) {
		answers("a server that wants a certificate", "partner.outside.example:80/", codes)
	})
	d.apply(t, "east", fmt.Sprintf(`
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: any, namespace: shop}
spec:
  hosts: ["*.any.example"]
  ports: [{number: 80, name: http, targetPort: %d}]
  resolution: DYNAMIC_DNS
`, outsideWeb))
	answers("a host that a pattern means", "one.any.example:80/", good)
	d.apply(t, "east", fmt.Sprintf(`
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: vault, namespace: shop}
spec:
  hosts: [vault.outside.example]
  ports: [{number: 443, name: tls, protocol: TLS, targetPort: %d}]
  resolution: STATIC
  endpoints: [{address: %s}]
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: vault, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers: [{port: {number: 443, name: tls, protocol: TLS}, hosts: [vault.outside.example], tls: {mode: PASSTHROUGH}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: vault, namespace: shop}
spec:
  hosts: [vault.outside.example]
  gateways: [vault]
  tls: [{match: [{sniHosts: [vault.outside.example]}], route: [{destination: {host: vault.outside.example}}]}]
`, outsideTLS, outsideAddress))
	eventually(t, 30*time.Second, func() string {
		c, err := tls.Dial("tcp", d.cluster(t, "east").Ingress.HTTPS, &tls.Config{ServerName: "vault.outside.example", InsecureSkipVerify: true})
		if err != nil {
			return fmt.Sprintf("TLS through the ingress gateway: %v", err)
		}
		defer c.Close()
		if names := c.ConnectionState().PeerCertificates[0].DNSNames; !slices.Contains(names, "example.com") {
			return fmt.Sprintf("TLS through the ingress gateway ends at %v, want the server itself", names)
		}
		return ""
	})
	d.byGateways(t, answersFrom)
	d.apply(t, "east", `
apiVersion: isthmus.dev/v1alpha1
kind: MeshSettings
metadata: {name: default, namespace: isthmus-system}
spec: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}}
`)
	answers("what nobody entered is refused", direct, map[string]int{"202": 0})
	answers("what somebody entered is not", "fixed.outside.example:80/", good)
	answers("nor what a pattern means", "two.any.example:80/", good)
	hidden := "hidden.bank.svc.cluster.local:80/"
	d.apply(t, "east", "apiVersion: v1\nkind: Service\nmetadata: {name: hidden, namespace: bank}\nspec: {selector: {app: hidden}, ports: [{name: http, port: 80}]}\n")
	answers("a service without pods", hidden, map[string]int{"503": 2})
	d.apply(t, "east", "apiVersion: networking.istio.io/v1\nkind: Sidecar\nmetadata: {name: default, namespace: shop}\nspec: {egress: [{hosts: [./*]}]}\n")
	answers("a Sidecar hides it", hidden, map[string]int{"dns": 2})
	answers("and nothing else", "fixed.outside.example:80/", good)
}

// showsCertificate has callers show a certificate to a server that takes nobody without, and know it by its authority: those that the
// rule selects, and no others.
func (d *demo) showsCertificate(t *testing.T, answers func(codes map[string]int)) {
	t.Helper()
	same := httptest.NewTLSServer(nil) // its certificate is the server's
	defer same.Close()
	o := &outsider{t: t, d: d, roots: x509.NewCertPool()}
	o.secret("partner", "billing.example", &tls.Certificate{Certificate: [][]byte{same.Certificate().Raw}}, "-n", "shop")
	for _, c := range []struct{ app, code string }{{"somebody", "400"}, {"caller", "202"}} {
		d.apply(t, "east", fmt.Sprintf(`
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: partner, namespace: shop}
spec:
  hosts: [partner.outside.example]
  ports: [{number: 80, name: http, targetPort: %d}]
  resolution: STATIC
  endpoints: [{address: %s}]
  subjectAltNames: [example.com]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: partner, namespace: shop}
spec:
  host: partner.outside.example
  workloadSelector: {matchLabels: {app: %s}}
  trafficPolicy: {tls: {mode: MUTUAL, credentialName: partner}}
`, outsideMTLS, outsideAddress, c.app))
		answers(map[string]int{c.code: 2})
	}
}
