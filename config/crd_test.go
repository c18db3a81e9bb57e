package config

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/test/kit/golden"
	"isthmus.dev/isthmus/test/kit/kindexample"
)

const crdIntro = `# The CRDs of Isthmus's own kinds. Generated: go test ./config -run TestReference -update
# The schemas give only types and descriptions. They preserve unknown fields and nulls, so that the API server prunes nothing:
# the control plane also accepts snake_case names, and must see a misspelt field to report it. It validates the values too.
`

const crdHead = `---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: %[2]s.isthmus.dev
spec:
  group: isthmus.dev
  scope: Namespaced
  names: {kind: %[1]s, listKind: %[1]sList, plural: %[2]s, singular: %[3]s, shortNames: [%[4]s], categories: [isthmus]}
  versions:
  - name: %[5]s
    served: true
    storage: true
    subresources: {status: {}}
    additionalPrinterColumns:
    - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
    schema:
      openAPIV3Schema:
        description: %[6]q
        type: object
        required: [spec]
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          status: {type: object, x-kubernetes-preserve-unknown-fields: true}
          spec:
`

// TestReferenceCRDs generates the CRDs of our own kinds from their field tables.
func TestReferenceCRDs(t *testing.T) {
	b := bytes.NewBufferString(crdIntro)
	for _, listed := range slices.Backward(Kinds()) {
		if k := kinds()[listed.Name]; k.Group == "isthmus.dev" {
			spec, _, _ := k.schema.field("spec")
			about := crdDescription(t, &k, "spec", spec)
			fmt.Fprintf(b, crdHead, k.Name, k.Resource(), strings.ToLower(k.Name), k.Short, k.Versions[0], about)
			writeSchema(t, b, &k, strings.Repeat(" ", 12), "spec", spec, about)
		}
	}
	golden.Compare(t, "../deploy/chart/charts/crds/files/isthmus.yaml", b.Bytes())
}

var openAPITypes = map[shape]string{
	shapeObject: "object", shapeMap: "object", shapeList: "array", shapeString: "string", shapeDuration: "string",
	shapeBool: "boolean", shapeInt: "integer", shapeNumber: "number",
}

func writeSchema(t *testing.T, b *bytes.Buffer, k *kind, indent, path string, s schema, about string) {
	line := func(format string, args ...any) { fmt.Fprintf(b, indent+format+"\n", args...) }
	if about != "" {
		line("description: %q", about)
	}
	if path != "spec" {
		line("nullable: true")
	}
	line("x-kubernetes-preserve-unknown-fields: true")
	if openAPITypes[s.shape()] == "" || k.support.of(path) == opaque {
		return
	}
	if _, istios := s.(protoSchema); istios && k.Name == KindMeshSettings && (s.shape() == shapeInt || s.shape() == shapeNumber) {
		return // MeshConfig allows numbers in quotes
	}
	line("type: %s", openAPITypes[s.shape()])
	switch s.shape() {
	case shapeList:
		line("items:")
		writeSchema(t, b, k, indent+"  ", path, s.elem(), "")
	case shapeMap:
		line("additionalProperties:")
		writeSchema(t, b, k, indent+"  ", path, s.elem(), "")
	case shapeObject:
		names := slices.DeleteFunc(s.fields(), func(name string) bool {
			verdict := k.support.of(join(path, name))
			return verdict == notSupported || verdict == refused
		})
		if slices.Sort(names); len(names) > 0 {
			line("properties:")
		}
		for _, name := range names {
			below, _, _ := s.field(name)
			line("  %s:", name)
			writeSchema(t, b, k, indent+"    ", join(path, name), below, crdDescription(t, k, join(path, name), below))
		}
	}
}

var markdownLink = regexp.MustCompile(`\[([^]]*)\]\([^)]*\)`)

func crdDescription(t *testing.T, k *kind, path string, s schema) string {
	var f field
	if i := slices.IndexFunc(k.support.table, func(f field) bool { return strings.TrimSuffix(f.path, ".*") == path }); i >= 0 {
		f = k.support.table[i]
	}
	var summaries map[string]string
	file := kindexample.Of(t, k.Name)
	file.Decode(t, kindexample.CRD, &summaries)
	summary := ""
	for rest := path; rest != "" && summary == ""; _, rest, _ = strings.Cut(rest, ".") {
		summary = summaries[rest]
	}
	if summary+f.note == "" {
		t.Errorf("%s: %s needs a note in its field table, or an entry in %s", file.Path, path, kindexample.CRD)
	}
	if f.values == nil {
		f.values = s.values()
	}
	text := strings.TrimSpace(summary + " " + describeField(f))
	if fallback := cmp.Or(f.ours, f.standard); fallback != "" {
		text += " Default: " + fallback + "."
	}
	return markdownLink.ReplaceAllString(text, "$1")
}
