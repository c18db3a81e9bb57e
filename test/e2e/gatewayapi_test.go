package e2e

import (
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"
)

const apiIngress = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: web, namespace: shop}
spec:
  gatewayClassName: isthmus
  listeners: [{name: https, port: 443, protocol: HTTPS, hostname: api.example.com, tls: {certificateRefs: [{name: api-tls, namespace: isthmus-system}]}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: ReferenceGrant
metadata: {name: shop, namespace: isthmus-system}
spec: {from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: shop}], to: [{group: "", kind: Secret}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: api, namespace: shop}
spec:
  parentRefs: [{name: web}]
  rules:
  - matches: [{path: {value: /old}}]
    filters: [{type: RequestRedirect, requestRedirect: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /new}}}]
  - backendRefs: [{group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews, port: 8080}]
`

// gatewayAPI uses the Gateway API on plain machines, where the demo's ingress gateway serves the Gateway.
func gatewayAPI(t *testing.T, d *demo) {
	o := &outsider{t: t, d: d, at: map[string]string{"443": d.cluster(t, "east").Ingress.HTTPS}, roots: x509.NewCertPool()}
	o.secret("api-tls", "api.example.com", nil)
	d.apply(t, "east", apiIngress)
	d.removeAtEnd(t, "east", "gtw", "web")
	d.removeAtEnd(t, "east", "httproute", "api")
	eventually(t, time.Minute, func() string { return o.want("https://api.example.com/", nil, `"service":"reviews"`) })
	if problem := o.want("https://api.example.com/old/a", nil, "302 to https://api.example.com/new/a"); problem != "" {
		t.Error(problem)
	}

	// East has no such Service, so the canary's first share fails there until it moves to the import.
	d.isthmus(t, "east", "apply", "-f", "testdata/gatewayapi/canary.yaml")
	d.removeAtEnd(t, "east", "httproute", "reviews")
	d.isthmus(t, "east", "route", "set-weight", "reviews", "-n", "shop", "reviews=0,serviceimport/reviews=100")
	for command, want := range map[string]string{
		"route list":                                              "HTTPRoute shop/api",
		"route get httproute/reviews -n shop":                     "reviews.shop.svc.clusterset.local",
		"get gtw -n shop":                                         "isthmus",
		"get gtw web -n shop -o name":                             "gateway.gateway.networking.k8s.io/web",
		"get gtw web -n shop -o yaml":                             "kind: Gateway\n",
		"explain route --from outside --to api.example.com/old/a": "https://api.example.com/new/a",
		"explain route --from outside --to api.example.com/":      "HTTPRoute shop/api",
	} {
		if out := d.isthmus(t, "east", strings.Fields(command)...); !strings.Contains(out, want) {
			t.Errorf("isthmus %s lacks %q:\n%s", command, want, out)
		}
	}

	d.isthmus(t, "east", "delete", "referencegrant", "shop", "-n", "isthmus-system")
	eventually(t, time.Minute, func() string {
		if got := o.get("https://api.example.com/", nil, nil); strings.HasPrefix(got, "200 ") {
			return fmt.Sprint("the listener still serves without its grant: ", got)
		}
		return ""
	})
	if r := d.try(t, "east", "", "analyze", "-n", "shop"); !strings.Contains(r.stdout+r.stderr, "no ReferenceGrant in namespace isthmus-system") {
		t.Errorf("analyze does not name the missing grant:\n%s%s", r.stdout, r.stderr)
	}
}
