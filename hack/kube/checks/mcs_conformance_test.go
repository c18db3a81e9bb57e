//go:build named

package checks

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/hack/kube/bins"
)

// TestMCSConformance runs the conformance suite of the Multi-Cluster Services API, with its optional specs.
func TestMCSConformance(t *testing.T) {
	const module = "../conformance"
	east, west, dir := clusters[0], clusters[1], t.TempDir()
	suite := filepath.Join(dir, "suite")
	output(t, goCommand(module, "test", "-vet=off", "-c", "-o", suite))
	source := output(t, goCommand(module, "list", "-m", "-f", "{{.Dir}}", "sigs.k8s.io/mcs-api/conformance"))
	for _, name := range strings.Fields(output(t, goCommand(module, "run", ".", source))) {
		loadToolsAs(t, name, east, west)
	}

	purgeAfter(t, east, west)
	east.diagnoseOnFailure(t)
	west.diagnoseOnFailure(t)
	const values = quickValues + ",gateway.replicas=1,edge.replicas=1"
	federate(t, east, west, "*", values, values) // the suite's namespaces have random names
	east.green(t)
	west.green(t)

	command := exec.CommandContext(t.Context(), suite, "-test.timeout=30m", "-ginkgo.no-color", "-project=Isthmus",
		"-kubeconfig="+writeContexts(t, filepath.Join(dir, "kubeconfig")), "-contexts=east,west")
	command.Dir, command.Stdout, command.Stderr = dir, t.Output(), t.Output()
	if err := command.Run(); err != nil {
		t.Errorf("the suite: %v", err)
	}
	text, err := os.ReadFile(filepath.Join(dir, "report.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var report struct{ Passed, Total int }
	if err := yaml.Unmarshal(text, &report); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	t.Logf("figure: %d of %d conformance specs passed", report.Passed, report.Total)
	if report.Total == 0 || report.Passed != report.Total { // a skipped spec does not fail the suite
		t.Errorf("not every spec passed:\n%s", text)
	}
}

// loadToolsAs loads the tools image under another name. It has all that the suite runs: sh, socat, nc, nslookup, grep and awk.
func loadToolsAs(t *testing.T, name string, into ...*cluster) {
	t.Helper()
	cache, err := bins.CacheDir()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "image.tar")
	output(t, goCommand(inRepository(t, "hack/images"), "run", "./cmd/images", "make", "tools", "--name", name, "-o", file, "--work", filepath.Join(cache, "images")))
	for _, c := range into {
		if _, err := kubelab("load-image", "--name", c.lab, c.Name, file); err != nil {
			t.Fatal(err)
		}
	}
}
