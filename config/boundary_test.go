package config_test

import (
	"fmt"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

func TestInvalidObjectKeepsItsBoundary(t *testing.T) {
	for _, c := range []struct {
		value, field string
		invalid      bool
		want         string
	}{
		{" region/eu,\r\n cluster/west, ", "", false, "[west] [eu]"},
		{"region/eu, west", "", true, "[] [eu]"},
		{"region/*", "", true, "[] []"},
		{"", "", true, "[] []"},
		{"region/eu", `, "noSuchField": 1`, true, "[] [eu]"},
	} {
		for _, k := range []struct{ api, kind, spec string }{
			{"networking.istio.io/v1", config.KindDestinationRule, `"host": "web"`},
			{"isthmus.dev/v1alpha1", config.KindMeshSettings, `"rootNamespace": "root"`},
		} {
			o := config.Object{Kind: k.kind, Namespace: "isthmus-system", Name: "default"}
			o.JSON = fmt.Appendf(nil, `{"apiVersion": %q, "kind": %q, "spec": {%s}, "metadata": {"name": "default",
				"namespace": "isthmus-system", "annotations": {%q: %q}}}`, k.api, k.kind, k.spec+c.field, mesh.BoundaryAnnotation, c.value)
			value, findings := config.Compile(o)
			compiled, _ := value.(*rule.Object)
			if compiled == nil || config.HasError(findings) != c.invalid {
				t.Fatalf("%s compiles to %v with %+v", o.JSON, value, findings)
			}
			var b *mesh.Boundary
			if compiled.Policy != nil {
				b = compiled.Policy.Boundary
			} else {
				b = compiled.Mesh.Localities.Boundaries.All
			}
			if got := fmt.Sprint(b.Clusters, b.Regions); got != c.want {
				t.Errorf("%s: the boundary is %s, want %s", o.JSON, got, c.want)
			}
		}
	}
}
