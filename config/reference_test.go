package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/test/kit/golden"
	"isthmus.dev/isthmus/test/kit/kindexample"
)

// TestReference checks each kind's page in docs/reference against its field table, compiles the page's example, and checks that
// every supported field names an existing test.
func TestReference(t *testing.T) {
	for name, k := range kinds() {
		page := strings.ToLower(name)
		source := kindexample.Of(t, name)
		objects, findings := Decode([]File{{Name: source.Path, Data: []byte(source.Text(t, kindexample.Example))}}, "")
		if len(findings) > 0 || len(objects) != 1 || objects[0].Kind != name {
			t.Errorf("the example of %s gives %d objects and the findings %v, want one of that kind and no findings", name, len(objects), findings)
		}
		if name == KindTelemetry {
			page = "telemetry-api"
		}
		golden.Compare(t, "../docs/reference/"+page+".md", referencePage(t, &k, source))
		for _, f := range k.support.table {
			if f.test == "" {
				t.Errorf("%s: nothing shows that %s acts", name, f.path)
			} else if !exists(t, f.test) {
				t.Errorf("%s: %s is shown by %s, which does not exist", name, f.path, f.test)
			}
		}
	}
}

// exists tells whether there is a test: "package TestName" or "package testdata/case.txtar".
func exists(t *testing.T, test string) bool {
	t.Helper()
	folder, name, _ := strings.Cut(test, " ")
	for _, root := range []string{"..", "../controlplane"} {
		if strings.HasPrefix(name, "testdata/") {
			if _, err := os.Stat(filepath.Join(root, folder, name)); err == nil {
				return true
			}
			continue
		}
		files, err := filepath.Glob(filepath.Join(root, folder, "*_test.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if strings.Contains(string(text), "func "+name+"(") {
				return true
			}
		}
	}
	return false
}

// later are the fields below a place that the API has and the table does not, in the API's order.
func (k *kind) later(plain string, s schema) []string {
	for s.shape() == shapeList || s.shape() == shapeMap {
		s = s.elem()
	}
	if s.shape() != shapeObject || strings.Count(plain, ".") > maxDepth {
		return nil
	}
	var out []string
	for _, name := range s.fields() {
		field, _, ok := s.field(name)
		at := join(plain, name)
		switch {
		case !ok || slices.Contains([]string{"apiVersion", "kind", "metadata", "status"}, at):
		case k.support.of(at) == notSupported:
			out = append(out, at)
		case k.support.of(at) == supported:
			out = append(out, k.later(at, field)...)
		}
	}
	return out
}
