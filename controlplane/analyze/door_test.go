package analyze_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/controlplane/analyze"
)

// TestDoor: what a policy or a route means for callers from outside, and its author may not have thought of.
func TestDoor(t *testing.T) {
	const passing = "{selector: {istio: ingressgateway}, servers: [{port: {number: 443, name: a, protocol: TLS}, hosts: [a.com], tls: {mode: PASSTHROUGH}}]}"
	keys := `{selector: {matchLabels: {istio: ingressgateway}}, jwtRules: [{issuer: a, jwks: '{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}'}]}`
	byClaim := gateway("g", "80", "HTTP", "[a.com]", "") +
		object("VirtualService", "shop", "a", `{hosts: [a.com], gateways: [g], http: [{match: [{headers: {"@request.auth.claims.a": {exact: b}}}], route: [{destination: {host: reviews}}]}]}`)
	for _, c := range []struct {
		reason, yaml string
		want         []string
		says         string
	}{
		{"names let nobody in from outside", security("AuthorizationPolicy", "isthmus-system", "a", "{rules: [{from: [{source: {namespaces: [shop]}}]}]}"),
			[]string{"warning ISM0285 AuthorizationPolicy isthmus-system/a spec.rules[0]"}, "also selects ingress gateway isthmus-system/ingress"},
		{"one rule names nobody", security("AuthorizationPolicy", "isthmus-system", "a", "{rules: [{from: [{source: {namespaces: [shop]}}]}, {from: [{source: {ipBlocks: [192.0.2.0/24]}}]}]}"), nil, ""},
		{"names keep out", security("AuthorizationPolicy", "isthmus-system", "a", "{rules: [{from: [{source: {notNamespaces: [shop]}}]}]}"), nil, ""},
		{"other workloads", security("AuthorizationPolicy", "isthmus-system", "a", "{selector: {matchLabels: {app: reviews}}, rules: [{from: [{source: {namespaces: [shop]}}]}]}"), nil, ""},
		{"a path where TLS passes", object("Gateway", "shop", "g", passing) + security("AuthorizationPolicy", "isthmus-system", "a", "{selector: {matchLabels: {istio: ingressgateway}}, action: DENY, rules: [{to: [{operation: {paths: [/admin]}}]}]}"),
			[]string{"warning ISM0222 AuthorizationPolicy isthmus-system/a spec.rules[0].to[0].operation.paths"}, "443 of gateway isthmus-system/ingress"},
		{"claims that nobody verifies", byClaim, []string{"warning ISM0240 VirtualService shop/a spec.http[0].match[0].headers.@request.auth.claims.a"}, "no RequestAuthentication selects ingress gateway isthmus-system/ingress"},
		{"claims", byClaim + security("RequestAuthentication", "isthmus-system", "a", keys), nil, ""},
	} {
		findings := analyze.All(cluster(t, c.yaml).Snapshot())
		if diff := cmp.Diff(c.want, describe(findings)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.reason, diff)
		}
		text := ""
		for _, f := range findings {
			text += f.Message + "\n"
		}
		if !strings.Contains(text, c.says) {
			t.Errorf("%s: nothing says %q:\n%s", c.reason, c.says, text)
		}
	}
}
