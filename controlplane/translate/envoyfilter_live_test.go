package translate_test

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	authv3 "github.com/envoyproxy/go-control-plane/envoy/service/auth/v3"
	"google.golang.org/grpc"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fakes"
)

const envoyTypes = "type.googleapis.com/envoy.extensions."

func envoyFilter(namespace, name string, patches ...string) string {
	return fmt.Sprintf("\n---\n{apiVersion: networking.istio.io/v1alpha3, kind: EnvoyFilter, metadata: {name: %s, namespace: %s}, "+
		"spec: {configPatches: [%s]}}\n", name, namespace, strings.Join(patches, ",\n"))
}

func meshSettings(spec string) string {
	return "\n---\n{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system}, " +
		"spec: {" + spec + "}}\n"
}

// insertion is a patch that inserts an HTTP filter before another. more has further fields of the filter.
func insertion(context, anchor, name, typ, fields, more string) string {
	return fmt.Sprintf("{applyTo: HTTP_FILTER, match: {context: %s, listener: {filterChain: {filter: {subFilter: {name: %s}}}}}, "+
		"patch: {operation: INSERT_BEFORE, value: {%s name: %s, typed_config: {'@type': %sfilters.http.%s, %s}}}}",
		context, anchor, more, name, envoyTypes, typ, fields)
}

func luaGuard(context, anchor, name, body, more string) string {
	return insertion(context, anchor, name, "lua.v3.Lua", fmt.Sprintf("inlineCode: %q", "function envoy_on_request(r) "+body+" end"), more)
}

func merge(applyTo, match, value string) string {
	return fmt.Sprintf("{applyTo: %s, match: {%s}, patch: {operation: MERGE, value: {%s}}}", applyTo, match, value)
}

func forRoute(route, filter, typ, fields string) string {
	return merge("HTTP_ROUTE", "context: GATEWAY, routeConfiguration: {vhost: {route: {name: "+route+"}}}",
		fmt.Sprintf("typed_per_filter_config: {%s: {'@type': %s, %s}}", filter, typ, fields))
}

const envoyRouter = "envoy.filters.http.router"

// guardedGateway runs a gateway with a login check, JWT verification, Lua scripts, a rate limit and merged settings.
func guardedGateway(t *testing.T, l *lab, keys string) (address string) {
	login := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Cookie") != "session=1" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		w.Header().Set("X-User", "joe")
	}))
	app := httptest.NewServer(http.HandlerFunc(echoHeaders))
	t.Cleanup(func() { login.Close(); app.Close() })
	s, port, authz := l.cluster("east", l.podIP(1)), freePort(t), mesh.ServiceName{Namespace: "shop", Name: "login"}
	s.Config.Services[authz] = &mesh.Service{Name: authz, Ports: []mesh.Port{{Name: "http", Number: 80, Protocol: mesh.HTTP}}}
	const cluster, perRoute = "outbound|80||login.shop.svc.cluster.local", envoyTypes + "filters.http."
	var routes []string
	for _, name := range []string{"public", "token", "limited", "calls", "lost", "rest"} {
		routes = append(routes, fmt.Sprintf("{name: %s, match: [{uri: {prefix: /%[1]s}}], %s}", name, toReviews))
	}
	call := func(cluster string) string {
		return `local h = r:httpCall("` + cluster + `", {[":method"]="GET", [":path"]="/", [":authority"]="login"}, "", 60000) ` +
			`r:headers():add("x-called", h[":status"])`
	}
	const enable = "type.googleapis.com/envoy.config.route.v3.FilterConfig"
	s.Config.Rules = compiled(t, meshSettings("luaNamespaces: [isthmus-system]")+plainSite(port, routes...)+
		security("AuthorizationPolicy", mesh.SystemNamespace, "marked",
			`{action: DENY, rules: [{when: [{key: "request.headers[x-mark]", values: [early, late]}]}]}`)+
		envoyFilter(mesh.SystemNamespace, "guards",
			insertion("GATEWAY", envoyRouter, "login", "ext_authz.v3.ExtAuthz", "http_service: {server_uri: {uri: 'http://login', "+
				"cluster: '"+cluster+"', timeout: 60s}, authorization_request: {allowed_headers: {patterns: [{exact: cookie}]}}, "+
				"authorization_response: {allowed_upstream_headers: {patterns: [{exact: x-user}]}}}", ""),
			forRoute("public", "login", perRoute+"ext_authz.v3.ExtAuthzPerRoute", "disabled: true"),
			insertion("GATEWAY", "login", "tokens", "jwt_authn.v3.JwtAuthentication", "providers: {p: {issuer: bank, local_jwks: "+
				"{inline_string: '"+keys+"'}}}, rules: [{match: {prefix: /token}, requires: {provider_name: p}}]", ""),
			luaGuard("GATEWAY", "envoy.filters.http.rbac", "early", `if r:headers():get("x-early") then r:headers():add("x-mark", "early") end`, ""),
			luaGuard("GATEWAY", "no-such-filter", "late", `if r:headers():get("x-late") then r:headers():add("x-mark", "late") end `+
				`if r:headers():get("x-bad") then r:respond({[":status"] = "418"}, "") end`, ""),
			forRoute("public", "late", perRoute+"lua.v3.LuaPerRoute", "disabled: true"),
			luaGuard("GATEWAY", envoyRouter, "calls", call(cluster), "disabled: true,"),
			forRoute("calls", "calls", enable, "config: {}"),
			luaGuard("GATEWAY", envoyRouter, "lost", call("no-such-cluster"), "disabled: true,"),
			forRoute("lost", "lost", enable, "config: {}"),
			forRoute("token", "login", enable, "disabled: true"),
			forRoute("public", "tokens", enable, "disabled: true"),
			forRoute("public", "limit", enable, "disabled: true"),
			insertion("GATEWAY", envoyRouter, "limit", "local_ratelimit.v3.LocalRateLimit", "stat_prefix: limit", ""),
			forRoute("limited", "limit", perRoute+"local_ratelimit.v3.LocalRateLimit", "stat_prefix: limit, "+
				"token_bucket: {max_tokens: 1, fill_interval: 3600s}, filter_enabled: {default_value: {numerator: 100}}, "+
				"filter_enforced: {default_value: {numerator: 100}}"),
			merge("VIRTUAL_HOST", fmt.Sprintf("context: GATEWAY, routeConfiguration: {vhost: {name: '*:%d'}}", port),
				"response_headers_to_add: [{header: {key: x-frame-options, value: DENY}}]"),
			merge("ROUTE_CONFIGURATION", "context: GATEWAY, routeConfiguration: {portNumber: 1}", "response_headers_to_remove: [saw-request]"),
			merge("NETWORK_FILTER", "context: GATEWAY", "typed_config: {'@type': "+envoyTypes+
				"filters.network.http_connection_manager.v3.HttpConnectionManager, server_name: shop, "+
				"common_http_protocol_options: {idle_timeout: 600s}, http2_protocol_options: {max_concurrent_streams: 50}}"),
			merge("LISTENER", "context: GATEWAY", "per_connection_buffer_limit_bytes: 65536, "+
				"socket_options: [{level: 1, name: 9, int_value: 1}, {level: 6, name: 4, int_value: 120}]"),
		))
	l.door(s, map[string]string{
		translate.ClusterName(8080, "", reviews.LocalHost()): app.Listener.Addr().String(), cluster: login.Listener.Addr().String(),
	})
	return loopback(port)
}

func TestEnvoyFilterAtGateway(t *testing.T) {
	parallel(t)
	l, bank := newLab(t), fakes.NewIssuer(t, "a")
	address := guardedGateway(t, l, fakes.IssuerKeys(bank))
	const session = "Cookie: session=1"
	token := "Authorization: Bearer " + bank.Token(map[string]any{"iss": "bank", "exp": time.Now().Add(time.Hour).Unix()})
	for _, c := range []struct {
		why, path string
		headers   []string
		status    int
		header    string // of the response, as NAME: VALUE
	}{
		{"no login", "/rest", nil, 401, ""},
		{"no login and no route", "/nowhere", nil, 401, ""},
		{"no route", "/nowhere", []string{session}, 404, ""},
		{"a login", "/rest", []string{session}, 200, "Saw-X-User: joe"},
		{"the server header", "/rest", []string{session}, 200, "Server: shop"},
		{"a virtual host's header", "/rest", []string{session}, 200, "X-Frame-Options: DENY"},
		{"a patch for another port", "/rest", []string{session}, 200, "Saw-Request: GET a/rest 0"},
		{"a route without the guards", "/public", []string{"X-Bad: 1"}, 200, ""},
		{"no token", "/token", []string{session}, 401, ""},
		{"a token, where the login is disabled", "/token", []string{token}, 200, ""},
		{"a script before the policies", "/rest", []string{session, "X-Early: 1"}, 403, ""},
		{"a script after the policies", "/rest", []string{session, "X-Late: 1"}, 200, "Saw-X-Mark: late"},
		{"a script with an unknown anchor", "/rest", []string{session, "X-Bad: 1"}, 418, ""},
		{"a disabled script", "/rest", []string{session}, 200, "Saw-X-Called: "},
		{"a script that calls a Service", "/calls", []string{session}, 200, "Saw-X-Called: 401"},
		{"a script that calls an unknown cluster", "/lost", []string{session}, 503, ""},
		{"within the limit", "/limited", []string{session}, 200, ""},
		{"over the limit", "/limited", []string{session}, 429, ""},
	} {
		response := rawRequest(t, address, requestText("GET "+c.path, "a", c.headers...))
		name, want, _ := strings.Cut(c.header, ": ")
		if got := response.Header.Get(name); response.StatusCode != c.status || got != want {
			t.Errorf("%s: status %d and %s %q, want %d and %q", c.why, response.StatusCode, name, got, c.status, want)
		}
		_ = response.Body.Close()
	}
}

func TestEnvoyFilterSetsTLSCurves(t *testing.T) {
	parallel(t)
	l, port := newLab(t), freePort(t)
	s := l.cluster("east", l.podIP(1))
	l.credential(s, "site", "shop.example")
	l.gatewayFor(s, shopObject("Gateway", "g", fmt.Sprintf("{servers: [{port: {number: %d, name: https, protocol: HTTPS}, "+
		"hosts: [shop.example], tls: {mode: SIMPLE, credentialName: site}}]}", port))+
		shopObject("VirtualService", "site", "{hosts: ['*'], gateways: [g], http: [{"+toReviews+"}]}")+
		envoyFilter(mesh.SystemNamespace, "curves", merge("FILTER_CHAIN", "context: GATEWAY",
			"transport_socket: {name: envoy.transport_sockets.tls, typed_config: {'@type': "+envoyTypes+
				"transport_sockets.tls.v3.DownstreamTlsContext, common_tls_context: {tls_params: {ecdh_curves: [P-384]}}}}")), echoHeaders)
	for curve, want := range map[tls.CurveID]bool{tls.CurveP384: true, tls.X25519: false} {
		config := &tls.Config{ServerName: "shop.example", InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{curve}}
		conn, err := tls.Dial("tcp", loopback(port), config)
		if (err == nil) != want {
			t.Errorf("handshake with %s: %v", curve, err)
		}
		if err == nil {
			_ = conn.Close()
		}
	}
}

func TestEnvoyFilterAtSidecar(t *testing.T) {
	parallel(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	rpc := grpc.NewServer()
	authv3.RegisterAuthorizationServer(rpc, decider{})
	go func() { _ = rpc.Serve(listener) }()
	defer rpc.Stop()
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _ = json.NewEncoder(w).Encode(r.Header) }))
	defer app.Close()
	script := luaGuard("SIDECAR_INBOUND", envoyRouter, "script", `r:respond({[":status"] = "418"}, "")`, "")
	check := insertion("SIDECAR_INBOUND", envoyRouter, "opa", "ext_authz.v3.ExtAuthz",
		"grpc_service: {timeout: 60s, google_grpc: {target_uri: '"+listener.Addr().String()+"', stat_prefix: opa}}", "")
	both, let := security("PeerAuthentication", "shop", "both", "{mtls: {mode: PERMISSIVE}}"), map[string]string{"X-Let": "in"}
	for name, c := range map[string]struct {
		objects       string
		refused, lets int // without and with the header
	}{
		"an authorizer": {envoyFilter("shop", "opa", check) + envoyFilter("bank", "other", script) +
			strings.Replace(envoyFilter("shop", "unselected", script), "spec: {", "spec: {workloadSelector: {labels: {app: other}}, ", 1) +
			envoyFilter(mesh.SystemNamespace, "gateways", strings.Replace(script, "SIDECAR_INBOUND", "GATEWAY", 1)) +
			meshSettings("luaNamespaces: [shop, bank, isthmus-system]"), 403, 200},
		"Lua of a root namespace": {envoyFilter(mesh.SystemNamespace, "all", script) + meshSettings("luaNamespaces: [isthmus-system]"), 418, 418},
		"Lua that is not enabled": {envoyFilter("shop", "own", script) + meshSettings("luaNamespaces: [bank]"), 403, 403},
		"guards are not required": {envoyFilter("shop", "own", script) + meshSettings("requireGuards: false"), 200, 200},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			l.apps = map[uint32]string{httpPort: app.Listener.Addr().String()}
			west := l.cluster("west", l.podIP(1))
			west.Config.Rules = compiled(t, both+c.objects)
			l.server(west, 0)
			refused, _ := l.got("/", nil)
			lets, saw := l.got("/", let)
			if refused != c.refused || lets != c.lets {
				t.Errorf("statuses %d and %d, want %d and %d", refused, lets, c.refused, c.lets)
			}
			if got := saw.Get("X-Forwarded-Client-Cert"); got != "" {
				t.Errorf("a filter gave the client the identity %q", got)
			}
		})
	}
}

func TestGatewayReadsProxyProtocol(t *testing.T) {
	parallel(t)
	const v1 = "PROXY TCP4 %s 192.0.2.1 4000 80\r\n"
	v2 := "\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0c" + "\xcb\x00\x71\x08" + "\xc0\x00\x02\x01" + "\x0f\xa0\x00\x50"
	for name, objects := range map[string]string{
		"MeshSettings": gatewaySettings("", "gatewayTopology: {proxyProtocol: {}}"),
		"EnvoyFilter": envoyFilter(mesh.SystemNamespace, "proxy", merge("LISTENER", "context: GATEWAY",
			"listener_filters: [{name: envoy.filters.listener.proxy_protocol}, {name: envoy.filters.listener.tls_inspector}]")),
	} {
		t.Run(name, func(t *testing.T) {
			l, port := newLab(t), freePort(t)
			l.gatewayFor(l.cluster("east", l.podIP(1)), objects+plainSite(port, "{"+toReviews+"}")+
				security("AuthorizationPolicy", mesh.SystemNamespace, "blocked",
					"{action: DENY, rules: [{from: [{source: {remoteIpBlocks: [198.51.100.1]}}]}]}"), echoHeaders)
			for header, want := range map[string]string{
				fmt.Sprintf(v1, "203.0.113.7"): "200 203.0.113.7", v2: "200 203.0.113.8",
				"PROXY TCP6 2001:db8::7 2001:db8::1 4000 80\r\n": "200 2001:db8::7",
				fmt.Sprintf(v1, "198.51.100.1"):                  "403 ",
				"":                                               "closed", fmt.Sprintf(v1, "nonsense"): "closed",
			} {
				if got := afterProxyHeader(t, loopback(port), header); got != want {
					t.Errorf("after %q: %s, want %s", header, got, want)
				}
			}
		})
	}
}

// afterProxyHeader returns the status of a request and the client's address that the application saw.
func afterProxyHeader(t *testing.T, address, header string) string {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	_, _ = io.WriteString(conn, header+requestText("GET /", "a")) // an error shows in the response
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return "closed"
	}
	defer response.Body.Close()
	return fmt.Sprint(response.StatusCode, " ", response.Header.Get("Saw-X-Forwarded-For"))
}
