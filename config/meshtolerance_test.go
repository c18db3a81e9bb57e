package config

import (
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// compileWithOneWarning compiles a MeshSettings spec in JSON, which must have exactly one finding: a warning with a code.
func compileWithOneWarning(t *testing.T, spec, code string) *rule.Mesh {
	t.Helper()
	const head = `{"apiVersion":"isthmus.dev/v1alpha1","kind":"MeshSettings","metadata":{"name":"default","namespace":"isthmus-system"}`
	value, findings := Compile(Object{
		Kind: KindMeshSettings, Namespace: mesh.SystemNamespace, Name: MeshSettingsName, JSON: []byte(head + `,"spec":` + spec + `}`),
	})
	object, ok := value.(*rule.Object)
	if !ok || len(findings) != 1 || findings[0].Level != mesh.LevelWarning || findings[0].Code != code {
		t.Fatalf("%s: got %T and %+v, want one warning %s", spec, value, findings, code)
	}
	return object.Mesh
}

func TestProviderWithShortServiceNameIsOmitted(t *testing.T) {
	for _, service := range []string{"authz", "shop/authz"} {
		got := compileWithOneWarning(t, `{"extensionProviders":[`+
			`{"name":"short","envoyExtAuthzHttp":{"service":"`+service+`","port":80,"failOpen":true}},`+
			`{"name":"full","envoyExtAuthzGrpc":{"service":"authz.shop.svc.cluster.local","port":9000}}]}`, mesh.CodeNoProvider)
		if got.Authorizer("short") != nil || got.Authorizer("full") == nil {
			t.Errorf("%s: authorizers %v, want only full", service, got.Authorizers)
		}
	}
}

func TestUnsupportedLogOperatorsAreReplaced(t *testing.T) {
	for format, want := range map[string]string{
		"%REQ(:PATH):9% %REQ(TRACEPARENT):9% %DURATION%":         "%REQ(:PATH):9% - %DURATION%",
		"%CEL(request.duration.getMilliseconds())% %REQ(:PATH)%": "- %REQ(:PATH)%",
		"[%START_TIME(%Y-%m-%d)%] 100%%":                         "[%START_TIME%] 100%%",
		"%%HOSTNAME%% %HOSTNAME%":                                "%%HOSTNAME%% -",
	} {
		for _, logFormat := range []string{`{"text":"` + format + `"}`, `{"labels":{"a":"` + format + `"}}`} {
			spec := `{"extensionProviders":[{"name":"log","envoyFileAccessLog":{"logFormat":` + logFormat + `}}]}`
			sink := compileWithOneWarning(t, spec, mesh.CodeNoEffect).Sink("log")
			if got := sink.Text + sink.Fields["a"]; got != want {
				t.Errorf("%s: got %q, want %q", logFormat, got, want)
			}
		}
	}
}
