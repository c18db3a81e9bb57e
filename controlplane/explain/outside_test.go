package explain_test

import (
	"encoding/json"
	"net/netip"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/mesh"
)

// outsideRules are those of an ingress gateway with hosts in TLS and in clear text.
const outsideRules = `
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: g}
spec:
  selector: {istio: ingressgateway}
  servers:
  - {port: {number: 443, name: a, protocol: HTTPS}, hosts: ["*.example.com"], tls: {mode: SIMPLE, credentialName: wild}}
  - {port: {number: 443, name: b, protocol: HTTPS}, hosts: [www.example.com], tls: {mode: MUTUAL, credentialName: www}}
  - {port: {number: 443, name: c, protocol: HTTPS}, hosts: [late.example.com], tls: {mode: SIMPLE, credentialName: missing}}
  - {port: {number: 8443, name: d, protocol: TLS}, hosts: [own.example.com], tls: {mode: PASSTHROUGH}}
  - {port: {number: 80, name: e, protocol: HTTP}, hosts: [www.example.com], tls: {httpsRedirect: true}}
  - {port: {number: 8080, name: f, protocol: HTTP}, hosts: ["*"]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: r}
spec:
  hosts: [www.example.com, late.example.com]
  gateways: [g]
  http:
  - {name: staff, match: [{headers: {"@request.auth.claims.groups": {exact: staff}}}], route: [{destination: {host: reviews.shop.svc.clusterset.local}}]}
  - {name: ratings, match: [{uri: {prefix: /ratings}}], route: [{destination: {host: ratings}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: own}
spec:
  hosts: [own.example.com]
  gateways: [g]
  tls: [{match: [{sniHosts: [own.example.com]}], route: [{destination: {host: payroll}}]}]
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: t, namespace: isthmus-system}
spec: {selector: {matchLabels: {istio: ingressgateway}}, jwtRules: [{issuer: a, jwks: '` + keys + `'}]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: closed, namespace: isthmus-system}
spec:
  selector: {matchLabels: {istio: ingressgateway}}
  action: DENY
  rules:
  - {to: [{operation: {ports: ["443"], paths: ["/ratings/closed"]}}]}
  - {from: [{source: {remoteIpBlocks: [192.0.2.0/24]}}], to: [{operation: {ports: ["443", "8080"]}}]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: no-gateway}
spec:
  selector: {matchLabels: {app: ratings}}
  action: DENY
  rules: [{from: [{source: {namespaces: [isthmus-system]}}], to: [{operation: {paths: [/ratings/inside]}}]}]
`

// opened is east with an ingress gateway, which trusts so many proxies before it.
func opened(t testing.TB, more string) explain.Mesh {
	t.Helper()
	state := east(t).Apply(mesh.SetWorkload{Workload: &mesh.Workload{
		Name: mesh.WorkloadName{Namespace: mesh.SystemNamespace, Name: "ingress"}, Ingress: true, ServiceAccount: "ingress",
		Labels: map[string]string{"istio": "ingressgateway"}, Address: netip.MustParseAddr("10.0.0.9"), Ready: true,
	}})
	for _, name := range []string{"wild", "www"} {
		id := mesh.CredentialName{Namespace: mesh.SystemNamespace, Name: name}
		state = state.Apply(mesh.SetCredential{Name: id, Credential: &mesh.Credential{Name: id, CA: []byte("ca")}})
	}
	s := state.Apply(applied(t, outsideRules+more)...).Snapshot()
	return explain.Mesh{Snapshot: s, Plan: lazyPlan(s)}
}

// TestFromOutside: which server, certificate, policy and route decide about callers from outside, and where they get.
func TestFromOutside(t *testing.T) {
	const proxies = "---\napiVersion: isthmus.dev/v1alpha1\nkind: MeshSettings\nmetadata: {name: default, namespace: isthmus-system}\nspec: {defaultConfig: {gatewayTopology: {numTrustedProxies: 1}}}\n"
	const byUDP = "---\napiVersion: v1\nkind: Service\nmetadata: {name: ingress, namespace: isthmus-system}\n" +
		"spec: {selector: {istio: ingressgateway}, ports: [{name: https, port: 443}, {name: http3, port: 443, protocol: UDP}]}\n"
	for _, c := range []struct {
		why, call, more string
		verdict         explain.Verdict
		says            map[explain.Name]string // of the first step of a name
		last            string                  // of the last
	}{
		{"a host in TLS", "198.51.100.1 www.example.com/ratings", "", explain.Forwarded, map[explain.Name]string{
			explain.Identity: "198.51.100.1", explain.Listener: "certificate www, and verifies client certificates", explain.Authorization: "allowed the gateway: no policy", explain.Rule: "route ratings"}, "allowed"},
		{"one that is reached by UDP as well", "198.51.100.1 www.example.com/ratings", byUDP, explain.Forwarded, map[explain.Name]string{explain.Listener: "CAs in www, also over HTTP/3"}, "allowed"},
		{"another one of a wildcard has no route", "outside other.example.com/", "", explain.NoRoute, map[explain.Name]string{explain.Listener: "certificate wild"}, "the proxy responds with 404"},
		{"a host whose certificate is missing", "outside late.example.com/", "", explain.NoRoute, nil, "closed secret missing is missing"},
		{"a host that nobody serves", "outside www.example.org:443/", "", explain.NoRoute, nil, "no server of gateway isthmus-system/ingress matches www.example.org on port 443"},
		{"a port without TLS", "198.51.100.1 www.example.com:8080/ratings", "", explain.Forwarded, map[explain.Name]string{explain.Listener: "in plaintext"}, "allowed"},
		{"what is sent to HTTPS", "outside www.example.com:80/ratings", "", explain.NoRoute, nil, "301 to https://www.example.com/ratings"},
		{"a path that is refused", "198.51.100.1 www.example.com/ratings/closed", "", explain.Refused, map[explain.Name]string{explain.Authorization: "refused the gateway: policy isthmus-system/closed:spec.rules[0]"}, "refused"},
		{"an address that is refused", "192.0.2.7 www.example.com/ratings", "", explain.Refused, nil, "isthmus-system/closed:spec.rules[1]"},
		{"one that says that it is another", "192.0.2.7 www.example.com/ratings x-forwarded-for=198.51.100.1", "", explain.Refused, nil, "refused"},
		{"one of whom a trusted proxy says it", "198.51.100.1 www.example.com/ratings x-forwarded-for=10.1.1.1,192.0.2.7", proxies, explain.Refused, nil, "refused"},
		{"who says that it is refused", "198.51.100.1 www.example.com/ratings x-forwarded-for=192.0.2.7", "", explain.Forwarded, nil, "allowed"},
		{"whom the server refuses", "198.51.100.1 www.example.com/ratings/inside", "", explain.Refused, map[explain.Name]string{explain.Authorization: "allowed"}, "shop/no-gateway"},
		{"a claim that leads to another cluster", `198.51.100.1 www.example.com/ claims={"iss":"a","groups":["staff"]}`, "", explain.Forwarded, map[explain.Name]string{explain.Rule: "route staff"}, "decided by cluster"},
		{"another claim leads nowhere", `198.51.100.1 www.example.com/ claims={"iss":"a","groups":["x"]}`, "", explain.NoRoute, map[explain.Name]string{explain.Rule: "route none"}, "the proxy responds directly with 404"},
		{"nor does no token", "198.51.100.1 www.example.com/", "", explain.NoRoute, nil, "the proxy responds directly with 404"},
		{"a token that nobody takes", `198.51.100.1 www.example.com/ claims={"iss":"b","groups":["staff"]}`, "", explain.Refused, nil, `no RequestAuthentication accepts JWTs from issuer "b"`},
		{"TLS that passes", "198.51.100.1 own.example.com", "", explain.Forwarded, map[explain.Name]string{explain.Listener: "with TLS passthrough", explain.Rule: "TCP"}, "allowed"},
	} {
		a, err := explain.Explain(opened(t, c.more), fromOutside(t, c.call))
		if err != nil {
			t.Errorf("%s: %v", c.why, err)
			continue
		}
		last := a.Steps[len(a.Steps)-1]
		if a.Verdict != c.verdict || !strings.Contains(last.Decision+" "+last.Reason+" "+last.Origin.Object, c.last) {
			t.Errorf("%s: %s, at last %+v; want %s, %q", c.why, a.Verdict, last, c.verdict, c.last)
		}
		for name, want := range c.says {
			if s := step(t, a, name); !strings.Contains(s.Decision+" "+s.Reason, want) {
				t.Errorf("%s: step %s is %+v, want %q", c.why, name, s, want)
			}
		}
		if a.Outside == "" || a.From.Name != "ingress" {
			t.Errorf("%s: from %+v by %s", c.why, a.Outside, a.From)
		}
		may, err := explain.MayCall(opened(t, c.more), checkOf(fromOutside(t, c.call)))
		if err != nil || may.Allowed != (c.verdict == explain.Forwarded) || may.Reason == "" {
			t.Errorf("%s: authz check says %+v (%v)", c.why, may, err)
		}
	}
	s := east(t).Snapshot()
	if _, err := explain.Explain(explain.Mesh{Snapshot: s, Plan: lazyPlan(s)}, fromOutside(t, "outside www.example.com")); err == nil || !strings.Contains(err.Error(), "no ingress gateway") {
		t.Errorf("without a gateway: %v", err)
	}
	if _, err := explain.Explain(opened(t, ""), fromOutside(t, "outside www.example.com/ratings")); err == nil || !strings.Contains(err.Error(), "address, which was not specified") {
		t.Errorf("an address that a policy asks for is not said: %v", err)
	}
}

// TestServerOf: the origin of what decides is that of the server whose host is the nearest.
func TestServerOf(t *testing.T) {
	a, err := explain.Explain(opened(t, ""), fromOutside(t, "198.51.100.1 www.example.com/ratings"))
	if err != nil {
		t.Fatal(err)
	}
	if at := step(t, a, explain.Listener).Origin; at.Object != "Gateway shop/g" || at.Path != "spec.servers[1]" {
		t.Errorf("the listener is %+v", at)
	}
	if at := step(t, a, explain.Rule).Origin; at.Object != "VirtualService shop/r" || !strings.HasPrefix(at.Path, "spec.http[1]") {
		t.Errorf("the rule is %+v", at)
	}
}

// fromOutside reads "ADDRESS|outside HOST[:PORT][/PATH] [header=value]…"; claims= are those of a token.
func fromOutside(t *testing.T, text string) explain.Call {
	t.Helper()
	words := strings.Fields(text)
	c := explain.Call{From: words[0], Path: "/"}
	if host, path, ok := strings.Cut(words[1], "/"); ok {
		words[1], c.Path = host, "/"+path
	}
	host, port, _ := strings.Cut(words[1], ":")
	c.Host = host
	if port != "" {
		if err := json.Unmarshal([]byte(port), &c.Port); err != nil {
			t.Fatal(err)
		}
	}
	c.Headers, c.Claims = brought(t, words[2:])
	return c
}

func checkOf(c explain.Call) explain.Check {
	address, _ := netip.ParseAddr(c.From)
	return explain.Check{Outside: true, Address: address, To: c.Host, Port: c.Port, Path: c.Path, Method: c.Method, Headers: c.Headers, Claims: c.Claims}
}
