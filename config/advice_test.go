package config_test

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/config"
)

// TestAdvice: what Istio's validation only warns about is accepted with a finding, and its correct form without one.
func TestAdvice(t *testing.T) {
	object := func(group, kind, spec string) string {
		return fmt.Sprintf("{apiVersion: %s.istio.io/v1, kind: %s, metadata: {name: a}, spec: %s}", group, kind, spec)
	}
	route := func(more string) string {
		return object("networking", "VirtualService", "{hosts: [a], http: [{route: [{destination: {host: a}}], "+more+"}]}")
	}
	server := func(tls string) string {
		return object("networking", "Gateway", "{servers: [{hosts: ['*'], port: {number: 443, name: a, protocol: HTTPS}, tls: {mode: SIMPLE, credentialName: a, "+tls+"}}]}")
	}
	egress := func(hosts string) string { return object("networking", "Sidecar", "{egress: [{hosts: ["+hosts+"]}]}") }
	entry := func(protocol string) string {
		return object("networking", "ServiceEntry", "{hosts: [a.example, b.example], addresses: [192.0.2.1], resolution: DNS, ports: [{number: 1, name: a, protocol: "+protocol+"}]}")
	}
	keys := func(more string) string {
		return object("security", "RequestAuthentication", `{jwtRules: [{issuer: a, jwks: '{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"`+more+`}]}'}]}`)
	}
	service := func(annotation string) string {
		return "{apiVersion: v1, kind: Service, metadata: {name: a, annotations: {" + annotation + ": a}}, spec: {selector: {}, ports: [{port: 80}]}}"
	}
	for _, c := range []struct{ yaml, want string }{
		{route("mirror: {host: b}, mirror_percent: 5"), "warning ISM0130 spec.http[0].mirrorPercent"},
		{route("mirror: {host: b}, mirrorPercentage: {value: 5}"), ""},
		{object("networking", "VirtualService", "{hosts: [a], gateways: [b/c.d, g.infra.svc.cluster.local], http: [{directResponse: {status: 200}}]}"), "warning ISM0130 spec.gateways[1]"},
		{route("fault: {delay: {percent: 5, fixedDelay: 1s}}"), "warning ISM0130 spec.http[0].fault.delay.percent"},
		{object("networking", "DestinationRule", "{host: a, subsets: [{name: a, labels: {a: b}, trafficPolicy: {loadBalancer: {consistentHash: {useSourceIp: true, minimumRingSize: 9}}}}]}"),
			"warning ISM0130 spec.subsets[0].trafficPolicy.loadBalancer.consistentHash.minimumRingSize"},
		{object("networking", "VirtualService", "{hosts: [a], tls: [{match: [{sniHosts: [a.example, 192.0.2.1]}], route: [{destination: {host: a}}]}]}"), "warning ISM0131 spec.tls[0].match[0].sniHosts[1]"},
		{object("security", "AuthorizationPolicy", "{selector: {matchLabels: {}}}"), "warning ISM0131 spec.selector"},
		{object("security", "AuthorizationPolicy", "{selector: {matchLabels: {app: a}}}"), ""},
		{object("networking", "Sidecar", "{workloadSelector: {}}"), "warning ISM0131 spec.workloadSelector"},
		{server("minProtocolVersion: TLSV1_0"), "warning ISM0131 spec.servers[0].tls.minProtocolVersion"},
		{server("minProtocolVersion: TLSV1_0, cipherSuites: [AES128-SHA]"), ""},
		{server("cipherSuites: [AES128-SHA, AES128-SHA]"), "warning ISM0131 spec.servers[0].tls.cipherSuites[1]"},
		{egress("a/x.example, a/x.example"), "warning ISM0131 spec.egress[0].hosts[0]"},
		{egress("a/*, a/x.example"), "warning ISM0131 spec.egress[0].hosts[1]"},
		{egress("./a.example, ./*"), "warning ISM0131 spec.egress[0].hosts[0]"},
		{egress("./*, a/*, b/x.example"), ""},
		{egress("'*/*', ~a/*"), ""},
		{entry("TCP"), "warning ISM0131 spec.addresses"},
		{entry("HTTP"), ""},
		{keys(`,"d":"AAAA"`), "warning ISM0131 spec.jwtRules[0].jwks"},
		{keys(""), ""},
		{service("networking.istio.io/exportto"), "warning ISM0132 metadata.annotations.networking.istio.io/exportto"},
		{service("sidecar.istio.io/proxyCPU"), "warning ISM0132 metadata.annotations.sidecar.istio.io/proxyCPU"},
		{service("alpha.istio.io/kubernetes-serviceaccounts"), "info ISM0132 metadata.annotations.alpha.istio.io/kubernetes-serviceaccounts"},
		{service("networking.istio.io/exportTo"), ""},
		{service("example.com/a"), ""},
	} {
		objects, findings := config.Decode([]config.File{{Name: "in.yaml", Data: []byte("---\n" + c.yaml)}}, "")
		got := ""
		for _, f := range findings {
			got += fmt.Sprintf("%s %s %s", f.Level, f.Code, f.Path)
		}
		if diff := cmp.Diff(c.want, got); diff != "" || len(objects) != 1 {
			t.Errorf("%s: %d objects, findings %+v (-want +got):\n%s", c.yaml, len(objects), findings, diff)
		}
	}
}
