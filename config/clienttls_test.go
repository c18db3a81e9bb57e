package config

import (
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/rule"
)

func TestClientTLS(t *testing.T) {
	for _, c := range []struct{ why, host, tls, want string }{
		{"a server outside", "api.example.com", "{mode: SIMPLE}", `1 "" [] false`},
		{"all that can be said", "api.example.com", "{mode: SIMPLE, sni: a.example.com, subjectAltNames: [b.example.com, 10.0.0.1], insecureSkipVerify: true}", `1 "a.example.com" [b.example.com 10.0.0.1] true`},
		{"clear text", "api.example.com", "{mode: DISABLE}", `0 "" [] false`},
		{"a service of the mesh", "reviews", "{mode: ISTIO_MUTUAL}", `3 "" [] false`},
		{"no mTLS in the mesh", "reviews", "{mode: DISABLE}", `0 "" [] false`},
		{"another one in the mesh", "reviews.shop.svc.clusterset.local", "{mode: SIMPLE}", `1 "" [] false`},
		{"what is for TLS alone", "api.example.com", "{mode: DISABLE, sni: a.example.com}", `0 "" [] false`},
		{"as for an egress gateway", "egress", "{mode: ISTIO_MUTUAL, sni: a.example.com}", `3 "" [] false`},
		{"a server name that is none", "api.example.com", "{mode: SIMPLE, sni: 'a b'}", `spec.trafficPolicy.tls.sni: "a b"`},
		{"a name that is none", "api.example.com", "{mode: SIMPLE, subjectAltNames: ['*.example.com']}", "spec.trafficPolicy.tls.subjectAltNames[0]"},
		{"a name of another kind", "api.example.com", "{mode: SIMPLE, subjectAltNames: ['spiffe://partner.example/api']}", `1 "" [spiffe://partner.example/api] false`},
		{"files of a pod", "api.example.com", "{mode: SIMPLE, caCertificates: /etc/ca.pem}", `path "/etc/ca.pem" is not below one of /etc/certs`},
		{"a certificate that nobody names", "api.example.com", "{mode: MUTUAL}", "mode MUTUAL requires a client certificate"},
		{"a key for gateways", "api.example.com", "{mode: MUTUAL, credentialName: partner}", `2 "" [] false`},
		{"a key for some", "api.example.com", "{mode: MUTUAL, credentialName: partner}}, workloadSelector: {matchLabels: {app: billing}", `2 "" [] false`},
		{"a secret of another namespace", "api.example.com", "{mode: MUTUAL, credentialName: bank/partner}}, workloadSelector: {matchLabels: {app: billing}", "not a valid secret name; the secret must be in this namespace"},
	} {
		yaml := "apiVersion: networking.istio.io/v1\nkind: DestinationRule\nmetadata: {name: a, namespace: shop}\nspec: {host: " + c.host + ", trafficPolicy: {tls: " + c.tls + "}}\n"
		objects, findings := Decode([]File{{Name: "a.yaml", Data: []byte(yaml)}}, "")
		got := ""
		for _, f := range findings {
			got += f.Path + ": " + f.Message + "\n"
		}
		if !HasError(findings) {
			s := objects[0].Value.(*rule.Object).Policy.TLS
			got = fmt.Sprintf("%d %q %v %t", s.Mode, s.SNI, s.Names, s.Unverified)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", c.why, got, c.want)
		}
	}
}
