package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

func compileStoredSpec(kind, spec string) (any, []mesh.Finding) {
	const object = `{"apiVersion":%q,"kind":%q,"metadata":{"name":"a","namespace":"n"},"spec":%s}`
	return Compile(Object{Kind: kind, Namespace: "n", Name: "a", JSON: fmt.Appendf(nil, object, kinds()[kind].APIVersion(), kind, spec)})
}

func TestUnimplementedFieldsOfIstioGetAFinding(t *testing.T) {
	const (
		policy = `{"host":"a.example.com","trafficPolicy":{%s}}`
		server = `{"selector":{"a":"b"},"servers":[{"hosts":["*"],"port":{"number":443,"name":"a","protocol":"HTTPS"},` +
			`"tls":{"mode":"SIMPLE","credentialName":"a",%s}}]}`
		filter = `{"configPatches":[{"applyTo":"HTTP_FILTER","match":{"listener":{"filterChain":{%s}}}}]}`
	)
	for field, c := range map[string]struct{ kind, spec, with string }{
		"backendUtilization":         {KindDestinationRule, policy, `"loadBalancer":{"backendUtilization":{}}`},
		"failurePercentageThreshold": {KindDestinationRule, policy, `"outlierDetection":{"failurePercentageThreshold":50}`},
		"caCertCredentialName":       {KindDestinationRule, policy, `"tls":{"mode":"SIMPLE","caCertCredentialName":"ca"}`},
		"ecdhCurves":                 {KindGateway, server, `"ecdhCurves":["P-256"]`},
		"alpnProtocols":              {KindGateway, server, `"alpnProtocols":["h2"]`},
		"transportSocket":            {KindEnvoyFilter, filter, `"transportSocket":"envoy.transport_sockets.tls"`},
		"presence":                   {KindRequestAuthentication, `{"jwtRules":[{"issuer":"a",%s}]}`, `"presence":"REQUIRED"`},
	} {
		_, findings := compileStoredSpec(c.kind, fmt.Sprintf(c.spec, c.with))
		named := func(f mesh.Finding) bool {
			return (f.Code == mesh.CodeNotSupported || f.Code == mesh.CodeRefused) && strings.HasSuffix(f.Path, field)
		}
		if !slices.ContainsFunc(findings, named) {
			t.Errorf("%s: want %s, got:\n%s", field, mesh.CodeNotSupported, render(findings))
		}
	}
}

func TestRequiredTokenFailsClosed(t *testing.T) {
	for presence, denies := range map[string]bool{`"OPTIONAL"`: false, `"REQUIRED"`: true, `1`: true} {
		value, findings := compileStoredSpec(KindRequestAuthentication,
			`{"jwtRules":[{"issuer":"a","jwksUri":"https://a.example.com/keys","presence":`+presence+`}]}`)
		if access := value.(*rule.Object).Access; (access.Effect == rule.Refuse) != denies || HasError(findings) != denies {
			t.Errorf("presence %s: got effect %q, want a denial: %v\n%s", presence, access.Effect, denies, render(findings))
		}
	}
}
