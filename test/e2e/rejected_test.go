//go:build long

package e2e

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// strictEnvoy runs an Envoy that rejects long regular expressions, which pass validation.
const strictEnvoy = `#!/bin/sh
exec '%s' "$@" --config-yaml '{layered_runtime: {layers: [{name: strict, static_layer: {re2.max_program_size.error_level: 1500}}]}}'
`

const sharedGateway = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: shared, namespace: shop}
spec:
  gatewayClassName: isthmus
  listeners: [{name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec: {parentRefs: [{name: shared}], hostnames: [shop.example.test], rules: [{backendRefs: [{name: ratings, port: 8080}]}]}
`

// regexRoutes are a tenant's route at the gateway, and a route for sidecars.
const regexRoutes = `
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: mine, namespace: tenant}
spec:
  parentRefs: [{name: shared, namespace: shop}]
  hostnames: [tenant.example.test]
  rules:
  - matches: [{path: {type: RegularExpression, value: '%[1]s'}}]
    filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: ratings, namespace: shop}
spec: {hosts: [ratings], http: [{match: [{uri: {regex: '%[1]s'}}], directResponse: {status: 418}}]}
`

func denyPath(namespace, label, path string) string {
	return fmt.Sprintf(`{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: deny, namespace: %s},
  spec: {selector: {matchLabels: {%s}}, action: DENY, rules: [{to: [{operation: {paths: [%q]}}]}]}}`, namespace, label, path)
}

func TestObjectThatEnvoyRejectsFailsAlone(t *testing.T) {
	script := filepath.Join(t.TempDir(), "envoy")
	envoy := cmp.Or(os.Getenv("ISTHMUS_ENVOY"), bin("../.tools/envoy"))
	if err := os.WriteFile(script, fmt.Appendf(nil, strictEnvoy, envoy), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("ISTHMUS_ENVOY", script)
	d := up(t, "--clusters", "2")
	o := &outsider{t: t, d: d, at: map[string]string{"80": d.cluster(t, "east").Ingress.HTTP}, roots: x509.NewCertPool()}
	gateway := func(url, code string) {
		t.Helper()
		eventually(t, time.Minute, func() string { return o.want("http://"+url, nil, code+" ") })
	}
	sidecar := func(code string) {
		t.Helper()
		eventually(t, time.Minute, func() string {
			if got := d.call(t, "east", "ratings.shop.svc.cluster.local/", "--count", "4"); got.ByCode[code] != 4 {
				return fmt.Sprintf("want %s: %s", code, got)
			}
			return ""
		})
	}
	reports := func(command, text string, want bool) {
		t.Helper()
		eventually(t, time.Minute, func() string {
			if r := d.try(t, "east", "", strings.Fields(command)...); strings.Contains(r.stdout, text) != want {
				return fmt.Sprintf("%q in isthmus %s, want %t:\n%s%s", text, command, want, r.stdout, r.stderr)
			}
			return ""
		})
	}
	d.apply(t, "east", sharedGateway)
	gateway("shop.example.test/admin", "200")

	d.apply(t, "east", fmt.Sprintf(regexRoutes, "/|[a-z]{1000}[0-9]{1000}"))
	d.apply(t, "east", denyPath("isthmus-system", "istio: ingressgateway", "/admin"))
	gateway("shop.example.test/admin", "403")
	gateway("tenant.example.test/", "404")
	sidecar("200")
	reports("check", "HTTPRoute tenant/mine, VirtualService shop/ratings", true)
	reports("analyze -n tenant", "ISM0291 HTTPRoute tenant/mine", true)

	d.fault(t, "kill", "east/ingress")
	d.apply(t, "east", denyPath("isthmus-system", "istio: ingressgateway", "/secret"))
	d.fault(t, "restore", "east/ingress")
	gateway("shop.example.test/secret", "403")
	gateway("shop.example.test/admin", "200")

	d.apply(t, "east", denyPath("shop", "app: ratings", strings.Repeat("/a", 400)))
	sidecar("403")
	reports("check", "AuthorizationPolicy shop/deny, HTTPRoute tenant/mine", true)
	d.isthmus(t, "east", "delete", "authorizationpolicy", "deny", "-n", "shop")
	sidecar("200")

	d.apply(t, "east", fmt.Sprintf(regexRoutes, "/|[a-z]+"))
	gateway("tenant.example.test/", "302")
	sidecar("418")
	reports("check", "rejected", false)
}
