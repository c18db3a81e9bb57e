package config

import (
	"testing"

	"isthmus.dev/isthmus/mesh"
)

// Kubernetes rejects these objects. Earlier releases stored them on plain machines, so they stay valid.
func TestGatewayAPIMistakesAreAcceptedWithAWarning(t *testing.T) {
	const twice = "[{name: a, value: x}, {name: a, value: z}]"
	for _, c := range []struct{ kind, spec, code, path string }{
		{"HTTPRoute", "{rules: [{matches: [{headers: " + twice + "}]}]}", mesh.CodeNoEffect, "spec.rules[0].matches[0].headers[1]"},
		{"HTTPRoute", "{rules: [{matches: [{queryParams: " + twice + "}]}]}", mesh.CodeNoEffect, "spec.rules[0].matches[0].queryParams[1]"},
		{"GRPCRoute", "{rules: [{matches: [{headers: " + twice + "}]}]}", mesh.CodeNoEffect, "spec.rules[0].matches[0].headers[1]"},
		{"HTTPRoute", "{rules: [{matches: [{path: {value: '/v[12]'}}]}]}", mesh.CodeSuspicious, "spec.rules[0].matches[0].path.value"},
		{"ReferenceGrant", "{from: [{group: a, kind: b}], to: [{group: '', kind: Service}]}", mesh.CodeNoEffect, "spec.from[0]"},
	} {
		objects, findings := Decode([]File{{Data: []byte(apiDocument(c.kind, "a", c.spec))}}, "")
		if len(objects) != 1 || len(findings) != 1 || findings[0].Code != c.code || findings[0].Path != c.path {
			t.Errorf("%s %s: %d objects and %+v, want warning %s at %s", c.kind, c.spec, len(objects), findings, c.code, c.path)
		}
	}
}
