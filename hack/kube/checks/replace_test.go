//go:build faults

package checks

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var replaceRate = flag.Int("replace-rps", 200, "requests per second in TestReplaceEveryCluster, half of them POSTs")

// replaceValues keep the two control-plane replicas, and make the rest small.
const replaceValues = `
image: {registry: isthmus.local, tag: "1"}
gateway: {replicas: 1, deregistrationDelay: 0s}
edge: {replicas: 1, deregistrationDelay: 0s}
`

// replacedShop spreads requests over all clusters. With the default order, the cluster that is replaced would get none.
// Round robin could send every POST to one pod, because the two loads alternate.
// The CPU requests keep the load running while an installation uses the same cores.
const replacedShop = `
apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {isthmus.dev/inject: enabled}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: echo, namespace: shop}
spec:
  selector: {matchLabels: {app: echo}}
  template:
    metadata: {labels: {app: echo}, annotations: {sidecar.istio.io/proxyCPU: 400m}}
    spec:
      containers:
      - {name: echo, image: "isthmus.local/echo:1", env: [{name: CLUSTER, value: %s}], resources: {requests: {cpu: 200m}}}
---
apiVersion: v1
kind: Service
metadata: {name: echo, namespace: shop}
spec: {selector: {app: echo}, ports: [{name: http, port: 80, targetPort: 8080}]}
---
apiVersion: multicluster.x-k8s.io/v1alpha1
kind: ServiceExport
metadata: {name: echo, namespace: shop}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: echo, namespace: shop}
spec:
  host: echo.shop.svc.clusterset.local
  trafficPolicy: {loadBalancer: {simple: RANDOM, localityLbSetting: {enabled: false}}}
`

const replacedURL = "http://echo.shop.svc.clusterset.local/"

// TestReplaceEveryCluster runs the manual's page. The cluster that stays sends GETs and POSTs on a fixed schedule, to its
// own pod and to that of the cluster that is replaced. None may fail.
func TestReplaceEveryCluster(t *testing.T) {
	east, west := clusters[0], clusters[1]
	command, _ := pageCommand(t, replacePage, "")
	write := func(name, text string) string {
		path := filepath.Join(command.Dir, name)
		if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
		return path
	}
	shop := func(label string) string { return write("shop.yaml", fmt.Sprintf(replacedShop, label)) }
	write("bin/checkpoint", checkpointCommand)
	values := write("values.yaml", replaceValues)
	for _, c := range []*cluster{east, west} {
		t.Cleanup(func() { c.removeReplaced(t) })
		c.diagnoseOnFailure(t)
	}
	east.isthmus(t, "", "install", "-f", values, "--set", "federation.name=mesh.example.com,federation.cluster=east",
		"--recovery-file", filepath.Join(command.Dir, "recovery.age"))
	west.isthmus(t, "", "install", "-f", values)
	west.isthmus(t, east.isthmus(t, "", "cluster", "token", "create", "west", "--namespaces", "shop"), "cluster", "join", "--token", "-")
	east.kubectl(t, "apply", "-f", shop("old-east"))
	west.kubectl(t, "apply", "-f", shop("old-west"))

	reached, reach, err := os.Pipe()
	resumed, resume, err2 := os.Pipe()
	command.Env, command.ExtraFiles = append(command.Env, "MANUAL_PATIENCE=600"), []*os.File{reach, resumed}
	if err := errors.Join(err, err2, command.Start(), reach.Close(), resumed.Close()); err != nil {
		t.Fatal(err)
	}
	defer func() {
		err := errors.Join(resume.Close(), command.Wait(), reached.Close())
		out, readErr := os.ReadFile(filepath.Join(command.Dir, "log"))
		t.Logf("%s", out)
		if err = errors.Join(err, readErr); err != nil {
			t.Errorf("the manual's commands: %v", err)
		}
	}()
	checkpoints := bufio.NewScanner(reached)
	at := func(name string, do func()) {
		t.Helper()
		if !checkpoints.Scan() || checkpoints.Text() != name {
			t.Fatalf("docs/%s did not reach the checkpoint %s", replacePage, name)
		}
		t.Logf("checkpoint %s", name)
		do()
		if _, err := fmt.Fprintln(resume); err != nil {
			t.Fatal(err)
		}
	}

	var finish func(servers ...string)
	at("west-serves", func() {
		east.awaitServers(t, "old-east", "old-west")
		finish = east.loadReplaced(t)
		east.awaitServers(t, "old-east", "old-west") // so that the drain does not meet a load that is still connecting
	})
	at("west-is-gone", func() { west.leavesNothing(t); shop("new-west") })
	at("west-2-serves", func() {
		east.awaitServers(t, "old-east", "new-west")
		west.awaitServers(t, "old-east", "new-west")
		finishEast := finish
		finish = west.loadReplaced(t)
		finishEast("old-east", "old-west", "new-west")
	})
	at("transferred", func() { rolesSurviveRestarts(t, east, west) })
	at("east-is-gone", func() { east.leavesNothing(t); shop("new-east") })
	at("east-serves", func() { west.awaitServers(t, "new-east", "new-west"); east.awaitServers(t, "new-east", "new-west") })
	at("rotated", func() { finish("old-east", "new-east", "new-west") })
}

// loadReplaced starts the load from this cluster. The function that ends it checks which pods have served it.
func (c *cluster) loadReplaced(t *testing.T) (finish func(servers ...string)) {
	t.Helper()
	loads := map[string]func() load{}
	for _, method := range []string{"GET", "POST"} {
		loads[method] = c.load(t, "echo", method, replacedURL, *replaceRate/2)
	}
	return func(servers ...string) {
		t.Helper()
		for method, end := range loads {
			result := end()
			t.Logf("figure: %s from %s: %s", method, c.Name, result.text)
			if result.Failed > 0 {
				t.Errorf("%s from %s: %d of %d requests failed", method, c.Name, result.Failed, result.Sent)
			}
			if err := servedByAll(result.text, servers); err != nil {
				t.Errorf("%s from %s: %v", method, c.Name, err)
			}
		}
	}
}

// awaitServers waits until a second of requests from this cluster succeeds, and reaches each of these pods.
func (c *cluster) awaitServers(t *testing.T, servers ...string) {
	t.Helper()
	c.kubectl(t, "-n", "shop", "rollout", "status", "deployment/echo", "--timeout", "10m")
	eventually(t, fmt.Sprint(c.Name, " reaches ", servers), func() error {
		out, err := kubelab("kubectl", "--name", c.lab, c.Name, "--", "-n", "shop", "exec", "deploy/echo", "-c", "echo", "--",
			"/echo", "load", "--for", "1s", "--rps", "20", replacedURL)
		return errors.Join(wants(out, err, `"failed":0,`), servedByAll(out, servers))
	})
}

// servedByAll checks the output of `echo load`.
func servedByAll(output string, servers []string) error {
	var result struct{ Clusters map[string]int }
	if err := json.Unmarshal([]byte(output), &result); err != nil {
		return err
	}
	if slices.ContainsFunc(servers, func(s string) bool { return result.Clusters[s] == 0 }) {
		return fmt.Errorf("responses came from %v, want some from each of %v", result.Clusters, servers)
	}
	return nil
}

// rolesSurviveRestarts replaces both leaders. The values of east found a federation, and those of west join one.
func rolesSurviveRestarts(t *testing.T, east, west *cluster) {
	t.Helper()
	for _, c := range []*cluster{east, west} {
		leader := c.leader(t).Name
		c.kubectl(t, "-n", system, "delete", "pod", leader)
		c.servedByOther(t, leader)
		eventually(t, c.Name+" names the new authority", func() error {
			out, err := c.tryIsthmus(t, "", "trust", "status")
			return wants(out, err, "authority west-2, document 2.")
		})
		keys := c.kubectl(t, "-n", system, "get", "secrets", "-l", "isthmus.dev/state", "-o", "name")
		if got, want := strings.Contains(keys, "isthmus-state.trust.root"), c == west; got != want {
			t.Errorf("%s stores a root CA key: got %t, want %t\n%s", c.Name, got, want, keys)
		}
	}
	west.awaitCheck(t, "federation-values", "ok", "")
	eventually(t, "the clusters are connected again", func() error {
		out, err := east.tryIsthmus(t, "", "check")
		return wants(out, err, "every member's catalogue stream is up")
	})
}
