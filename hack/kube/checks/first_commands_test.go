//go:build install

package checks

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// firstCluster is what a new user's cluster has before Isthmus: an application, and in a namespace outside the mesh a client
// and a server that stands in for Grafana.
const firstCluster = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: default}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: echo, image: "isthmus.local/echo:1", env: [{name: POD, value: web-app}]}]
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: default}
spec: {selector: {app: web}, ports: [{name: http, port: 80, targetPort: 8080}]}
---
apiVersion: v1
kind: Namespace
metadata: {name: monitoring}
---
apiVersion: v1
kind: Pod
metadata: {name: grafana, namespace: monitoring, labels: {app.kubernetes.io/name: grafana}}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - {name: echo, image: "isthmus.local/echo:1", env: [{name: POD, value: stand-in}]}
  - name: tools
    image: isthmus.local/tools:1
    command: [socat, "TCP-LISTEN:3000,fork,reuseaddr", "TCP:127.0.0.1:8080"]
    ports: [{containerPort: 3000}]
---
apiVersion: v1
kind: Service
metadata: {name: plain, namespace: monitoring}
spec: {selector: {app.kubernetes.io/name: grafana}, ports: [{name: http, port: 80, targetPort: 8080}]}
`

const firstIngress = `
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: web, namespace: default}
spec: {selector: {istio: ingressgateway}, servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [web.example.com]}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: web, namespace: default}
spec: {hosts: [web.example.com], gateways: [web], http: [{route: [{destination: {host: web}}]}]}
`

func newTerminal(t *testing.T, c *cluster) terminal {
	dir := t.TempDir()
	return terminal{dir, []string{
		"PATH=" + writePageCommands(t, filepath.Join(dir, "bin"), "") + ":" + os.Getenv("PATH"),
		"HOME=" + dir, "KUBECONFIG=" + c.Kubeconfig, "ISTHMUS_REGISTRY=isthmus.local", "ISTHMUS_TAG=1",
	}}
}

// open runs a command that prints a URL and serves it. It checks the URL's path and the page.
func (term terminal) open(t *testing.T, line, path, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	command := term.command(ctx, "exec "+line)
	command.Stderr = t.Output()
	out, err := command.StdoutPipe()
	if err == nil {
		err = command.Start()
	}
	defer func() {
		cancel()
		_ = command.Wait() // it was killed
	}()
	if err != nil {
		t.Fatal(err)
	}
	printed, _ := bufio.NewReader(out).ReadString('\n')
	address, err := url.Parse(strings.TrimSpace(printed))
	if err != nil || address.Host == "" || strings.Split(address.Path, "/token=")[0] != path {
		t.Errorf("%s printed %q, want a URL with the path %s", line, printed, path)
		return
	}
	browser := &http.Request{URL: address, Header: http.Header{"Accept": {"text/html"}}}
	response, err := (&http.Client{Timeout: patience}).Do(browser)
	if err != nil {
		t.Errorf("%s: %v", line, err)
		return
	}
	defer response.Body.Close()
	if page, err := io.ReadAll(response.Body); err != nil || response.StatusCode != http.StatusOK || !strings.Contains(string(page), want) {
		t.Errorf("%s: %s, %v, want %q in %.300s", line, response.Status, err, want, page)
	}
}

// TestFirstCommands runs the first commands of Istio's and Linkerd's tutorials in order, with only the program's name changed.
func TestFirstCommands(t *testing.T) {
	c := clusters[0]
	term := newTerminal(t, c)
	t.Cleanup(func() {
		c.kubectl(t, "label", "namespace", "default", "istio-injection-")
		c.kubectl(t, "delete", "-n", "default", "deployment/web", "service/web", "--ignore-not-found", "--cascade=foreground")
		c.kubectl(t, "delete", "namespace", "monitoring", "--ignore-not-found")
		c.isthmus(t, "", "uninstall", "--purge", "--yes", "--timeout", "2m")
	})
	c.diagnoseOnFailure(t)
	c.apply(t, "default", firstCluster)

	term.run(t, "! ISTHMUS_REGISTRY= isthmus install --set profile=demo -y", "no image registry is set")
	term.run(t, "isthmus install --set profile=demo -y", "using kubeconfig context", "cluster demo is the authority")
	term.run(t, "kubectl label namespace default istio-injection=enabled")
	term.run(t, "isthmus analyze")
	term.run(t, "isthmus check")
	term.run(t, "kubectl get deploy -o yaml | isthmus inject - | kubectl apply -f -", "sidecar injected", "deployment.apps/web configured")
	term.open(t, "isthmus dashboard", "/", "<script")
	term.open(t, "isthmus dashboard kiali", "/map", "<script")
	term.open(t, "isthmus dashboard jaeger", "/traces", "<script")
	term.open(t, "isthmus dashboard grafana", "/", "stand-in")
	term.open(t, "isthmus dashboard prometheus", "/query", "<script")

	term.run(t, "kubectl rollout status deployment/web --timeout 3m")
	t.Run("ingress and dashboard need no load balancer", func(t *testing.T) { demoServices(t, c) })
	t.Run("diagnosis", func(t *testing.T) {
		term.run(t, "isthmus proxy-status deployment/web", "default/web-")
		term.run(t, "isthmus proxy-config listener deployment/web --port 15006", "15006")
		term.run(t, `isthmus explain route --from "$(isthmus proxy-status deployment/web -o name | head -1 | cut -d/ -f3).default" `+
			"--to plain.monitoring.svc.cluster.local", "plaintext")
	})
	term.run(t, "kubectl -n isthmus-system scale deployment isthmus-controlplane --replicas=0")
	eventually(t, "check names the cause", func() error { return c.says(t, "scaled to 0") })
}

// demoServices sends requests to the demo profile's ingress gateway and dashboard.
func demoServices(t *testing.T, c *cluster) {
	services, err := c.typed.CoreV1().Services(system).List(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range services.Items {
		if s.Spec.Type == core.ServiceTypeLoadBalancer {
			t.Errorf("Service %s needs a load balancer", s.Name)
		}
	}
	c.applyGateways(t, "default", firstIngress)
	defer c.kubectl(t, "delete", "-n", "default", "gateway.networking.istio.io/web", "virtualservice/web")
	c.shell(t, "monitoring", "grafana/tools", "curl -sSf -m 5 -H 'Host: web.example.com' http://isthmus-ingressgateway."+system, "web-app")
	// Without an external URL, it accepts only the Host header of a forwarded port.
	c.shell(t, "monitoring", "grafana/tools", "curl -sSf -m 5 -H 'Host: localhost' http://isthmus-dashboard."+system, "<script")
}
