package translate_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
)

// laxApp responds 200 to every request, as a Go handler does that ignores the method, and records what it served.
type laxApp struct {
	mu     sync.Mutex
	served []string
}

func (a *laxApp) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.served = append(a.served, r.Method+" "+r.RequestURI+" "+r.Header.Get("X-Forwarded-Client-Cert"))
}

func (a *laxApp) take() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	served := a.served
	a.served = nil
	return served
}

// guardedPaths runs a lax application behind a PERMISSIVE sidecar with the given policies. It returns the addresses of
// both paths to it: through a client's sidecar, and in plaintext.
func guardedPaths(t *testing.T, policies string) (*laxApp, map[string]string) {
	t.Helper()
	l, app := newLab(t), &laxApp{}
	server := httptest.NewServer(app)
	t.Cleanup(server.Close)
	l.apps = map[uint32]string{httpPort: strings.TrimPrefix(server.URL, "http://")}
	east := l.cluster("east", l.podIP(1))
	east.Config.Rules = compiled(t, security("PeerAuthentication", "shop", "both", "{mtls: {mode: PERMISSIVE}}")+policies)
	var err error
	if east.VIPs, err = allocate.Addresses(nil, []mesh.Host{reviews.LocalHost()}); err != nil {
		t.Fatal(err)
	}
	l.server(east, 0)
	return app, map[string]string{
		"sidecar":   l.client(east)[translate.RouteName(reviews.LocalHost(), 8080)],
		"plaintext": fmt.Sprintf("%s:%d", l.podIP(1), httpPort),
	}
}

const connectRequest = "CONNECT reviews:8080 HTTP/1.1\r\nHost: reviews:8080\r\n\r\n"

func TestNoUpgradeBypassesHTTPPolicies(t *testing.T) {
	parallel(t)
	app, paths := guardedPaths(t, security("AuthorizationPolicy", "shop", "admin", `{action: DENY, rules: [{to: [{operation: {paths: ["/admin*"]}}]}]}`))
	upgrade := func(protocol string) string {
		return "GET /ok HTTP/1.1\r\nHost: reviews\r\nConnection: Upgrade\r\nUpgrade: " + protocol + "\r\n\r\n"
	}
	const smuggled = "GET /admin HTTP/1.1\r\nHost: reviews\r\nConnection: close\r\nX-Forwarded-Client-Cert: URI=spiffe://forged\r\n\r\n"
	openers := map[string]string{
		"CONNECT":                    connectRequest,
		"CONNECT in HTTP/1.0":        "CONNECT reviews:8080 HTTP/1.0\r\n\r\n",
		"CONNECT as an upgrade":      upgrade("CONNECT"),
		"CONNECT-UDP":                upgrade("connect-udp"),
		"a WebSocket answered 200":   upgrade("websocket"),
		"h2c":                        upgrade("h2c"),
		"h2c listed after websocket": upgrade("websocket, h2c"),
		"SPDY":                       upgrade("SPDY/3.1"),
	}
	var responses []io.Reader
	for _, addr := range paths {
		for name, opener := range openers {
			request := strings.Replace(smuggled, "/admin", "/admin/"+url.PathEscape(name), 1)
			pipelined, waiting := dial(t, addr), dial(t, addr)
			_, _ = io.WriteString(pipelined, opener+request)
			_, _ = io.WriteString(waiting, opener)
			waiting.hears(t, "\r\n\r\n")
			_, _ = io.WriteString(waiting, request)
			responses = append(responses, pipelined.r, waiting.r)
		}
	}
	// Envoy or the application closes each connection after the second request. Envoy delays that, so the waits overlap.
	for _, r := range responses {
		_, _ = io.Copy(io.Discard, r)
	}
	if served := app.take(); slices.ContainsFunc(served, func(s string) bool {
		return strings.Contains(s, "/admin") || strings.Contains(s, "forged") || strings.HasPrefix(s, "CONNECT")
	}) {
		t.Errorf("the application served %q", served)
	}
}

func TestConnectNeedsAnAllowRuleAndIsAuthorizedAsTCP(t *testing.T) {
	parallel(t)
	allow := func(rules string) string {
		return security("AuthorizationPolicy", "shop", "allow", "{rules: ["+rules+"]}")
	}
	deny := func(rules string) string {
		return security("AuthorizationPolicy", "shop", "deny", "{action: DENY, rules: ["+rules+"]}")
	}
	const named = "{to: [{operation: {methods: [CONNECT]}}]}"
	for _, c := range []struct {
		why, policies      string
		sidecar, plaintext int
	}{
		{"a rule names CONNECT", allow(named), 200, 200},
		{"wildcards do not name it", allow(`{}, {to: [{operation: {methods: ["*"]}}]}, {to: [{operation: {notMethods: [POST]}}]}`), 403, 404},
		{"only the rule that names it admits", allow("{}, {from: [{source: {namespaces: [shop]}}], to: [{operation: {methods: [GET, CONNECT]}}]}"), 200, 403},
		{"only the operation that names it admits", allow("{to: [{operation: {methods: [CONNECT], hosts: [other]}}, {operation: {hosts: ['*']}}]}"), 403, 403},
		{"a DENY by path cannot see into the tunnel", allow(named) + deny(`{to: [{operation: {paths: ["/admin*"]}}]}`), 403, 403},
		{"a DENY of other callers", allow(named) + deny(`{from: [{source: {notPrincipals: ["*"]}}], to: [{operation: {paths: ["/admin*"]}}]}`), 200, 403},
	} {
		t.Run(c.why, func(t *testing.T) {
			_, paths := guardedPaths(t, c.policies)
			for path, want := range map[string]int{"sidecar": c.sidecar, "plaintext": c.plaintext} {
				if heard := exchanged(t, paths[path], connectRequest); !strings.HasPrefix(heard, fmt.Sprint("HTTP/1.1 ", want)) {
					t.Errorf("%s: response %q, want status %d", path, heard, want)
				}
			}
		})
	}
}

func TestConnectToHostWithoutSidecarNeedsARoute(t *testing.T) {
	parallel(t)
	const route = `
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: proxy}
spec: {hosts: [reviews], http: [{match: [{method: {exact: CONNECT}, authority: {prefix: "reviews:"}}], route: [{destination: {host: reviews}}]}]}
`
	for rules, want := range map[string]string{"": "HTTP/1.1 404", route: "HTTP/1.1 200"} {
		l, server := newLab(t), httptest.NewServer(&laxApp{})
		defer server.Close()
		east := l.cluster("east", "127.0.0.1")
		east.Workloads[mesh.WorkloadName{Namespace: "shop", Name: "east-0"}].Bare = true
		east.Config.Services[reviews].Ports[0].TargetPort = uint32(server.Listener.Addr().(*net.TCPAddr).Port)
		east.Config.Rules = compiled(t, rules)
		east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.LocalHost()})
		addr := l.client(east)[translate.RouteName(reviews.LocalHost(), 8080)]
		if heard := exchanged(t, addr, connectRequest); !strings.HasPrefix(heard, want) {
			t.Errorf("rules %q: response %q, want %s", rules, heard, want)
		}
		if heard := exchanged(t, addr, strings.ReplaceAll(connectRequest, "reviews", "other")); !strings.HasPrefix(heard, "HTTP/1.1 404") {
			t.Errorf("rules %q: response %q to CONNECT for another authority, want 404", rules, heard)
		}
	}
}
