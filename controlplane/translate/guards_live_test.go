package translate_test

import (
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fakes"
)

// forbidden is a request that every guard below denies.
var forbidden = rawGet("/admin", "Authorization: Bearer not.a.token", "X-Forwarded-Client-Cert: URI=spiffe://made.up")

// disguises send the request so that a proxy may not recognize it, although some servers do. A pause longer than every
// detection timeout separates the parts.
var disguises = map[string][]string{
	"none":                    {forbidden},
	"pause":                   {"", forbidden},
	"pause in the first line": {forbidden[:2], forbidden[2:]},
	"blank line":              {"\r\n" + forbidden},
	"line feed and pause":     {"\n", forbidden},
	"space":                   {" " + forbidden},
	"NUL":                     {"\x00\r\n" + forbidden},
	"lower case":              {"get" + forbidden[3:]},
	"tabs":                    {strings.Replace(forbidden, " ", "\t", 2)},
	"unknown version":         {strings.Replace(forbidden, "1.1", "1.10", 1)},
}

// lenientServer runs a sidecar whose application responds 200 to any bytes that end a header. The pod has a port that
// declares HTTP, one that declares nothing, and bossPort, which no Service names.
func lenientServer(l *lab, rules string) {
	app := l.relay(func(c net.Conn) {
		defer func() { _ = c.Close() }()
		var got strings.Builder
		for !strings.HasSuffix(got.String(), "\r\n\r\n") {
			if _, err := io.CopyN(&got, c, 1); err != nil {
				return
			}
		}
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
	})
	s := l.undeclared("east", permissive+rules, l.podIP(1))
	service := s.Config.Services[reviews]
	service.Ports = append(service.Ports, mesh.Port{Name: "http", Number: 8080, TargetPort: httpPort, Protocol: mesh.HTTP})
	proxy := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "east-0"}
	b := bootstrap(l.t, ResourcesOf(s, proxy, testOptions), l.ca, l.ca.leaf(l.t, id("east", "shop", "reviews")))
	for i, c := range b.clusters {
		if name := c["name"].(string); strings.HasPrefix(strings.ToLower(name), "inbound") {
			b.clusters[i] = fixed(name, app.String())
		}
	}
	service.Ports = append(service.Ports, mesh.Port{Number: 1, TargetPort: bossPort}) // only so that Envoy listens there
	bindInbound(b, s.Workloads[mesh.WorkloadName{Namespace: "shop", Name: "east-0"}], s.Config.Services)
	b.listeners = slices.DeleteFunc(b.listeners, func(o object) bool { return o["name"] == translate.OutboundListener })
	l.envoy("east-0", b)
}

func TestNoOpeningPassesAnHTTPGuard(t *testing.T) {
	parallel(t)
	const admin = "{to: [{operation: {paths: [/admin]}}]}"
	policy := func(spec string) string { return security("AuthorizationPolicy", "shop", "guard", spec) }
	guards := map[string]string{
		"JWT": security("RequestAuthentication", "shop", "guard",
			fmt.Sprintf("{jwtRules: [{issuer: login, jwks: '%s', outputPayloadToHeader: x-payload}]}", fakes.IssuerKeys(fakes.NewIssuer(t, "a")))),
		"rate limit": "\n---\n{apiVersion: isthmus.dev/v1alpha1, kind: RateLimit, metadata: {name: guard}, " +
			"spec: {limits: [{requests: 1, unit: HOUR, match: {paths: [/admin]}}]}}",
		"DENY":            policy("{action: DENY, rules: [" + admin + "]}"),
		"DENY by address": policy("{action: DENY, rules: [{from: [{source: {ipBlocks: [127.0.0.1]}}], " + admin[1:] + "]}"),
		"ALLOW":           policy("{rules: [{to: [{operation: {paths: [/open]}}]}, {from: [{source: {namespaces: [other]}}]}]}"),
		"CUSTOM":          policy("{action: CUSTOM, provider: {name: missing}, rules: [" + admin + "]}"),
	}
	for _, guard := range slices.Sorted(maps.Keys(guards)) {
		t.Run(guard, func(t *testing.T) {
			l := newLab(t)
			lenientServer(l, guards[guard])
			to := func(port int) net.Conn { return dialTCP(t, fmt.Sprintf("%s:%d", l.podIP(1), port)) }
			ports := map[string]func() net.Conn{
				"declared":             func() net.Conn { return to(httpPort) },
				"declared with mTLS":   func() net.Conn { return l.opaqueMTLS(to(httpPort), "caller") },
				"undeclared":           func() net.Conn { return to(detectPort) },
				"undeclared with mTLS": func() net.Conn { return l.opaqueMTLS(to(detectPort), "caller") },
				"without a Service":    func() net.Conn { return to(bossPort) },
			}
			for port, dial := range ports {
				if got := firstLine(dial(), rawGet("/open")); got != "HTTP/1.1 200 OK" {
					t.Fatalf("port %s: an allowed request got %q", port, got)
				}
			}
			for _, dial := range ports {
				firstLine(dial(), forbidden) // uses up the rate limit
			}
			firstLine(late(to(bossPort), "", time.Second), forbidden) // a static Envoy has one bucket per listener
			var all sync.WaitGroup
			for port, dial := range ports {
				for disguise, parts := range disguises {
					all.Go(func() {
						c := dial()
						if len(parts) > 1 {
							c = late(c, parts[0], 2500*time.Millisecond)
						}
						if got := firstLine(c, parts[len(parts)-1]); strings.Contains(got, "200") {
							t.Errorf("port %s, disguise %q: the application responded", port, disguise)
						}
					})
				}
			}
			all.Wait()
		})
	}
}

func TestEnvoyFilterClosesOnlyThePortsThatItGuards(t *testing.T) {
	parallel(t)
	const served, closed = "HTTP/1.1 200 OK", "closed"
	for name, c := range map[string]struct {
		port                 int
		lua                  string
		undeclared, unlisted string
	}{
		"every port":              {0, "shop", closed, closed},
		"the HTTP port":           {8080, "shop", served, served},
		"the Service's port":      {undeclaredPort, "shop", closed, served},
		"the application's port":  {detectPort, "shop", closed, served},
		"Lua that is not enabled": {8080, "bank", closed, closed},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			script := luaGuard("SIDECAR_INBOUND", envoyRouter, "script", `r:respond({[":status"] = "418"}, "")`, "")
			script = strings.Replace(script, "listener: {", fmt.Sprintf("listener: {portNumber: %d, ", c.port), 1)
			lenientServer(l, envoyFilter("shop", "guard", script)+meshSettings("luaNamespaces: ["+c.lua+"]"))
			to := func(port int) net.Conn { return dialTCP(t, fmt.Sprintf("%s:%d", l.podIP(1), port)) }
			const message = notHTTP + "\r\n"
			got := []string{
				firstLine(to(detectPort), message), firstLine(l.opaqueMTLS(to(detectPort), "caller"), message), firstLine(to(bossPort), message),
			}
			if want := []string{c.undeclared, c.undeclared, c.unlisted}; !slices.Equal(got, want) {
				t.Errorf("the undeclared port, the same with mTLS, and one without a Service gave %q, want %q", got, want)
			}
			guarded := map[int]int{undeclaredPort: detectPort, detectPort: detectPort, 8080: httpPort, 0: bossPort}[c.port]
			if got := firstLine(to(guarded), rawGet("/")); got == served {
				t.Errorf("a request to port %d skipped the filter", guarded)
			}
		})
	}
}

// late sends first, which also completes a TLS handshake, and pauses.
func late(c net.Conn, first string, pause time.Duration) net.Conn {
	_, _ = io.WriteString(c, first)
	time.Sleep(pause)
	return c
}
