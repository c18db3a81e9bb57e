package config

import (
	"fmt"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestGlobalAnnotationIsCheckedAndLosesNoObject(t *testing.T) {
	const (
		namespace = "{apiVersion: v1, kind: Namespace, metadata: {name: shop, annotations: {%s}}}"
		export    = "{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, metadata: {name: pay, annotations: {%s}}}"
	)
	for _, c := range []struct {
		reason, form, annotations string
		objects                   int
		code                      string
	}{
		{"an annotated Namespace is configuration", namespace, `isthmus.dev/global: "true"`, 1, ""},
		{"any other is skipped", namespace, "team: a", 0, mesh.CodeSkipped},
		{"a bad value", namespace, `isthmus.dev/global: "on"`, 1, mesh.CodeAnnotation},
		{"the wrong kind", export, `isthmus.dev/global: "true"`, 1, mesh.CodeAnnotation},
	} {
		objects, findings := Decode([]File{{Data: fmt.Appendf([]byte("---\n"), c.form, c.annotations)}}, "")
		code := ""
		for _, f := range findings {
			code += f.Code
		}
		if len(objects) != c.objects || code != c.code {
			t.Errorf("%s: %d objects and %+v, want %d and %q", c.reason, len(objects), findings, c.objects, c.code)
		}
	}
}
