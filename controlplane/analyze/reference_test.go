package analyze_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/golden"
)

const findingsIntro = `<!-- Generated from mesh/code.go by "go test ./controlplane/analyze -run TestCodes -update". Do not edit. -->
# Findings

A finding is a configuration diagnostic, like an Istio analyzer message. Findings appear in the output of 'isthmus analyze', 'isthmus apply' and
'isthmus delete', in an object's status and, on Kubernetes, in the validating webhook's response.

An **error** rejects the object. A **warning** or **info** does not. A problem that depends on other objects, such as a missing host, is
not an error, so you can apply objects in any order. The exceptions are [ISM0231](#ism0231), and a ServiceEntry for the name of a Service that does not exist.
[Istio analyzer messages](istio-analyzer.md) lists the counterpart of each of Istio's codes.

## Checking files without a cluster

Files are usually only part of a mesh's configuration, such as one Helm chart. Without a cluster, 'isthmus analyze' reports every
contradiction within the files, such as an unreachable route or a subset that their DestinationRule lacks. It takes the labels of
workloads from the selectors of Services, and skips Pods and Deployments. A reference to a Service, Gateway or delegate that the files lack is judged as follows:

| The files have | Finding |
|---|---|
| an object of that kind and namespace whose name differs by a typo | warning |
| other objects of that kind in that namespace | info; none for a delegate |
| no object of that kind in that namespace | none |
`

// TestCodes checks docs/reference/findings.md against the table of codes, and that the table has every code in the source.
func TestCodes(t *testing.T) {
	var sections strings.Builder
	known := map[string]bool{}
	for _, c := range slices.SortedFunc(slices.Values(mesh.Codes()), func(a, b mesh.Code) int { return strings.Compare(a.ID, b.ID) }) {
		if c.ID == "" || c.Title == "" || c.About == "" || c.Do == "" || known[c.ID] {
			t.Errorf("code %q is there twice, or says nothing", c.ID)
		}
		known[c.ID] = true
		// The heading is only the code, so that its anchor is #ism0123.
		fmt.Fprintf(&sections, "\n## %s\n\n**%s.** %s\n\n**Fix:** %s\n", c.ID, c.Title, c.About, c.Do)
	}
	intro := regexp.MustCompile(`'(isthmus \w+)'`).ReplaceAllString(findingsIntro, "`$1`")
	golden.Compare(t, "../../docs/reference/findings.md", []byte(intro+sections.String()))
	code := regexp.MustCompile(`"ISM\d{4}"`)
	for _, pattern := range []string{"../../*/*.go", "../../*/*/*.go", "../../*/*/*/*.go"} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("%s: %v", pattern, err)
		}
		for _, file := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, c := range code.FindAllString(string(text), -1) {
				if !known[strings.Trim(c, `"`)] {
					t.Errorf("%s names %s, which mesh.Codes lacks", file, c)
				}
			}
		}
	}
}
