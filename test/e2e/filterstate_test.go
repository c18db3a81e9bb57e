//go:build long

package e2e

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func loginLimit(requests int) string {
	return fmt.Sprintf(`{apiVersion: isthmus.dev/v1alpha1, kind: RateLimit, metadata: {name: logins, namespace: isthmus-system},
  spec: {selector: {matchLabels: {istio: ingressgateway}}, limits: [{requests: %d, unit: DAY, match: {paths: [/login]}}]}}`, requests)
}

func blogRoute(text string) string {
	return `{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: blog, namespace: shop},
  spec: {hosts: [blog.example], gateways: [any], http: [{directResponse: {status: 200, body: {string: ` + text + `}}}]}}`
}

func gatewayScript(code string) string {
	return `{apiVersion: networking.istio.io/v1alpha3, kind: EnvoyFilter, metadata: {name: script, namespace: isthmus-system},
  spec: {workloadSelector: {labels: {istio: ingressgateway}}, configPatches: [{applyTo: HTTP_FILTER, match: {context: GATEWAY},
    patch: {operation: INSERT_FIRST, value: {name: script, typed_config: {
      "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua, default_source_code: {inline_string: '` + code + `'}}}}}]}}`
}

// keptConnection sends every request to a gateway over one connection, and ends the test if that closes.
type keptConnection struct {
	t      *testing.T
	conn   net.Conn
	reader *bufio.Reader
}

func keepConnection(t *testing.T, address string) keptConnection {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return keptConnection{t, conn, bufio.NewReader(conn)}
}

func (c keptConnection) get(host, path string) string {
	_ = c.conn.SetDeadline(time.Now().Add(time.Minute))
	_, _ = fmt.Fprintf(c.conn, "GET %s HTTP/1.1\r\nHost: %s\r\n\r\n", path, host) // the read fails too
	response, err := http.ReadResponse(c.reader, nil)
	if err != nil || response.Close {
		c.t.Fatalf("the gateway closes the connection (error: %v)", err)
	}
	defer func() { _ = response.Body.Close() }()
	body, _ := io.ReadAll(response.Body) // the next request fails too
	if response.StatusCode == http.StatusTooManyRequests {
		return fmt.Sprint("429 ", response.Header.Values("X-Ratelimit-Limit"))
	}
	return fmt.Sprint(response.StatusCode, " ", string(body))
}

func (c keptConnection) await(host, path, prefix string) {
	c.t.Helper()
	eventually(c.t, time.Minute, func() string {
		if got := c.get(host, path); !strings.HasPrefix(got, prefix) {
			return fmt.Sprintf("%s%s: %s, want %s", host, path, got, prefix)
		}
		return ""
	})
}

func TestGatewayLimitOutlastsOtherChanges(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "1")
	d.apply(t, "east", `{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system},
  spec: {luaNamespaces: [isthmus-system]}}`)
	address := d.expose(t, "ratings")
	c, revision := keepConnection(t, address), 0
	changeRoute := func() {
		revision++
		d.apply(t, "east", blogRoute(fmt.Sprint("v", revision)))
		c.await("blog.example", "/", fmt.Sprint("200 v", revision))
	}
	staysEmpty := func(after string) {
		t.Helper()
		if got := c.get("a", "/login"); !strings.HasPrefix(got, "429 ") {
			t.Errorf("after %s, a login over the limit gets %s", after, got)
		}
	}
	for _, requests := range []int{2, 3} {
		d.apply(t, "east", loginLimit(requests))
		c.await("a", "/login", fmt.Sprintf("429 [%d]", requests))
		eventually(t, time.Minute, func() string { // new buckets refill once more, when they move out of the routes
			c.await("a", "/login", "429 ")
			changeRoute()
			if got := c.get("a", "/login"); !strings.HasPrefix(got, "429 ") {
				return "after another host's route, a login over the limit gets " + got
			}
			return ""
		})
		changeRoute()
		staysEmpty("another host's route")
	}

	d.apply(t, "east", gatewayScript("(("))
	c.await("a", "/", "403 ")
	d.apply(t, "east", gatewayScript(`function envoy_on_request(r)
      if r:headers():get(":path") == "/tea" then r:respond({[":status"] = "418"}, "") end end`))
	c.await("a", "/tea", "418 ")
	changeRoute()
	c.await("a", "/tea", "418 ")
	staysEmpty("a rejected filter and its correction")

	eventually(t, time.Minute, func() string { // an agent writes its cache at most once a second
		if text, err := cachedResources(filepath.Join(d.dir, "east", "ingress")); !strings.Contains(string(text), "/tea") {
			return fmt.Sprint("the gateway's cache lacks the filter; error: ", err)
		}
		return ""
	})
	d.fault(t, "kill", "east/controlplane")
	d.fault(t, "kill", "east/ingress")
	d.fault(t, "restore", "east/ingress")
	eventually(t, time.Minute, func() string {
		got := oneAnswer(address, "GET /tea HTTP/1.1\r\nHost: a\r\n\r\n")
		if strings.HasPrefix(got, "200 ") {
			t.Fatal("after a start from disk, a request passes without the filter")
		}
		if !strings.HasPrefix(got, "418 ") {
			return got
		}
		return ""
	})
	keepConnection(t, address).await("a", "/login", "429 ")
}
