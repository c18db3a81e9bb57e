package config

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestExportedMetadataIsValidated(t *testing.T) {
	decode := func(rest string) ([]Object, []mesh.Finding) {
		return Decode([]File{{Name: "e.yaml", Data: []byte("apiVersion: multicluster.x-k8s.io/v1beta1\nkind: ServiceExport\n" + rest)}}, "shop")
	}
	objects, findings := decode("metadata: {name: web, annotations: {isthmus.dev/require-sidecar: 'yes'}}\nspec: {exportedLabels: {team: a}, exportedAnnotations: {Example.com/note: two words}}\n")
	if len(findings) != 1 || !strings.Contains(findings[0].Message, "treated as true") {
		t.Fatalf("findings %v, want one warning about the boolean", findings)
	}
	if got := objects[0].Value.(*mesh.Export); !got.RequireSidecar || got.Labels["team"] != "a" || got.Annotations["Example.com/note"] != "two words" {
		t.Errorf("got %+v", got)
	}
	for spec, want := range map[string]string{
		"exportedLabels: {team: two words}":                                            `label "team"`,
		"exportedAnnotations: {a b: c}":                                                `annotation "a b"`,
		"exportedAnnotations: {a: " + strings.Repeat("x", mesh.MaxExportedBytes) + "}": "limit 32768",
	} {
		if _, findings := decode("metadata: {name: web}\nspec: {" + spec + "}\n"); !HasError(findings) || !strings.Contains(findings[0].Message, want) {
			t.Errorf("%.40s: findings %v, want an error with %q", spec, findings, want)
		}
	}
}
