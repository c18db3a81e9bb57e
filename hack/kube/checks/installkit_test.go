package checks

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Helpers that install Isthmus in a lab.

// isthmus runs the product's command against a cluster, as a person would, and returns what it printed.
func (c *cluster) isthmus(t testing.TB, input string, args ...string) string {
	t.Helper()
	out, err := c.tryIsthmus(t, input, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func (c *cluster) tryIsthmus(t testing.TB, input string, args ...string) (string, error) {
	t.Helper()
	command := c.command(t, input, args...)
	var out, problems bytes.Buffer
	command.Stdout, command.Stderr = &out, &problems
	if err := command.Run(); err != nil {
		return out.String(), fmt.Errorf("%v: %w\n%s", command.Args, err, problems.String())
	}
	return out.String(), nil
}

func (c *cluster) command(t testing.TB, input string, args ...string) *exec.Cmd {
	command := exec.Command(os.Getenv("ISTHMUS"), append([]string{"--kubeconfig", c.Kubeconfig}, args...)...)
	command.Dir, command.Stdin = t.TempDir(), strings.NewReader(input)
	return command
}

// images are those of the checks: nothing is fetched.
var images = []string{"--set", "image.registry=isthmus.local,image.tag=1", "--timeout", "2m"}

// shop is what each cluster has of an application: a caller, and a server of every protocol behind three Services.
// The probes wait 5 s, because with the default of 1 s a stall of 3 s on a busy machine restarts the server and the load in its pod.
const shop = `
apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {isthmus.dev/inject: enabled}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: reviews, namespace: shop}
spec:
  replicas: 2
  selector: {matchLabels: {app: reviews}}
  template:
    metadata: {labels: {app: reviews}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: echo
        image: isthmus.local/echo:1
        env:
        - {name: CLUSTER, value: CLUSTERNAME}
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 1, timeoutSeconds: 5}
        livenessProbe: {grpc: {port: 9090}, periodSeconds: 1, timeoutSeconds: 5}
        startupProbe: {tcpSocket: {port: 7000}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: reviews, namespace: shop}
spec: {selector: {app: reviews}, ports: [{name: http, port: 80, targetPort: 8080}, {name: grpc, port: 9090}, {name: tcp, port: 7000}]}
---
apiVersion: v1
kind: Service
metadata: {name: ratings, namespace: shop}
spec: {selector: {app: reviews}, ports: [{name: http, port: 80, targetPort: 8080}, {name: grpc, port: 9090}, {name: tcp, port: 7000}]}
---
apiVersion: v1
kind: Service
metadata: {name: payroll, namespace: shop}
spec: {selector: {app: reviews}, ports: [{name: http, port: 80, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: shop}
spec:
  serviceName: db
  replicas: 2
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: echo
        image: isthmus.local/echo:1
        env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
        readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: db, namespace: shop}
spec: {clusterIP: None, selector: {app: db}, ports: [{name: http, port: 8080}, {name: tcp, port: 7000}]}
---
apiVersion: v1
kind: Pod
metadata: {name: tools, namespace: shop, labels: {app: tools}}
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: tools, image: "isthmus.local/tools:1", command: [sleep, infinity]}]
`

// calls reach a host by each protocol, and print what the server says of itself.
var calls = map[string]string{
	"http": `curl -sSf -m 5 http://HOST/`,
	"grpc": `printf '\0\0\0\0\0' | curl -sSf -m 5 --http2-prior-knowledge -H 'content-type: application/grpc' -H 'te: trailers' --data-binary @- http://HOST:9090/isthmus.echo.v1.Echo/Call | tr -cd 'a-z0-9'`,
	"tcp":  `sleep 0.3 | nc -N -w 3 HOST 7000`, // the server speaks first
}

// gateways are the flags of a join that say where the node port of the gateways is reached: a lab's nodes do not know their addresses on
// the link.
func (c *cluster) gateways(t testing.TB) (flags []string) {
	t.Helper()
	s, err := c.typed.CoreV1().Services("isthmus-system").Get(t.Context(), "isthmus-gateway", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes {
		flags = append(flags, "--gateway", hostPort(n.Link, s.Spec.Ports[0].NodePort))
	}
	return flags
}

// running waits until the application's pods are ready.
func (c *cluster) running(t testing.TB) {
	t.Helper()
	c.ready(t, "shop", "tools")
	eventually(t, "the application is available", func() error {
		d, err := c.typed.AppsV1().Deployments("shop").Get(t.Context(), "reviews", metav1.GetOptions{})
		if err != nil {
			return err
		}
		s, err := c.typed.AppsV1().StatefulSets("shop").Get(t.Context(), "db", metav1.GetOptions{})
		if err == nil && (d.Status.AvailableReplicas != 2 || s.Status.AvailableReplicas != 2) {
			err = fmt.Errorf("available %d of reviews and %d of db, 2 each are wanted", d.Status.AvailableReplicas, s.Status.AvailableReplicas)
		}
		return err
	})
}

// leavesNothing: after a purge the cluster has nothing that install or the control plane has made.
func (c *cluster) leavesNothing(t *testing.T) {
	t.Helper()
	if _, err := c.typed.CoreV1().Namespaces().Get(context.Background(), "isthmus-system", metav1.GetOptions{}); !apierrors.IsNotFound(err) {
		t.Errorf("%s: namespace isthmus-system: %v", c.Name, err)
	}
	out, err := kubelab("kubectl", "--name", labName, c.Name, "--", "get", "clusterroles,clusterrolebindings,mutatingwebhookconfigurations,validatingwebhookconfigurations,configmaps", "-A", "-o", "name")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range strings.Fields(out) {
		if strings.Contains(name, "isthmus") {
			t.Errorf("%s is left in %s", name, c.Name)
		}
	}
	out, err = kubelab("kubectl", "--name", labName, c.Name, "--", "get", "crd", "-l", "app.kubernetes.io/managed-by=isthmus-install", "-o", "name")
	if err != nil || out != "" {
		t.Errorf("%s has definitions of APIs that install has made: %s%v", c.Name, out, err)
	}
}

// installDeclared installs Isthmus with further values until the test ends.
func (c *cluster) installDeclared(t *testing.T, values string, args ...string) {
	t.Helper()
	t.Cleanup(func() {
		if _, err := c.tryIsthmus(t, "", "uninstall", "--purge", "--yes", "--timeout", "2m"); err != nil {
			t.Error(err)
		}
		c.kubectl(t, "-n", system, "delete", "secret", "join", "--ignore-not-found")
	})
	c.diagnoseOnFailure(t)
	c.isthmus(t, "", slices.Concat([]string{"install", "--set", values + ",gateway.replicas=1,edge.replicas=1,edge.deregistrationDelay=0s,gateway.deregistrationDelay=0s"}, images, args)...)
}

// awaitCheck waits for a result of isthmus check. An empty status means that the check is absent.
func (c *cluster) awaitCheck(t *testing.T, id, status, message string) {
	t.Helper()
	eventually(t, "check "+id+" in "+c.Name, func() error {
		out, failed := c.tryIsthmus(t, "", "check", "-o", "json")
		var doc struct {
			Checks []struct{ ID, Status, Message string }
		}
		if err := json.Unmarshal([]byte(out), &doc); err != nil || len(doc.Checks) < 2 {
			return errors.Join(errors.New("no results: "+out), err, failed)
		}
		var gotStatus, gotMessage string
		for _, check := range doc.Checks {
			if check.ID == id {
				gotStatus, gotMessage = check.Status, check.Message
			}
		}
		if gotStatus != status || !strings.Contains(gotMessage, message) {
			return fmt.Errorf("got %q %q, want %q with %q", gotStatus, gotMessage, status, message)
		}
		return nil
	})
}

const (
	cniConfig   = "/etc/cni/net.d/10-pods.conflist"
	cniSelector = "app.kubernetes.io/name=isthmus,app.kubernetes.io/component=cni"
)

// restrictedPod meets the Pod Security level restricted.
const restrictedPod = `
apiVersion: v1
kind: Pod
metadata:
  name: PODNAME
  namespace: NS
  labels: {app: PODNAME, isthmus.dev/inject: INJECT}
  annotations: {ANNOTATIONS}
spec:
  nodeName: NODENAME
  terminationGracePeriodSeconds: 0
  securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
  containers:
  - {name: app, PROGRAM, securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}}
`

const strictServer = `
apiVersion: v1
kind: Service
metadata: {name: server, namespace: NS}
spec: {selector: {app: server}, ports: [{name: http, port: 80, targetPort: 8080}]}
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: default, namespace: NS}
spec: {mtls: {mode: STRICT}}
`

// cniLab is a restricted namespace whose pods run on one node.
type cniLab struct {
	*cluster
	ns, node string
}

func (l cniLab) start(t testing.TB, name, inject string) {
	program := `image: "isthmus.local/tools:1", command: [sleep, infinity]`
	if name == "server" {
		program = `image: "isthmus.local/echo:1"`
	}
	l.apply(t, l.ns, restrictedPod, "PODNAME", name, "INJECT", inject, "NODENAME", l.node, "PROGRAM", program,
		"ANNOTATIONS", l.either(`isthmus.dev/preserve-source: "true"`, ""))
}

// awaitAgents waits until the node has the given number of agents, all ready.
func (l cniLab) awaitAgents(t testing.TB, want int) {
	t.Helper()
	eventually(t, "node agents", func() error {
		pods, err := l.typed.CoreV1().Pods("kube-system").List(context.Background(), metav1.ListOptions{LabelSelector: cniSelector, FieldSelector: "spec.nodeName=" + l.node})
		if err != nil {
			return err
		}
		if len(pods.Items) != want {
			return fmt.Errorf("got %d, want %d", len(pods.Items), want)
		}
		if want == 0 {
			return nil
		}
		return podReady(&pods.Items[0])
	})
}

// releaseBefore returns the release that is some steps before this build: 1 is the previous one. Its commit is also the tag of its images.
func releaseBefore(t *testing.T, steps int) (commit, version string) {
	t.Helper()
	listed, err := os.ReadFile(inRepository(t, "hack/compat/releases"))
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(listed)), "\n")
	fields := strings.Fields(lines[len(lines)-steps])
	return fields[0], fields[2]
}

// release is an earlier release, built from the git history.
type release struct{ cli, chart string }

// buildRelease builds the release and loads its images into the clusters.
func buildRelease(t *testing.T, released string, into ...*cluster) release {
	t.Helper()
	bin, work := output(t, exec.Command(inRepository(t, "hack/compat/build.sh"), released)), t.TempDir()
	// A released chart has a version. Without one, isthmus upgrade cannot tell which release is installed.
	unpack := exec.Command("sh", "-ec", `git -C "$1" archive "$2" deploy/chart | tar -x
		sed -i "s/^appVersion: dev$/appVersion: '$2'/" deploy/chart/Chart.yaml
		"$1/hack/compat/images.sh" "$2" "$2" "$PWD"`,
		"unpack", inRepository(t, "."), released)
	unpack.Dir = work
	output(t, unpack)
	for _, name := range []string{"controlplane", "proxy"} {
		file := filepath.Join(work, name+".tar")
		for _, c := range into {
			if _, err := kubelab("load-image", "--name", c.lab, c.Name, file); err != nil {
				t.Fatal(err)
			}
		}
	}
	return release{cli: filepath.Join(bin, "isthmus"), chart: filepath.Join(work, "deploy", "chart")}
}

// isthmus runs the release's CLI.
func (r release) isthmus(t *testing.T, c *cluster, input string, args ...string) string {
	t.Helper()
	command := c.command(t, input, args...)
	command.Path = r.cli
	return output(t, command)
}

// upgraded has a client, which keeps its first sidecar because it sends the load, and a server for the other cluster.
const upgraded = `
apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {isthmus.dev/inject: enabled}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: client, namespace: shop}
spec:
  selector: {matchLabels: {app: client}}
  template:
    metadata: {labels: {app: client}}
    spec: {containers: [{name: echo, image: "isthmus.local/echo:1"}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: server, namespace: shop}
spec:
  selector: {matchLabels: {app: server}}
  template:
    metadata: {labels: {app: server}}
    spec:
      containers:
      - name: echo
        image: isthmus.local/echo:1
        env: [{name: CLUSTER, value: CLUSTERNAME}]
        readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 2}
        lifecycle: {preStop: {sleep: {seconds: 5}}}
---
apiVersion: v1
kind: Service
metadata: {name: CLUSTERNAME, namespace: shop}
spec: {selector: {app: server}, ports: [{name: http, port: 80, targetPort: 8080}]}
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: default, namespace: shop}
spec: {mtls: {mode: STRICT}}
`

// onlyTag waits until the selected pods are ready and their Isthmus containers all have the tag.
func (c *cluster) onlyTag(t *testing.T, namespace, selector, tag string) {
	t.Helper()
	c.kubectl(t, "-n", namespace, "rollout", "status", "deployment", "--timeout", "5m")
	eventually(t, c.Name+" runs only images with the tag "+tag, func() error {
		pods, err := c.typed.CoreV1().Pods(namespace).List(t.Context(), metav1.ListOptions{LabelSelector: selector})
		if err != nil {
			return err
		}
		for _, p := range pods.Items {
			if image := slices.Concat(p.Spec.InitContainers, p.Spec.Containers)[0].Image; !strings.HasSuffix(image, ":"+tag) || strings.Contains(image, "/echo:") {
				err = errors.Join(err, fmt.Errorf("pod %s runs %s", p.Name, image))
			}
			err = errors.Join(err, podReady(&p))
		}
		return err
	})
}

// terminal runs command lines as a user types them, with only a current kubeconfig context and a registry.
type terminal struct {
	dir string
	env []string
}

func (term terminal) command(ctx context.Context, line string) *exec.Cmd {
	command := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", line)
	command.Dir, command.Env = term.dir, term.env
	return command
}

// run fails the test unless the line succeeds and prints all wanted texts.
func (term terminal) run(t *testing.T, line string, wanted ...string) {
	t.Helper()
	out, err := term.command(t.Context(), line).CombinedOutput()
	t.Logf("$ %s\n%s", line, out)
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	for _, want := range wanted {
		if !strings.Contains(string(out), want) {
			t.Errorf("%s: the output lacks %q", line, want)
		}
	}
}
