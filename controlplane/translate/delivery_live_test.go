package translate_test

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fakes"
	"isthmus.dev/isthmus/xds"
)

// echoScene is a cluster whose pod of reviews runs echoHeaders on its HTTP and its TCP port.
func (l *lab) echoScene(t *testing.T, objects string, hosts ...mesh.Host) *scene {
	server := &http.Server{Protocols: &http.Protocols{}, ReadHeaderTimeout: time.Minute}
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Saw-Version", r.Proto)
		echoHeaders(w, r)
	})
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	app, s := serveHTTP(t, server), l.cluster("east", l.podIP(1))
	l.apps = map[uint32]string{httpPort: app, tcpPort: app}
	s.add(t, objects)
	var err error
	if s.VIPs, err = allocate.Addresses(nil, append(hosts, reviews.LocalHost())); err != nil {
		t.Fatal(err)
	}
	return s
}

// fetchHeaders sends a request, and returns the status and the headers of its response.
func fetchHeaders(t *testing.T, address, methodAndPath, host string, headers ...string) (int, http.Header) {
	t.Helper()
	response := rawRequest(t, address, requestText(methodAndPath, host, headers...))
	_ = response.Body.Close() // the connection is closed already
	return response.StatusCode, response.Header
}

func withProviders(providers string) string {
	return "\n---\n{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system}, " +
		"spec: {extensionProviders: [" + providers + "]}}\n"
}

var reviewsRoute = translate.RouteName(reviews.LocalHost(), 8080)

func TestRewriteReportsTheOriginalPath(t *testing.T) {
	parallel(t)
	l := newLab(t)
	s := l.echoScene(t, shopObject("VirtualService", "r", `{hosts: [reviews], http: [
		{match: [{uri: {prefix: /team/}}], rewrite: {uri: /}, `+toReviews+`},
		{match: [{uri: {prefix: /tcp/}}], rewrite: {uriRegexRewrite: {match: tcp, rewrite: x}},
		 route: [{destination: {host: reviews, port: {number: 7000}}}]}, {`+toReviews+`}]}`))
	l.server(s, 0)
	client := l.client(s)[reviewsRoute]
	for path, want := range map[string]string{"/team/a?b": "/team/a?b", "/tcp/a": "/tcp/a", "/other": ""} {
		status, h := fetchHeaders(t, client, "GET "+path, "reviews", "x-envoy-original-path: /forged", "x-envoy-rewritten-from: /forged")
		internal := h.Get("Saw-X-Envoy-Rewritten-From") != "" || strings.Contains(fmt.Sprint(h), "Saw-X-Isthmus")
		if status != 200 || h.Get("Saw-X-Envoy-Original-Path") != want || internal {
			t.Errorf("%s: %d %v, want the original path %q and no internal header", path, status, h, want)
		}
	}
}

func TestServerKeepsTheClientProtocol(t *testing.T) {
	parallel(t)
	l := newLab(t)
	l.server(l.echoScene(t, security("PeerAuthentication", "shop", "p", "{mtls: {mode: PERMISSIVE}}")+shopObject("DestinationRule", "r",
		"{host: reviews, trafficPolicy: {tls: {mode: DISABLE}, connectionPool: {http: {useClientProtocol: true}}}}")), 0)
	for _, want := range []string{"HTTP/1.1", "HTTP/2.0"} {
		transport := &http.Transport{Protocols: &http.Protocols{}, DisableKeepAlives: true}
		transport.Protocols.SetHTTP1(want == "HTTP/1.1")
		transport.Protocols.SetUnencryptedHTTP2(want == "HTTP/2.0")
		response, err := (&http.Client{Transport: transport}).Get(fmt.Sprintf("http://%s:%d", l.podIP(1), httpPort))
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		if got := response.Header.Get("Saw-Version"); got != want {
			t.Errorf("the application got %q, want %s", got, want)
		}
	}
}

func TestB3Headers(t *testing.T) {
	parallel(t)
	l, port := newLab(t), freePort(t)
	s := l.echoScene(t, withTracing+withProviders("{name: z, zipkin: {}}")+plainSite(port, "{"+toReviews+"}"))
	l.server(s, 0)
	l.door(s, nil)
	client := l.client(s)[reviewsRoute]
	const span = "00f067aa0ba902b7"
	multi := func(trace, more string) []string {
		return []string{"x-b3-traceid: " + trace, "x-b3-spanid: " + span, more}
	}
	for _, c := range []struct {
		to             string
		headers        []string
		trace, sampled string // empty for a new trace
	}{
		{client, nil, "", ""},
		{client, multi(clientTrace, "x-b3-sampled: 1"), clientTrace, "1"},
		{client, multi(clientTrace, "x-b3-sampled: 0"), clientTrace, "0"},
		{client, multi(span, "x-b3-flags: 1"), "0000000000000000" + span, "1"},
		{client, []string{"b3: " + clientTrace + "-" + span + "-1-" + span}, clientTrace, "1"},
		{client, multi(strings.Repeat("z", 32), "traceparent: 00-"+clientTrace+"-"+span+"-01"), clientTrace, "1"},
		{loopback(port), multi(clientTrace, "x-b3-flags: 1"), "", ""},
	} {
		_, h := fetchHeaders(t, c.to, "GET /", "reviews", c.headers...)
		trace, own, sampled := h.Get("Saw-X-B3-Traceid"), h.Get("Saw-X-B3-Spanid"), h.Get("Saw-X-B3-Sampled")
		if h.Get("Saw-Traceparent") != "00-"+trace+"-"+own+"-0"+sampled || own == span || h.Get("Saw-B3") != "" {
			t.Errorf("%q: the headers do not all name the server's span: %v", c.headers, h)
		}
		if c.trace == "" && trace == clientTrace || c.trace != "" && (trace != c.trace || sampled != c.sampled) {
			t.Errorf("%q: trace %s, sampled %s; want %q, %q", c.headers, trace, sampled, c.trace, c.sampled)
		}
	}
}

func TestGatewayRoutesByCopiedClaim(t *testing.T) {
	parallel(t)
	l, port, club := newLab(t), freePort(t), fakes.NewIssuer(t, "a")
	l.gatewayFor(l.cluster("east", l.podIP(1)), security("RequestAuthentication", mesh.SystemNamespace, "club",
		fmt.Sprintf("{jwtRules: [{issuer: club, jwks: '%s', outputClaimToHeaders: [{header: x-tier, claim: tier}]}]}", fakes.IssuerKeys(club)))+
		plainSite(port, "{match: [{headers: {x-tier: {exact: gold}}}, {method: {exact: OPTIONS}}], "+toReviews+"}"), echoHeaders)
	const invalid = "authorization: Bearer stale"
	for _, c := range []struct {
		method  string
		headers []string
		want    string
	}{
		{"GET", []string{"authorization: Bearer " + club.Token(map[string]any{"iss": "club", "tier": "gold"})}, "200 gold"},
		{"GET", nil, "404 "},
		{"OPTIONS", []string{invalid}, "401 "},
		{"OPTIONS", []string{invalid, "origin: http://a.test", "access-control-request-method: PUT", "x-tier: forged"}, "200 "},
	} {
		status, h := fetchHeaders(t, loopback(port), c.method+" /", "a.test", c.headers...)
		if got := fmt.Sprint(status, " ", h.Get("Saw-X-Tier")); got != c.want {
			t.Errorf("%s %.40q: got %q, want %q", c.method, c.headers, got, c.want)
		}
	}
}

func TestAuthorizerOnLoopback(t *testing.T) {
	parallel(t)
	l, gateway := newLab(t), freePort(t)
	deny := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/denied" {
			w.WriteHeader(http.StatusTeapot)
		}
	})
	port := netip.MustParseAddrPort(serveHTTP(t, &http.Server{Handler: deny, ReadHeaderTimeout: time.Minute})).Port()
	in := func(namespace string) *scene {
		return l.echoScene(t, security("PeerAuthentication", "shop", "p", "{mtls: {mode: PERMISSIVE}}")+
			security("AuthorizationPolicy", "shop", "a", "{action: CUSTOM, provider: {name: opa}, rules: [{}]}")+
			withProviders(fmt.Sprintf("{name: opa, envoyExtAuthzHttp: {service: %s/opa.local, port: %d}}", namespace, port))+
			shopObject("ServiceEntry", "opa, namespace: "+namespace, fmt.Sprintf(
				"{hosts: [opa.local], resolution: STATIC, endpoints: [{address: 127.0.0.1}], ports: [{name: http, number: %d}]}", port))+
			plainSite(gateway, "{route: [{destination: {host: opa.local}}]}"), "opa.local")
	}
	for namespace, want := range map[string]bool{"shop": true, "bank": false} {
		state := Generate(in(namespace), mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "east-0"}, testOptions)
		if _, got := state.Get(xds.ClusterType, translate.ClusterName(uint32(port), "", "opa.local")); got != want {
			t.Errorf("an entry in %s reaches the loopback of a pod in shop: %t, want %t", namespace, got, want)
		}
	}
	s := in(mesh.SystemNamespace)
	l.server(s, 0)
	l.door(s, nil)
	for path, want := range map[string]int{"/": 200, "/denied": http.StatusTeapot} {
		if got, _ := l.got(path, nil); got != want {
			t.Errorf("%s: status %d, want %d", path, got, want)
		}
	}
	if got, _ := fetchHeaders(t, loopback(gateway), "GET /", "a.test"); got != http.StatusServiceUnavailable {
		t.Errorf("a route to the gateway's loopback: status %d, want 503", got)
	}
}

// Envoy resolves such a name itself, so the agent's resolver cannot remove the address.
func TestNoRouteToALocalhostName(t *testing.T) {
	parallel(t)
	l, gateway := newLab(t), freePort(t)
	port := netip.MustParseAddrPort(serveHTTP(t, &http.Server{Handler: http.NotFoundHandler(), ReadHeaderTimeout: time.Minute})).Port()
	l.door(l.echoScene(t, shopObject("ServiceEntry", "home, namespace: "+mesh.SystemNamespace, fmt.Sprintf(
		"{hosts: [home.test], resolution: DNS, endpoints: [{address: app.localhost}], ports: [{name: http, number: %d}]}", port))+
		plainSite(gateway, "{route: [{destination: {host: home.test}}]}"), "home.test"), nil)
	if got, _ := fetchHeaders(t, loopback(gateway), "GET /", "a.test"); got != http.StatusServiceUnavailable {
		t.Errorf("status %d, want 503", got)
	}
}
