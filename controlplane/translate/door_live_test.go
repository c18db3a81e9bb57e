package translate_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	. "isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fakes"
)

// fixed is a cluster of one server.
func fixed(name, address string) object {
	at := netip.MustParseAddrPort(address)
	return object{"name": name, "type": "STATIC", "connectTimeout": "5s", "loadAssignment": object{"clusterName": name, "endpoints": []object{{"lbEndpoints": []object{{
		"endpoint": object{"address": object{"socketAddress": object{"address": at.Addr().String(), "portValue": at.Port()}}}}}}}}}
}

// door runs an ingress gateway of a cluster. Behind it are servers of the test's own, by the name of their Envoy cluster.
func (l *lab) door(s *scene, behind map[string]string) {
	l.t.Helper()
	l.envoy("ingress", l.doorOf(s, behind))
}

func (l *lab) doorOf(s *scene, behind map[string]string) *static {
	l.t.Helper()
	name := mesh.WorkloadName{Namespace: mesh.SystemNamespace, Name: "ingress"}
	s.Workloads[name] = &mesh.Workload{Name: name, Ingress: true, ServiceAccount: "ingress", Ready: true, Labels: map[string]string{"istio": "ingressgateway"}}
	b := bootstrap(l.t, ResourcesOf(s, mesh.ProxyID{Kind: mesh.Ingress, Namespace: name.Namespace, Instance: name.Name}, testOptions), l.ca, l.ca.leaf(l.t, id("east", name.Namespace, "ingress")))
	for i, c := range b.clusters {
		if address, ok := behind[c["name"].(string)]; ok {
			b.clusters[i] = fixed(c["name"].(string), address)
			delete(behind, c["name"].(string))
		}
	}
	if len(behind) > 0 {
		l.t.Fatalf("the gateway has no clusters %v", behind)
	}
	return b
}

// doorRules are about callers from outside. The ports of the Gateway are the test's.
const doorRules = `
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: g}
spec:
  selector: {istio: ingressgateway}
  servers:
  - {port: {number: %d, name: http, protocol: HTTP}, hosts: ["*"]}
  - {port: {number: %d, name: tls, protocol: TLS}, hosts: ["*.own.example.com"], tls: {mode: PASSTHROUGH}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: own}
spec:
  hosts: ["*.own.example.com"]
  gateways: [g]
  tls: [{match: [{sniHosts: ["*.own.example.com"]}], route: [{destination: {host: reviews, port: {number: 7000}}}]}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: www}
spec:
  hosts: [www.example.com]
  gateways: [g]
  http:
  - {match: [{headers: {"@request.auth.claims.org.name": {exact: staff}}}], route: [{destination: {host: payroll}}]}
  - {match: [{uri: {prefix: /dotted}, headers: {"@request.auth.claims[a.b][c]": {prefix: x}}}], route: [{destination: {host: payroll}}]}
  - {match: [{uri: {prefix: /groups}, headers: {"@Request.Auth.Claims.groups": {regex: "adm.*"}}}], route: [{destination: {host: payroll}}]}
  - {match: [{uri: {prefix: /any}, headers: {"@request.auth.claims.sub": {}}}], route: [{destination: {host: payroll}}]}
  - {match: [{uri: {prefix: /nobody}, withoutHeaders: {"@request.auth.claims.sub": {regex: "*"}}}], route: [{destination: {host: payroll}}]}
  - {match: [{uri: {prefix: /open}}], route: [{destination: {host: reviews, port: {number: 8080}}}]}
---
apiVersion: isthmus.dev/v1alpha1
kind: MeshSettings
metadata: {name: default, namespace: isthmus-system}
spec:
  defaultConfig: {gatewayTopology: {numTrustedProxies: 1}}
  extensionProviders: [{name: doorman, envoyExtAuthzHttp: {service: authz.shop.svc.cluster.local, port: 80, timeout: 60s, includeRequestHeadersInCheck: [x-let]}}]
---
apiVersion: isthmus.dev/v1alpha1
kind: RateLimit
metadata: {name: few, namespace: isthmus-system}
spec: {selector: {matchLabels: {istio: ingressgateway}}, limits: [{requests: 2, unit: DAY, match: {paths: [/open/few]}}]}
`

// TestDoor: what a real ingress gateway makes of policies, tokens, limits and routes that ask for claims, for callers from outside.
func TestDoor(t *testing.T) {
	parallel(t)
	l := newLab(t)
	app := func(name string) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("X-App", name) }))
		t.Cleanup(s.Close)
		return strings.TrimPrefix(s.URL, "http://")
	}
	asked := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Let") != "in" {
			w.WriteHeader(http.StatusTeapot)
		}
	}))
	defer asked.Close()
	bank, thief := fakes.NewIssuer(t, "a"), fakes.NewIssuer(t, "a")
	east, web, passing := l.cluster("east", l.podIP(1)), freePort(t), freePort(t)
	authz := mesh.ServiceName{Namespace: "shop", Name: "authz"}
	east.Config.Services[authz] = &mesh.Service{Name: authz, Ports: []mesh.Port{{Name: "http", Number: 80, Protocol: mesh.HTTP}}}
	gateway := "selector: {matchLabels: {istio: ingressgateway}}, "
	policies := fmt.Sprintf(doorRules, web, passing) +
		security("RequestAuthentication", "isthmus-system", "bank", fmt.Sprintf("{%sjwtRules: [{issuer: bank, jwks: '%s'}]}", gateway, fakes.IssuerKeys(bank))) +
		security("AuthorizationPolicy", "isthmus-system", "all", `{action: DENY, rules: [{to: [{operation: {paths: [/open/closed]}}]}, {when: [{key: connection.sni, values: [closed.own.example.com]}]}]}`) +
		security("AuthorizationPolicy", "isthmus-system", "some", "{"+gateway+`action: DENY, rules: [
			{from: [{source: {notIpBlocks: [127.0.0.2]}}], to: [{operation: {paths: [/open/near]}}]},
			{from: [{source: {notRemoteIpBlocks: [192.0.2.0/24]}}], to: [{operation: {paths: [/open/far]}}]},
			{from: [{source: {notPrincipals: ["*"]}}], to: [{operation: {paths: [/open/members]}}]},
			{from: [{source: {notRequestPrincipals: ["bank/*"]}}], to: [{operation: {paths: [/open/known]}}]}]}`) +
		security("AuthorizationPolicy", "isthmus-system", "ask", "{"+gateway+"action: CUSTOM, provider: {name: doorman}, rules: [{to: [{operation: {paths: [/open/ask]}}]}]}") +
		security("AuthorizationPolicy", "shop", "elsewhere", "{action: DENY, rules: [{}]}")
	// Of connections that pass no path is known, so that these rules would refuse all.
	east.Config.Rules = compiled(t, strings.ReplaceAll(policies, "operation: {", fmt.Sprintf("operation: {ports: ['%d'], ", web)))
	l.door(east, map[string]string{
		ClusterName(8080, "", reviews.LocalHost()): app("reviews"), ClusterName(8080, "", payroll.LocalHost()): app("payroll"),
		ClusterName(7000, "", reviews.LocalHost()): app("own"), ClusterName(80, "", authz.LocalHost()): strings.TrimPrefix(asked.URL, "http://"),
	})

	ask := func(from, path string, headers ...string) string { return outsider(t, from, web, path, headers) }
	token := func(by *fakes.Issuer, claims string) string {
		all := map[string]any{"iss": "bank", "sub": "joe"}
		if err := json.Unmarshal([]byte(claims), &all); err != nil {
			t.Fatal(err)
		}
		return "Authorization=Bearer " + by.Token(all)
	}
	const here, partner = "127.0.0.1", "127.0.0.2"
	for _, c := range []struct{ why, got, want string }{
		{"an open path", ask(here, "/open"), "200 reviews"},
		{"a policy for all workloads", ask(here, "/open/closed"), "403"},
		{"and spelled differently", ask(here, "/open//closed"), "403"},
		{"an address that may", ask(partner, "/open/near"), "200 reviews"},
		{"another one, which says that it is that one", ask(here, "/open/near", "X-Forwarded-For="+partner), "403"},
		{"what the proxy before the gateway says", ask(here, "/open/far", "X-Forwarded-For=10.1.1.1, 192.0.2.7"), "200 reviews"},
		{"and not what it was told", ask(here, "/open/far", "X-Forwarded-For=192.0.2.7, 10.1.1.1"), "403"},
		{"without such a proxy", ask(here, "/open/far"), "403"},
		{"nobody from outside is of the mesh", ask(here, "/open/members", "X-Forwarded-Client-Cert=URI="+id("east", "shop", "a")), "403"},
		{"a server says no", ask(here, "/open/ask"), "418"},
		{"a server says yes", ask(here, "/open/ask", "X-Let=in"), "200 reviews"},
		{"no token", ask(here, "/open/known"), "403"},
		{"a token", ask(here, "/open/known", token(bank, "{}")), "200 reviews"},
		{"somebody else's token", ask(here, "/open", token(thief, "{}")), "401"},
		{"two requests a day", ask(here, "/open/few") + ask(here, "/open/few") + ask(here, "/open/few"), "200 reviews200 reviews429"},
		{"a claim leads elsewhere", ask(here, "/open", token(bank, `{"org": {"name": "staff"}}`)), "200 payroll"},
		{"and where nothing else leads", ask(here, "/", token(bank, `{"org": {"name": "staff"}}`)), "200 payroll"},
		{"another value does not", ask(here, "/open", token(bank, `{"org": {"name": "staffs"}}`)), "200 reviews"},
		{"no route is left", ask(here, "/", token(bank, `{"org": {"name": "staffs"}}`)), "404"},
		{"nor without a token", ask(here, "/"), "404"},
		{"a token of somebody else leads nowhere", ask(here, "/", token(thief, `{"org": {"name": "staff"}}`)), "401"},
		{"names with dots", ask(here, "/dotted", token(bank, `{"a.b": {"c": "xy"}}`)), "200 payroll"},
		{"names with dots that are none", ask(here, "/dotted", token(bank, `{"a": {"b": {"c": "xy"}}}`)), "404"},
		{"one of a list", ask(here, "/groups", token(bank, `{"groups": ["all", "admins"]}`)), "200 payroll"},
		{"none of a list", ask(here, "/groups", token(bank, `{"groups": ["all"]}`)), "404"},
		{"a claim that is there", ask(here, "/any", token(bank, "{}")), "200 payroll"},
		{"a claim that is not", ask(here, "/any"), "404"},
		{"who has none", ask(here, "/nobody"), "200 payroll"},
		{"who has one", ask(here, "/nobody", token(bank, "{}")), "404"},
		{"TLS that passes", served(t, fmt.Sprint("127.0.0.1:", passing), "open.own.example.com"), "HTTP/1.1 400 Bad Request"}, // it is no server of TLS
		{"TLS that a policy refuses", served(t, fmt.Sprint("127.0.0.1:", passing), "closed.own.example.com"), ""},
	} {
		if c.got != c.want {
			t.Errorf("%s: %s, want %s", c.why, c.got, c.want)
		}
	}
}

// outsider asks for www.example.com from an address of this machine, and gives the status with the application that answered.
func outsider(t *testing.T, from string, port int, path string, headers []string) string {
	t.Helper()
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		return (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).DialContext(ctx, network, address)
	}}
	request, err := http.NewRequest(http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d%s", port, path), nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Host = "www.example.com"
	for _, h := range headers {
		name, value, _ := strings.Cut(h, "=")
		request.Header.Set(name, value)
	}
	answer, err := (&http.Client{Transport: transport, Timeout: time.Minute}).Do(request)
	if err != nil {
		return err.Error()
	}
	answer.Body.Close()
	return strings.TrimSpace(fmt.Sprint(answer.StatusCode, " ", answer.Header.Get("X-App")))
}
