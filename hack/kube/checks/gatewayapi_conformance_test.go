//go:build named

package checks

import (
	"flag"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/hack/kube/bins"
)

var updateReport = flag.Bool("update", false, "rewrite the Gateway API conformance report in docs/reference, or Istio's answers")

const conformanceSuite = "sigs.k8s.io/gateway-api/conformance"

// meshFeatures are all that the suite has for a mesh. Those of Gateways come from the GatewayClass.
var meshFeatures = strings.Fields(`Mesh MeshClusterIPMatching MeshConsumerRoute MeshHTTPRouteRewritePath MeshHTTPRouteSchemeRedirect
	MeshHTTPRouteRedirectPort MeshHTTPRouteRedirectPath MeshHTTPRouteBackendRequestHeaderModification MeshHTTPRouteQueryParamMatching
	MeshHTTPRouteNamedRouteRule`)

// TestGatewayAPIConformance runs the Gateway API's conformance suite, unchanged, with every feature that the GatewayClass claims.
func TestGatewayAPIConformance(t *testing.T) {
	const module = "../gatewayapi"
	c, dir := clusters[0], t.TempDir()
	suite, reportFile := filepath.Join(dir, "suite"), filepath.Join(dir, "report.yaml")
	output(t, goCommand(module, "test", "-vet=off", "-c", "-o", suite, conformanceSuite))
	loadConformanceImages(t, c, module, dir)
	c.installed(t, "--set", quickValues+",gateway.replicas=1,edge.enabled=false,crds.gatewayAPI=true,gatewayAPI.replicas=1")
	var features []string
	eventually(t, "the GatewayClass lists its features", func() error {
		out, err := kubelab("kubectl", "--name", c.lab, c.Name, "--", "get", "gatewayclass", "isthmus", "-o", "jsonpath={.status.supportedFeatures[*].name}")
		features = append(strings.Fields(out), meshFeatures...)
		return wants(out, err, "HTTPRoute")
	})
	// The suite labels every namespace that it creates, so all of its backends get sidecars.
	command := exec.CommandContext(t.Context(), os.Getenv("KUBELAB"), slices.Concat([]string{
		"exec", "--name", c.lab, "link", "--", suite, "-test.v", "-test.run=^TestConformance$", "-test.timeout=40m", "-kubeconfig=" + c.Kubeconfig,
		"-gateway-class=isthmus", "-supported-features=" + strings.Join(features, ","), "-namespace-labels=isthmus.dev/inject=enabled",
		"-conformance-profiles=MESH-HTTP,MESH-GRPC,GATEWAY-HTTP,GATEWAY-GRPC,GATEWAY-TLS,GATEWAY-TCP", "-report-output=" + reportFile,
		"-timeout-config-overrides=DeleteTimeout:180", // the default for deleting a namespace, 30 s, is no longer than its pods' grace period
		"-organization=Isthmus", "-project=Isthmus", "-url=https://isthmus.dev", "-contact=SECURITY.md",
		"-version=" + output(t, exec.Command("git", "rev-parse", "--short=8", "HEAD")),
	})...)
	command.Stdout, command.Stderr = t.Output(), t.Output()
	if err := command.Run(); err != nil {
		t.Errorf("the suite: %v", err)
	}
	text, err := os.ReadFile(reportFile)
	if err != nil {
		t.Fatal(err)
	}
	checkConformanceReport(t, text)
	if *updateReport && !t.Failed() {
		if err := os.WriteFile(inRepository(t, "docs/reference/gateway-api-conformance.yaml"), text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// checkConformanceReport fails for a skipped test too, which the suite does not.
func checkConformanceReport(t *testing.T, text []byte) {
	type part struct {
		Statistics          struct{ Passed, Failed, Skipped int }
		UnsupportedFeatures []string
	}
	var report struct {
		Profiles []struct {
			Name           string
			Core, Extended part
		}
	}
	if err := yaml.Unmarshal(text, &report); err != nil || len(report.Profiles) != 6 {
		t.Fatalf("want 6 profiles: %v\n%s", err, text)
	}
	for _, p := range report.Profiles {
		core, extended := p.Core.Statistics, p.Extended.Statistics
		t.Logf("figure: %s: core %+v, extended %+v", p.Name, core, extended)
		if core.Passed == 0 || core.Failed+core.Skipped+extended.Failed+extended.Skipped > 0 {
			t.Errorf("%s: not every test passed", p.Name)
		}
		if p.Name == "MESH-HTTP" && len(p.Extended.UnsupportedFeatures) > 0 {
			t.Errorf("%s lacks %v", p.Name, p.Extended.UnsupportedFeatures)
		}
	}
}

// loadConformanceImages builds the images that the suite's manifests name, from their sources.
func loadConformanceImages(t *testing.T, c *cluster, module, dir string) {
	output(t, goCommand(module, "build", "-ldflags=-s -w", "-o", dir, "tool"))
	output(t, goCommand(module+"/echo", "build", "-ldflags=-s -w", "-o", dir, "tool"))
	e := &edgeTest{dir: dir}
	e.newCA(t)
	e.issue(t, "cert", 1, false, "echo")
	file := func(inImage, name string) string {
		if err := os.Chmod(e.file(name), 0o755); err != nil { // the containers choose their users
			t.Fatal(err)
		}
		return "--file=" + inImage + "=" + e.file(name)
	}
	recipes := map[string][]string{
		"echo-basic": {file("/echo-basic", "echo-basic"), "--entrypoint=/echo-basic"},
		"echo-advanced": {
			file("/bin/server", "server"), file("/bin/client", "client"), file("/cert.crt", "cert.crt"), file("/cert.key", "cert.key"),
			"--entrypoint=/bin/server", "--env=PATH=/bin",
		},
	}
	cache, err := bins.CacheDir()
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range imagesIn(t, output(t, goCommand(module, "list", "-m", "-f", "{{.Dir}}", conformanceSuite))) {
		repository, _, _ := strings.Cut(filepath.Base(name), ":")
		if recipes[repository] == nil {
			t.Fatalf("the suite names an unknown image, %s", name)
		}
		build := []string{"run", "./cmd/images", "build", "--name", name, "-o", e.file("image.tar"), "--work", filepath.Join(cache, "images")}
		output(t, goCommand(inRepository(t, "hack/images"), append(build, recipes[repository]...)...))
		if _, err := kubelab("load-image", "--name", c.lab, c.Name, e.file("image.tar")); err != nil {
			t.Fatal(err)
		}
	}
}

// imagesIn returns the images that the manifests below a directory name.
func imagesIn(t *testing.T, dir string) (names []string) {
	image := regexp.MustCompile(`(?m)^[ -]*image: *(\S+)`)
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".yaml" {
			return err
		}
		text, err := os.ReadFile(path)
		for _, match := range image.FindAllSubmatch(text, -1) {
			names = append(names, string(match[1]))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sortedSet(names)
}
