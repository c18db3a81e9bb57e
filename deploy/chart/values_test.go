package chart

import (
	"bytes"
	"fmt"
	"io/fs"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/internal/golden"
)

const valuesIntro = `<!-- Generated from deploy/chart/values.yaml by "go test ./deploy/chart -run TestValuesReference -update". Do not edit. -->
# Helm values

These are the values of the chart in ` + "`deploy/chart`. `isthmus install` and Helm both accept them as `--set KEY=VALUE` or `-f FILE`.\n" +
	"See [Install](../install.md) for the steps.\n"

// TestValuesReference checks docs/reference/helm-values.md against the comments in values.yaml, and that it lists every value
// that a template reads.
func TestValuesReference(t *testing.T) {
	text, err := files.ReadFile("values.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil {
		t.Fatal(err)
	}
	page, listed := bytes.NewBufferString(valuesIntro), map[string]bool{}
	groups := document.Content[0].Content
	for i := 0; i < len(groups); i += 2 {
		group, values := groups[i], groups[i+1].Content
		if groups[i+1].Kind != yaml.MappingNode {
			t.Fatalf("values.yaml: %s is not a group of values", group.Value)
		}
		fmt.Fprintf(page, "\n## %s\n\n%s\n\n| Value | Default | Description |\n|---|---|---|\n", group.Value, description(t, group))
		for j := 0; j < len(values); j += 2 {
			name := group.Value + "." + values[j].Value
			listed[name] = true
			values[j+1].Style |= yaml.FlowStyle
			value, err := yaml.Marshal(values[j+1])
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(page, "| `%s` | `%s` | %s |\n", name, bytes.TrimSpace(value), description(t, values[j]))
		}
	}
	golden.Compare(t, "../../docs/reference/helm-values.md", page.Bytes())

	templates, err := fs.Glob(files, "templates/*")
	if err != nil || len(templates) == 0 {
		t.Fatalf("no templates: %v", err)
	}
	reference := regexp.MustCompile(`\.Values\.(\w+)\)?\.(\w+)`)
	for _, template := range templates {
		text, err := files.ReadFile(template)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range reference.FindAllStringSubmatch(string(text), -1) {
			if name := m[1] + "." + m[2]; !listed[name] {
				t.Errorf("%s reads %s, which values.yaml does not list", template, name)
			}
		}
	}
}

// description returns the comment above a key as one line.
func description(t *testing.T, key *yaml.Node) string {
	t.Helper()
	if key.HeadComment == "" {
		t.Errorf("values.yaml:%d: %s needs a comment above it", key.Line, key.Value)
	}
	return strings.ReplaceAll(strings.TrimPrefix(key.HeadComment, "# "), "\n# ", " ")
}
