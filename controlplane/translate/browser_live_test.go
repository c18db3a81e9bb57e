package translate_test

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fakes"
	"isthmus.dev/isthmus/xds"
)

// credential gives the cluster's gateways a certificate that counts as one for the hosts.
func (l *lab) credential(s *scene, name string, hosts ...string) {
	c := l.ca.leaf(l.t, "https://"+name+"/")
	s.Credentials = append(s.Credentials, &mesh.Credential{
		Name: mesh.CredentialName{Namespace: mesh.SystemNamespace, Name: name}, Chain: c.chainPEM, Key: c.keyPEM, CA: l.ca.raw, Hosts: hosts,
	})
}

// overTLS sends a request for a host over an HTTP/2 connection that has another SNI. own may be nil.
func overTLS(t *testing.T, port int, sni, host, path string, own *leaf) *http.Response {
	t.Helper()
	config := &tls.Config{ServerName: sni, InsecureSkipVerify: true}
	if own != nil {
		pair, err := tls.X509KeyPair(own.chainPEM, own.keyPEM)
		if err != nil {
			t.Fatal(err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	transport := &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	request, _ := http.NewRequest(http.MethodGet, "https://"+loopback(port)+path, nil)
	request.Host = host
	response, err := transport.RoundTrip(request)
	if err != nil {
		t.Fatalf("%s with SNI %s: %v", host, sni, err)
	}
	response.Body.Close()
	return response
}

func httpsServer(port int, host, mode, credential string) string {
	return fmt.Sprintf("{port: {number: %d, name: https, protocol: HTTPS}, hosts: ['%s'], tls: {mode: %s, credentialName: %s}}", port, host, mode, credential)
}

// ownSite is a Gateway with one server, and a VirtualService for its host.
func ownSite(name, host, server string) string {
	return shopObject("Gateway", name, "{servers: ["+server+"]}") +
		shopObject("VirtualService", name, fmt.Sprintf("{hosts: ['%s'], gateways: [%s], http: [{%s}]}", host, name, toReviews))
}

func TestReusedConnectionIsServedOrMisdirected(t *testing.T) {
	parallel(t)
	l, port := newLab(t), freePort(t)
	east, gateway := l.cluster("east", l.podIP(1)), mesh.ServiceName{Namespace: mesh.SystemNamespace, Name: "ingress"}
	east.Config.Services[gateway] = &mesh.Service{Name: gateway, Selector: map[string]string{"istio": "ingressgateway"}, UDP: []mesh.Port{{Number: 443, TargetPort: uint32(port)}}}
	l.credential(east, "wild", "*.a.test")
	l.credential(east, "listed", "one.b.test", "Two.b.test")
	l.credential(east, "any", "*.c.test")
	own := func(name, host, mode, credential string) string {
		return ownSite(name, host, httpsServer(port, host, mode, credential))
	}
	l.gatewayFor(east, own("docs", "docs.a.test", "SIMPLE", "wild")+own("portal", "portal.a.test", "SIMPLE", "wild")+own("partners", "partners.a.test", "MUTUAL", "wild")+
		own("one", "one.b.test", "SIMPLE", "listed")+own("two", "two.b.test", "SIMPLE", "listed")+
		shopObject("Gateway", "idle", "{servers: ["+httpsServer(port, "idle.a.test", "SIMPLE", "wild")+"]}")+
		shopObject("Gateway", "passed", fmt.Sprintf("{servers: [{port: {number: %d, name: tls, protocol: TLS}, hosts: [passed.a.test], tls: {mode: PASSTHROUGH}}]}", port))+
		shopObject("VirtualService", "passed", "{hosts: [passed.a.test], gateways: [passed], tls: [{match: [{sniHosts: [passed.a.test]}], route: [{destination: {host: reviews, port: {number: 7000}}}]}]}")+
		own("team", "team.c.test", "SIMPLE", "any")+
		ownSite("all", "*.c.test", strings.Join([]string{
			httpsServer(port, "*.c.test", "SIMPLE", "any"), httpsServer(port, "same.c.test", "SIMPLE", "any"),
			httpsServer(port, "secure.c.test", "MUTUAL", "any"), httpsServer(port, "late.c.test", "MUTUAL", "missing"),
		}, ", "))+
		shopObject("VirtualService", "subject", `{hosts: [who.a.test], gateways: [who], http: [{`+toReviews+`,
			headers: {request: {remove: [x-client], set: {x-client: "%DOWNSTREAM_PEER_URI_SAN%"}}}}]}`)+
		shopObject("Gateway", "who", "{servers: ["+httpsServer(port, "who.a.test", "OPTIONAL_MUTUAL", "wild")+"]}")+
		security("AuthorizationPolicy", mesh.SystemNamespace, "sni", fmt.Sprintf(`{action: DENY, rules: [
			{to: [{operation: {ports: ["%d"], hosts: [portal.a.test]}}], when: [{key: connection.sni, values: [docs.a.test]}]}]}`, port)), echoHeaders)
	partner := l.ca.leaf(t, "https://partner/")
	for _, c := range []struct {
		why, sni, host string
		own            *leaf
		want           int
	}{
		{"the connection's own host", "docs.a.test", "docs.a.test", nil, 200},
		{"another Gateway's host, before any policy", "docs.a.test", "portal.a.test", nil, 421},
		{"with a port and capitals", "portal.a.test", "Docs.a.test:443", nil, 421},
		{"a certificate that lists both", "one.b.test", "two.b.test", nil, 421},
		{"a host that needs a client certificate", "docs.a.test", "partners.a.test", nil, 421},
		{"from that host's connection", "partners.a.test", "docs.a.test", partner, 421},
		{"a passthrough host", "docs.a.test", "passed.a.test", nil, 421},
		{"a host without a server", "docs.a.test", "nobody.a.test", nil, 404},
		{"a host without routes", "docs.a.test", "idle.a.test", nil, 404},
		{"a wildcard server's own host", "x.c.test", "y.c.test", nil, 200},
		{"a wildcard server's host on another connection", "team.c.test", "y.c.test", nil, 421},
		{"wildcard routes do not take another Gateway's host", "x.c.test", "team.c.test", nil, 421},
		{"the same routes and no client certificates", "x.c.test", "same.c.test", nil, 200},
		{"the same routes, but client certificates", "x.c.test", "secure.c.test", nil, 421},
		{"that host on its own connection", "secure.c.test", "secure.c.test", partner, 200},
		{"client certificates, while the secret is missing", "late.c.test", "late.c.test", nil, 421},
	} {
		if got := overTLS(t, port, c.sni, c.host, "/", c.own).StatusCode; got != c.want {
			t.Errorf("%s: status %d, want %d", c.why, got, c.want)
		}
		if got := (&visitor{t: t, port: port}).ask(c.sni, "/", c.own, "Host="+c.host); !strings.HasPrefix(got, fmt.Sprint(c.want)) {
			t.Errorf("%s, over HTTP/3: %s, want %d", c.why, got, c.want)
		}
	}
	if got := overTLS(t, port, "who.a.test", "who.a.test", "/", partner).Header.Get("Saw-X-Client"); got != "https://partner/" {
		t.Errorf("a route passes on the client's certificate as %q", got)
	}
}

func TestServersThatShareACertificateStayLinear(t *testing.T) {
	l := newLab(t)
	east, objects := l.cluster("east", podIP(1)), ""
	l.credential(east, "wild", "*.a.test")
	for i := range 200 {
		host := fmt.Sprintf("h%d.a.test", i)
		objects += ownSite(fmt.Sprint("g", i), host, httpsServer(443, host, "SIMPLE", "wild"))
	}
	east.Config.Rules = compiled(t, objects)
	name := mesh.WorkloadName{Namespace: mesh.SystemNamespace, Name: "ingress"}
	east.Workloads[name] = &mesh.Workload{Name: name, Ingress: true, Ready: true}
	routes := ResourcesOf(east, mesh.ProxyID{Kind: mesh.Ingress, Namespace: name.Namespace, Instance: name.Name}, testOptions)[xds.RouteType]
	if len(routes) != 200 {
		t.Fatalf("%d route configurations, want 200", len(routes))
	}
	for _, r := range routes {
		if hosts := r.Message.(*routev3.RouteConfiguration).VirtualHosts; len(hosts) != 2 || fmt.Sprint(hosts[1].Name, hosts[1].Domains) != "misdirected[*.a.test]" {
			t.Fatalf("%s has virtual hosts %v, want its own and one wildcard", r.Name, hosts)
		}
	}
}

func TestGatewayRedirects(t *testing.T) {
	parallel(t)
	l, plain, secure := newLab(t), freePort(t), freePort(t)
	east := l.cluster("east", l.podIP(1))
	l.credential(east, "wild", "*.a.test")
	var routes []string
	for path, redirect := range map[string]string{
		"path": "uri: /new", "scheme": "scheme: https", "standard": "scheme: https, port: 443", "port": "scheme: https, port: 8443",
		"default": "derivePort: FROM_PROTOCOL_DEFAULT, uri: /new", "request": "derivePort: FROM_REQUEST_PORT, uri: /new",
		"host": "authority: www.a.test", "derived": "authority: b.test, derivePort: FROM_REQUEST_PORT", "both": "authority: 'b.test:1', port: 2",
	} {
		routes = append(routes, fmt.Sprintf("{match: [{uri: {exact: /%s}}], redirect: {%s}}", path, redirect))
	}
	l.gatewayFor(east, gatewaySettings("", "gatewayTopology: {numTrustedProxies: 1}")+shopObject("Gateway", "g", fmt.Sprintf(`{servers: [
		{port: {number: %[1]d, name: a, protocol: HTTP}, hosts: [forced.a.test], tls: {httpsRedirect: true}},
		{port: {number: %[1]d, name: b, protocol: HTTP}, hosts: [a.test, www.a.test]}, %s]}`, plain, httpsServer(secure, "*.a.test", "SIMPLE", "wild")))+
		shopObject("VirtualService", "site", "{hosts: [a.test, www.a.test, forced.a.test], gateways: [g], http: ["+strings.Join(routes, ", ")+", {"+toReviews+"}]}")+
		security("AuthorizationPolicy", mesh.SystemNamespace, "closed", "{action: DENY, rules: [{to: [{operation: {paths: [/closed]}}]}]}"), echoHeaders)
	ports := strings.NewReplacer("PLAIN", fmt.Sprint(plain), "SECURE", fmt.Sprint(secure))
	// The scheme tls is HTTPS to the gateway itself, and https is a load balancer that terminates TLS.
	for _, c := range []struct{ from, want string }{
		{"http://forced.a.test/x?y", "https://forced.a.test/x?y"},
		{"http://forced.a.test:80/", "https://forced.a.test/"},
		{"http://forced.a.test:PLAIN/", "https://forced.a.test:SECURE/"},
		{"http://forced.a.test:31380/", "https://forced.a.test:443/"},
		{"http://forced.a.test/closed", "https://forced.a.test/closed"},
		{"https://forced.a.test/", "200 OK"},
		{"https://forced.a.test/closed", "403 Forbidden"},
		{"http://a.test:31380/path", "http://a.test:31380/new"},
		{"https://a.test/path", "https://a.test/new"},
		{"tls://www.a.test/path", "https://www.a.test/new"},
		{"http://a.test/scheme", "https://a.test/scheme"},
		{"http://www.a.test:PLAIN/scheme", "https://www.a.test:SECURE/scheme"},
		{"http://a.test:PLAIN/scheme", "https://a.test:443/scheme"},
		{"https://a.test/scheme", "200 OK"},
		{"tls://www.a.test/scheme", "200 OK"},
		{"http://a.test/standard", "https://a.test/standard"},
		{"http://a.test:PLAIN/standard", "https://a.test:443/standard"},
		{"https://a.test/standard", "200 OK"},
		{"https://a.test:443/standard", "200 OK"},
		{"https://a.test/port", "https://a.test:8443/port"},
		{"https://a.test:8443/port", "200 OK"},
		{"http://a.test:31380/default", "http://a.test:80/new"},
		{"tls://www.a.test:SECURE/default", "https://www.a.test:443/new"},
		{"https://a.test/default", "https://a.test/new"},
		{"http://a.test:31380/request", "http://a.test:31380/new"},
		{"https://a.test/request", "https://a.test/new"},
		{"tls://www.a.test/request", "https://www.a.test/new"},
		{"https://a.test/host", "https://www.a.test/host"},
		{"https://www.a.test/host", "200 OK"},
		{"https://a.test/derived", "https://b.test/derived"},
		{"http://a.test:PLAIN/derived", "http://b.test:PLAIN/derived"},
		{"http://a.test/both", "http://b.test:2/both"},
	} {
		scheme, rest, _ := strings.Cut(ports.Replace(c.from), "://")
		host, path, _ := strings.Cut(rest, "/")
		var response *http.Response
		if scheme == "tls" {
			response = overTLS(t, secure, "www.a.test", host, "/"+path, nil)
		} else {
			response = rawRequest(t, loopback(plain), requestText("GET /"+path, host, "X-Forwarded-Proto: "+scheme))
		}
		if got := cmp.Or(response.Header.Get("Location"), response.Status); got != ports.Replace(c.want) {
			t.Errorf("%s: %s, want %s", c.from, got, ports.Replace(c.want))
		}
	}
}

func TestHTTPSRedirectIgnoresUntrustedForwardedProto(t *testing.T) {
	parallel(t)
	l, port := newLab(t), freePort(t)
	l.gatewayFor(l.cluster("east", l.podIP(1)),
		ownSite("g", "a.test", fmt.Sprintf("{port: {number: %d, name: a, protocol: HTTP}, hosts: [a.test], tls: {httpsRedirect: true}}", port)), echoHeaders)
	if response := rawRequest(t, loopback(port), requestText("GET /", "a.test", "X-Forwarded-Proto: https")); response.StatusCode != 301 {
		t.Errorf("status %d, want 301", response.StatusCode)
	}
}

const (
	pageOrigin = "https://page.test"
	corsPolicy = "corsPolicy: {allowOrigins: [{exact: '" + pageOrigin + "'}], allowMethods: [POST], allowHeaders: [authorization]}"
)

// bothPaths runs app behind a gateway and behind two sidecars, with the same routes and with policies for the last proxy.
// It returns the address of each path.
func bothPaths(t *testing.T, routes string, policies func(namespace string) string, app http.HandlerFunc) map[string]string {
	t.Helper()
	l, port, server := newLab(t), freePort(t), httptest.NewServer(app)
	t.Cleanup(server.Close)
	authorizer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }))
	t.Cleanup(authorizer.Close)
	authz := mesh.ServiceName{Namespace: "shop", Name: "authz"}
	authzCluster := translate.ClusterName(80, "", authz.LocalHost())
	l.others = map[string]object{authzCluster: fixed(authzCluster, authorizer.Listener.Addr().String())}
	l.apps = map[uint32]string{httpPort: server.Listener.Addr().String()}
	cluster := func(objects string) *scene {
		s := l.cluster("east", l.podIP(1))
		s.Config.Services[authz] = &mesh.Service{Name: authz, Ports: []mesh.Port{{Name: "http", Number: 80, Protocol: mesh.HTTP}}}
		s.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.LocalHost()})
		s.Config.Rules = compiled(t, objects+`
---
{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system},
 spec: {extensionProviders: [{name: authz, envoyExtAuthzHttp: {service: authz.shop.svc.cluster.local, port: 80}}]}}`)
		return s
	}
	b := l.doorOf(cluster(plainSite(port, routes)+policies(mesh.SystemNamespace)), map[string]string{translate.ClusterName(8080, "", reviews.LocalHost()): l.apps[httpPort]})
	for i, c := range b.clusters {
		if c["name"] == authzCluster {
			b.clusters[i] = l.others[authzCluster]
		}
	}
	l.envoy("ingress", b)
	inMesh := cluster(shopObject("VirtualService", "site", "{hosts: [reviews], http: ["+routes+"]}") + policies("shop"))
	l.server(inMesh, 0)
	return map[string]string{"gateway": loopback(port), "sidecars": l.client(inMesh)[translate.RouteName(reviews.LocalHost(), 8080)]}
}

func TestCORSPrecedesPolicies(t *testing.T) {
	parallel(t)
	signer := fakes.NewIssuer(t, "a")
	token := "Authorization: Bearer " + signer.Token(map[string]any{"iss": "login", "sub": "ann"})
	paths := bothPaths(t, "{match: [{uri: {prefix: /fault}}], fault: {abort: {httpStatus: 500, percentage: {value: 100}}}, "+corsPolicy+", "+toReviews+"}, {"+corsPolicy+", "+toReviews+"}",
		func(namespace string) string {
			return security("RequestAuthentication", namespace, "jwt", fmt.Sprintf("{jwtRules: [{issuer: login, jwks: '%s'}]}", fakes.IssuerKeys(signer))) +
				security("AuthorizationPolicy", namespace, "users", "{rules: [{from: [{source: {requestPrincipals: ['*']}}]}]}") +
				security("AuthorizationPolicy", namespace, "ask", "{action: CUSTOM, provider: {name: authz}, rules: [{to: [{operation: {paths: [/ask]}}]}]}") +
				"\n---\n{apiVersion: isthmus.dev/v1alpha1, kind: RateLimit, metadata: {name: few, namespace: " + namespace + "}, spec: {limits: [{requests: 1, unit: DAY, match: {paths: [/few]}}]}}\n"
		}, echoHeaders)
	const origin, preflight = "Origin: " + pageOrigin, "Access-Control-Request-Method: POST"
	for name, address := range paths {
		for _, c := range []struct{ why, request, want string }{
			{"a preflight", requestText("OPTIONS /", "a", origin, preflight), "200 " + pageOrigin},
			{"a preflight before external authorization", requestText("OPTIONS /ask", "a", origin, preflight), "200 " + pageOrigin},
			{"a preflight uses no quota", requestText("OPTIONS /few", "a", origin, preflight), "200 " + pageOrigin},
			{"another origin's preflight is authorized", requestText("OPTIONS /", "a", "Origin: https://other.test", preflight), "403 "},
			{"OPTIONS that is no preflight is authorized", requestText("OPTIONS /", "a", origin), "403 " + pageOrigin},
			{"a valid token", requestText("GET /few", "a", origin, token), "200 " + pageOrigin},
			{"a rate limit", requestText("GET /few", "a", origin, token), "429 " + pageOrigin},
			{"an invalid token", requestText("GET /", "a", origin, "Authorization: Bearer a.b.c"), "401 " + pageOrigin},
			{"no token", requestText("GET /", "a", origin), "403 " + pageOrigin},
			{"external authorization", requestText("GET /ask", "a", origin, token), "418 " + pageOrigin},
			{"an injected fault", requestText("GET /fault", "a", origin, token), "500 " + pageOrigin},
		} {
			response := rawRequest(t, address, c.request)
			if got := fmt.Sprint(response.StatusCode, " ", strings.Join(response.Header.Values("Access-Control-Allow-Origin"), ",")); got != c.want {
				t.Errorf("%s: %s: %q, want %q", name, c.why, got, c.want)
			}
		}
	}
}

func TestCORSOfRouteSelectedByClaim(t *testing.T) {
	parallel(t)
	l, port, signer := newLab(t), freePort(t), fakes.NewIssuer(t, "a")
	l.gatewayFor(l.cluster("east", l.podIP(1)), plainSite(port, "{match: [{headers: {'@request.auth.claims.sub': {exact: ann}}}], "+corsPolicy+", "+toReviews+"}")+
		security("RequestAuthentication", mesh.SystemNamespace, "jwt", fmt.Sprintf("{jwtRules: [{issuer: login, jwks: '%s'}]}", fakes.IssuerKeys(signer))), echoHeaders)
	response := rawRequest(t, loopback(port), requestText("GET /", "a", "Origin: "+pageOrigin, "Authorization: Bearer "+signer.Token(map[string]any{"iss": "login", "sub": "ann"})))
	if got := response.Header.Get("Access-Control-Allow-Origin"); response.StatusCode != 200 || got != pageOrigin {
		t.Errorf("status %d and allowed origin %q, want 200 and %s", response.StatusCode, got, pageOrigin)
	}
}

func TestOptionalUpgradesAreOrdinaryRequests(t *testing.T) {
	paths := bothPaths(t, "{"+toReviews+"}", func(namespace string) string {
		return security("PeerAuthentication", namespace, "both", "{mtls: {mode: PERMISSIVE}}")
	}, echoHeaders)
	paths["server's sidecar alone"] = fmt.Sprintf("%s:%d", podIP(1), httpPort)
	offers := map[string]string{
		"Java's HttpClient and curl": "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAARAAAAAAAIAAAAA",
		"Apache HttpClient":          "Upgrade: TLS/1.2\r\nConnection: Upgrade",
		"CUPS":                       "Connection: Upgrade\r\nUpgrade: TLS/1.2,TLS/1.1,TLS/1.0",
		"RFC 2817":                   "Connection: keep-alive, upgrade\r\nUpgrade: tls/1.0, HTTP/1.1",
	}
	for name, address := range paths {
		for client, offer := range offers {
			for request, want := range map[string]string{
				requestText("GET /", "a", offer):                                                            "GET a/ 0",
				requestText("POST /", "a", offer, "Content-Length: 5") + "hello":                            "POST a/ 5",
				requestText("POST /", "a", offer, "Transfer-Encoding: chunked") + "5\r\nhello\r\n0\r\n\r\n": "POST a/ 5",
			} {
				h := rawRequest(t, address, request).Header
				if h.Get("Saw-Request") != want || h.Get("Saw-Upgrade")+h.Get("Saw-Http2-Settings") != "" {
					t.Errorf("%s: %s: the response is %v, want %q without the offer", name, client, h, want)
				}
			}
		}
		if got := rawRequest(t, address, requestText("GET /", "a", "Connection: Upgrade", "Upgrade: SPDY/3.1")).StatusCode; got != 403 {
			t.Errorf("%s: an upgrade that the client depends on: status %d, want 403", name, got)
		}
	}
}

func TestGatewayTranslatesGRPCWebForItsServerOnly(t *testing.T) {
	parallel(t)
	l, port := newLab(t), freePort(t)
	server := func(protocol, host string) string {
		return fmt.Sprintf("{port: {number: %d, name: p, protocol: %s}, hosts: [%s]}", port, protocol, host)
	}
	l.gatewayFor(l.cluster("east", l.podIP(1)), ownSite("web", "web.test", server("grpc-web", "web.test"))+ownSite("plain", "plain.test", server("HTTP", "plain.test")),
		func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/grpc")
			w.Header().Set("Saw", r.Header.Get("Content-Type"))
		})
	for host, want := range map[string]string{"web.test": "application/grpc", "plain.test": "application/grpc-web"} {
		response := rawRequest(t, loopback(port), requestText("POST /a.B/C", host, "Content-Type: application/grpc-web", "Content-Length: 0"))
		if got := response.Header.Get("Saw"); got != want {
			t.Errorf("%s: the application got %q (%s), want %q", host, got, response.Status, want)
		}
	}
}
