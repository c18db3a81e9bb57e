//go:build gateways

package checks

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const guardedApp, guardedHost = "guarded-app", "shop.example.com"

// Addresses that the test adds to the lab's link, from a range for documentation. HAProxy has one for each protocol version.
const (
	haproxyV1, haproxyV2        = "198.51.100.1", "198.51.100.2"
	allowedClient, deniedClient = "198.51.100.70", "198.51.100.200"
)

// haproxyConfig passes TLS through. Unlike Debian's default, it has no log socket, admin socket, chroot or user.
const haproxyConfig = `
global
  maxconn 64
  nbthread 1
defaults
  mode tcp
  timeout connect 5s
  timeout client 30s
  timeout server 30s
listen v1
  bind %[1]s:443
  server gateway %[3]s:443 send-proxy
listen v2
  bind %[2]s:443
  server gateway %[3]s:443 send-proxy-v2
`

// nginxService is the Service APP, with an nginx that handles every request with the directives in HANDLER.
const nginxService = `
apiVersion: v1
kind: Namespace
metadata: {name: NS, labels: {istio-injection: enabled}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: APP, namespace: NS}
data:
  nginx.conf: |
    daemon off; master_process off; pid /tmp/nginx.pid; error_log stderr; user root;
    events {}
    http {
      access_log off;
      client_body_temp_path /tmp/a; proxy_temp_path /tmp/b; fastcgi_temp_path /tmp/c; uwsgi_temp_path /tmp/d; scgi_temp_path /tmp/e;
      server { listen 8080; location / { HANDLER } }
    }
---
apiVersion: v1
kind: Pod
metadata: {name: APP, namespace: NS, labels: {app: APP}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: nginx
    image: isthmus.local/apps:1
    command: [/usr/sbin/nginx, -e, stderr, -c, /config/nginx.conf]
    volumeMounts: [{name: config, mountPath: /config}]
  volumes: [{name: config, configMap: {name: APP}}]
---
apiVersion: v1
kind: Service
metadata: {name: APP, namespace: NS}
spec: {selector: {app: APP}, ports: [{name: http, port: 80, targetPort: 8080}]}
`

const (
	shopHandler  = `return 200 "shop client=[$http_x_forwarded_for] user=[$http_x_user]";`
	loginHandler = `if ($http_authorization != "Bearer alice") { return 401 "log in first"; } add_header x-user alice; return 200;`
)

const guardedRoutes = `
apiVersion: v1
kind: Namespace
metadata: {name: istio-system}
---
apiVersion: isthmus.dev/v1alpha1
kind: MeshSettings
metadata: {name: default, namespace: isthmus-system}
spec: {luaNamespaces: [istio-system]}
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: shop, namespace: NS}
spec:
  selector: {istio: ingressgateway}
  servers: [{port: {number: 443, name: https, protocol: HTTPS}, tls: {mode: SIMPLE, credentialName: shop-tls}, hosts: [shop.example.com]}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: shop, namespace: NS}
spec:
  hosts: [shop.example.com]
  gateways: [shop]
  http:
  - {name: public, match: [{uri: {prefix: /public}}], route: [{destination: {host: shop.NS.svc.clusterset.local}}]}
  - {name: members, route: [{destination: {host: shop.NS.svc.clusterset.local}}]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: deny-clients, namespace: istio-system}
spec:
  selector: {matchLabels: {istio: ingressgateway}}
  action: DENY
  rules: [{from: [{source: {remoteIpBlocks: [198.51.100.128/25]}}]}]
`

const proxyProtocolAndLogin = `
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: {name: proxy-protocol, namespace: istio-system}
spec:
  workloadSelector: {labels: {istio: ingressgateway}}
  configPatches:
  - applyTo: LISTENER_FILTER
    patch:
      operation: INSERT_FIRST
      value:
        name: proxy_protocol
        typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.listener.proxy_protocol.v3.ProxyProtocol}
---
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: {name: login, namespace: istio-system}
spec:
  workloadSelector: {labels: {istio: ingressgateway}}
  configPatches:
  - applyTo: HTTP_FILTER
    match:
      context: GATEWAY
      listener: {filterChain: {filter: {name: envoy.filters.network.http_connection_manager, subFilter: {name: envoy.filters.http.router}}}}
    patch:
      operation: INSERT_BEFORE
      value:
        name: envoy.filters.http.ext_authz
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
          http_service:
            server_uri:
              uri: http://login.NS.svc.cluster.local
              cluster: outbound|80||login.NS.svc.cluster.local
              timeout: 5s
            authorization_response: {allowed_upstream_headers: {patterns: [{exact: x-user}]}}
  - applyTo: HTTP_ROUTE
    match: {context: GATEWAY, routeConfiguration: {vhost: {route: {name: public}}}}
    patch:
      operation: MERGE
      value:
        typed_per_filter_config:
          envoy.filters.http.ext_authz:
            "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute
            disabled: true
`

// luaGuard rejects requests that have the header x-debug. It compiles if KEYWORD is "then".
const luaGuard = `
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: {name: no-debug, namespace: istio-system}
spec:
  workloadSelector: {labels: {istio: ingressgateway}}
  configPatches:
  - applyTo: HTTP_FILTER
    match:
      context: GATEWAY
      listener: {filterChain: {filter: {name: envoy.filters.network.http_connection_manager, subFilter: {name: envoy.filters.http.router}}}}
    patch:
      operation: INSERT_BEFORE
      value:
        name: envoy.filters.http.lua
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
          default_source_code:
            inline_string: |
              function envoy_on_request(handle)
                if handle:headers():get("x-debug") ~= nil KEYWORD
                  handle:respond({[":status"] = "400"}, "x-debug is forbidden")
                end
              end
`

// TestGatewayBehindHAProxy sends requests through HAProxy, a gateway's login check and its Lua guard to a service in another cluster.
func TestGatewayBehindHAProxy(t *testing.T) {
	east, west := clusters[0], clusters[1]
	const small = "controlPlane.replicas=1,gateway.replicas=1,edge.enabled=false"
	east.installed(t, "--set", small,
		"--set", "ingress.enabled=true,ingress.replicas=1,ingress.minReadySeconds=0,ingress.deregistrationDelay=0s")
	t.Cleanup(func() {
		if _, err := west.tryIsthmus(t, "", "uninstall", "--purge", "--yes", "--timeout", "2m"); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		east.kubectl(t, "-n", system, "delete", "--ignore-not-found", "secret/shop-tls", "meshsettings/default")
		east.kubectl(t, "delete", "namespace", "--ignore-not-found", guardedApp, "istio-system")
		west.kubectl(t, "delete", "namespace", "--ignore-not-found", guardedApp)
	})
	east.diagnoseOnFailure(t)
	east.apply(t, guardedApp, nginxService, "APP", "login", "HANDLER", loginHandler)
	west.isthmus(t, "", slices.Concat([]string{"install", "--set", small}, images)...)
	west.isthmus(t, east.isthmus(t, "", "cluster", "token", "create", "west", "--namespaces", guardedApp), "cluster", "join", "--token", "-")
	west.apply(t, guardedApp, nginxService, "APP", "shop", "HANDLER", shopHandler)
	west.isthmus(t, "", "service", "export", "shop", "-n", guardedApp)

	e := &edgeTest{east: east, dir: t.TempDir()}
	e.newCA(t)
	east.putSecret(t, system, "shop-tls", e.issue(t, "shop", 1, false, guardedHost))
	east.applyGateways(t, guardedApp, guardedRoutes)
	e.applyFilters(t, proxyProtocolAndLogin)
	e.applyFilters(t, luaGuard, "KEYWORD", "then")
	e.shared = east.balancerAddress(t, system, "isthmus-ingressgateway")
	e.startHAProxy(t)

	if !t.Run("send-proxy", func(t *testing.T) { e.guardsApply(t, haproxyV1) }) {
		return
	}
	t.Run("send-proxy-v2", func(t *testing.T) { e.guardsApply(t, haproxyV2) })
	t.Run("no PROXY header", func(t *testing.T) {
		if out, err := e.curl(e.shared, guardedHost+"/public"); err == nil || !strings.Contains(out, "status=000") {
			t.Errorf("a client that bypasses HAProxy got %q, %v; want no response", out, err)
		}
	})
	t.Run("Lua that does not compile", e.brokenLuaDenies)
}

// asAlice returns curl's flags for a logged-in user at a client address.
func asAlice(client string, flags ...string) []string {
	return append([]string{"--interface", client, "-H", "Authorization: Bearer alice"}, flags...)
}

const servedToAlice = "shop client=[" + allowedClient + "] user=[alice] status=200"

// guardsApply checks each guard, through one of HAProxy's addresses, with a request that only this guard denies.
func (e *edgeTest) guardsApply(t *testing.T, haproxy string) {
	anonymous := []string{"--interface", allowedClient}
	for _, c := range []struct {
		path  string
		flags []string
		want  string
	}{
		{"/", asAlice(allowedClient), servedToAlice},
		{"/", asAlice(deniedClient), "status=403"},
		{"/", asAlice(deniedClient, "-H", "X-Forwarded-For: "+allowedClient), "status=403"},
		{"/", anonymous, "log in first status=401"},
		{"/", asAlice(allowedClient, "-H", "X-Debug: 1"), "x-debug is forbidden status=400"},
		// The public route skips only the login check.
		{"/public", anonymous, "shop client=[" + allowedClient + "] user=[] status=200"},
		{"/public", []string{"--interface", deniedClient}, "status=403"},
		{"/public", asAlice(allowedClient, "-H", "X-Debug: 1"), "x-debug is forbidden status=400"},
		{"/", asAlice(allowedClient), servedToAlice},
	} {
		e.responds(t, haproxy, guardedHost+c.path, c.want, c.flags...)
	}
}

func (e *edgeTest) brokenLuaDenies(t *testing.T) {
	e.applyFilters(t, luaGuard, "KEYWORD", "than")
	e.responds(t, haproxyV2, guardedHost+"/", "status=403", asAlice(allowedClient)...)
	const requests = 20
	for _, path := range []string{"/", "/public"} {
		out, err := e.curl(haproxyV2, fmt.Sprintf("%s%s?[1-%d]", guardedHost, path, requests), asAlice(allowedClient, "--rate", "20/s")...)
		if denied := strings.Count(out, "status=403"); err != nil || denied != requests {
			t.Errorf("%s: %d of %d requests were denied: %v\n%s", path, denied, requests, err, out)
		}
	}
	e.applyFilters(t, luaGuard, "KEYWORD", "then")
	e.guardsApply(t, haproxyV2)
}

// applyFilters applies EnvoyFilters. INSERT replaces itself, so that the NS in it is not taken for the namespace's placeholder.
func (e *edgeTest) applyFilters(t *testing.T, text string, values ...string) {
	t.Helper()
	e.east.applyGateways(t, guardedApp, text, append([]string{"INSERT", "INSERT"}, values...)...)
}

// startHAProxy runs HAProxy on the lab's link, in front of the shared gateway, until the test ends.
func (e *edgeTest) startHAProxy(t *testing.T) {
	t.Helper()
	fetch := exec.CommandContext(t.Context(), filepath.Join("..", "..", "haproxy.sh"))
	fetch.Stderr = os.Stderr
	program, err := fetch.Output()
	if err != nil {
		t.Fatalf("fetch HAProxy: %v", err)
	}
	onLink := func(args ...string) {
		t.Helper()
		if _, err := kubelab(append([]string{"exec", "--name", e.east.lab, "link", "--"}, args...)...); err != nil {
			t.Fatal(err)
		}
	}
	for _, address := range []string{haproxyV1, haproxyV2, allowedClient, deniedClient} {
		onLink("ip", "address", "add", address+"/32", "dev", "lo")
		t.Cleanup(func() { onLink("ip", "address", "del", address+"/32", "dev", "lo") })
	}
	config, pidFile := e.file("haproxy.cfg"), e.file("haproxy.pid")
	if err := os.WriteFile(config, fmt.Appendf(nil, haproxyConfig, haproxyV1, haproxyV2, e.shared), 0o600); err != nil {
		t.Fatal(err)
	}
	onLink(strings.TrimSpace(string(program)), "-D", "-f", config, "-p", pidFile)
	// The process ID is valid only in the lab's PID namespace.
	t.Cleanup(func() { onLink("sh", "-c", `kill "$(cat "$0")"`, pidFile) })
}
