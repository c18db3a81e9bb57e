package docs

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"isthmus.dev/isthmus/test/kit/golden"
)

// TestPortsReference checks docs/reference/ports.md against portTables, and that those list exactly the ports, labels and
// annotations in the product's source and chart.
func TestPortsReference(t *testing.T) {
	found := namesInSource(t)
	page := bytes.NewBufferString(portsIntro)
	listed := map[string]bool{}
	for _, table := range portTables {
		fmt.Fprintf(page, "\n%s\n\n| %s |\n|---|---|---|\n", table.heading, table.columns)
		for _, row := range table.rows {
			names := strings.Fields(row[0])
			for _, name := range names {
				if listed[name] = true; found[name] == "" {
					t.Errorf("portTables lists %s, which is not in the source", name)
				}
			}
			fmt.Fprintf(page, "| `%s` | %s | %s |\n", strings.Join(names, "`<br>`"), row[1], row[2])
		}
	}
	writeSettings(page)
	for name, file := range found {
		if strings.HasPrefix(name, "isthmus.dev/") {
			continue // TestTableHasEveryKeyInSource in mesh/settings checks these
		}
		if (portNumber.MatchString(name) || qualifiedKey.MatchString(name)) && !listed[name] && !notLabels.MatchString(name) {
			t.Errorf("%s uses %s: add it to portTables, or to notLabels if it is neither a port, a label nor an annotation", file, name)
		}
	}
	golden.Compare(t, "../../docs/reference/ports.md", page.Bytes())
}

var (
	portNumber   = regexp.MustCompile(`^15\d{3}$`)
	portInText   = regexp.MustCompile(`:(15\d{3})$`)
	qualifiedKey = regexp.MustCompile(`^[a-z0-9.-]+\.(io|dev)/[A-Za-z][\w.-]*$`)
	inChart      = regexp.MustCompile(`\b(?:15\d{3}|10250)\b|(?:key: |")[a-z0-9.-]+\.(?:io|dev)/[A-Za-z][\w.-]*|app\.kubernetes\.io/[\w-]+`)
	// notLabels look like qualified keys: API versions, appProtocol values, controller names and token claims.
	notLabels = regexp.MustCompile(`/v\d\w*$|^kubernetes\.io/(h2c|wss?)$|^(authentication|addonmanager)\.kubernetes\.io/|/(gateway|ingress)-controller$`)
)

// kubernetesKeys are the constants of Kubernetes' packages that the source uses in place of literals.
var kubernetesKeys = map[string]string{
	"corev1.LabelTopologyZone":                      "topology.kubernetes.io/zone",
	"corev1.LastAppliedConfigAnnotation":            "kubectl.kubernetes.io/last-applied-configuration",
	"corev1.AnnotationTopologyMode":                 "service.kubernetes.io/topology-mode",
	"corev1.DeprecatedAnnotationTopologyAwareHints": "service.kubernetes.io/topology-aware-hints",
	"discoveryv1.LabelServiceName":                  "kubernetes.io/service-name",
	"discoveryv1.LabelManagedBy":                    "endpointslice.kubernetes.io/managed-by",
}

// namesInSource maps each literal of the product's Go source, and each port and key of the chart, to a file that has it.
func namesInSource(t *testing.T) map[string]string {
	t.Helper()
	found := map[string]string{}
	for _, dir := range []string{"cli", "cmd", "config", "controlplane", "discovery", "federation", "mesh", "proxy", "rule", "trust", "xds", "deploy/chart/templates"} {
		err := filepath.WalkDir(filepath.Join("../..", dir), func(path string, d fs.DirEntry, err error) error {
			switch {
			case err != nil || d.IsDir():
				return err
			case strings.HasSuffix(dir, "templates"):
				text, err := os.ReadFile(path)
				for _, name := range inChart.FindAllString(string(text), -1) {
					found[strings.TrimPrefix(strings.TrimPrefix(name, "key: "), `"`)] = path
				}
				return err
			case strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go"):
				addLiterals(t, path, found)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return found
}

func addLiterals(t *testing.T, path string, found map[string]string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ImportSpec:
			return false
		case *ast.SelectorExpr:
			pkg, _ := n.X.(*ast.Ident)
			if pkg == nil || !slices.Contains([]string{"corev1", "discoveryv1"}, pkg.Name) || !strings.HasPrefix(n.Sel.Name, "Label") && !strings.Contains(n.Sel.Name, "Annotation") {
				break
			}
			key, known := kubernetesKeys[pkg.Name+"."+n.Sel.Name]
			if found[key] = path; !known {
				t.Errorf("%s uses %s.%s: add it to kubernetesKeys", path, pkg.Name, n.Sel.Name)
			}
		case *ast.BasicLit:
			value := n.Value
			if text, err := strconv.Unquote(value); err == nil {
				value = text
			}
			if m := portInText.FindStringSubmatch(value); m != nil {
				value = m[1]
			}
			found[value] = path
		}
		return true
	})
}
