//go:build guides

package checks

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// istioCRDs are Istio's own, of the module that the product is built with.
func istioCRDs(t *testing.T) string {
	t.Helper()
	list := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "istio.io/api")
	list.Dir = "../../.."
	dir, err := list.Output()
	if err != nil {
		t.Fatalf("find istio.io/api: %v", err)
	}
	return filepath.Join(strings.TrimSpace(string(dir)), "kubernetes", "customresourcedefinitions.gen.yaml")
}

// TestAnalyze: isthmus says what it would make of a cluster in which nothing of it runs, with and without Istio's APIs.
func TestAnalyze(t *testing.T) {
	c := clusters[1]
	ns := c.namespace(t)
	c.apply(t, ns, `
apiVersion: v1
kind: Service
metadata: {name: reviews, namespace: NS}
spec: {selector: {app: reviews}, ports: [{name: http, port: 8080}]}
`)
	analyze := func(args ...string) (code int, found map[string]string) {
		t.Helper()
		command := exec.Command(os.Getenv("ISTHMUS"), append([]string{"analyze", "--kubeconfig", c.Kubeconfig, "-o", "json"}, args...)...)
		var out, problems bytes.Buffer
		command.Stdout, command.Stderr = &out, &problems
		err := command.Run()
		var doc struct {
			Findings []struct{ Code, Object string }
		}
		if command.ProcessState == nil || json.Unmarshal(out.Bytes(), &doc) != nil {
			t.Fatalf("%v: %v\n%s%s", command.Args, err, out.String(), problems.String())
		}
		found = map[string]string{}
		for _, f := range doc.Findings {
			found[f.Object] = f.Code
		}
		return command.ProcessState.ExitCode(), found
	}
	if code, found := analyze("-n", ns); code != 0 || len(found) != 0 {
		t.Errorf("a Service without Istio's APIs: exit %d, %v", code, found)
	}
	if code, found := analyze(); code != 0 || found["Service kube-system/kube-dns"]+found["Service default/kubernetes"] != "" {
		t.Errorf("all namespaces: exit %d, %v; want nothing about Kubernetes' own Services", code, found)
	}
	crds := istioCRDs(t)
	if _, err := kubelab("kubectl", "--name", labName, c.Name, "--", "apply", "--server-side", "-f", crds); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := kubelab("kubectl", "--name", labName, c.Name, "--", "delete", "-f", crds); err != nil {
			t.Error(err)
		}
	})
	c.apply(t, ns, `
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: reviews, namespace: NS}
spec: {hosts: [reviews], http: [{route: [{destination: {host: reviews, subset: v1}}]}]}
---
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: {name: lua, namespace: NS}
spec: {workloadSelector: {labels: {app: reviews}}, configPatches: [{applyTo: CLUSTER, patch: {operation: REMOVE}}]}
`)
	code, found := analyze("-n", ns)
	if code != 79 || found["VirtualService "+ns+"/reviews"] != "ISM0205" || found["EnvoyFilter "+ns+"/lua"] == "" || len(found) != 2 {
		t.Errorf("a subset that nobody defines, and an EnvoyFilter: exit %d, %v", code, found)
	}
}
