//go:build install

package checks

import (
	"fmt"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// TestChartOptions installs with the values whose effect only a real cluster shows. The kubelets' domain stays cluster.local,
// so requests use short names.
func TestChartOptions(t *testing.T) {
	c := clusters[0]
	c.installed(t, "--set", "controlPlane.replicas=1,gateway.replicas=1,edge.replicas=1,edge.deregistrationDelay=0s,gateway.minReadySeconds=0,gateway.deregistrationDelay=0s",
		"--set", "controlPlane.hostNetwork=true,clusterDomain=k8s.example.com,networkPolicy.enabled=true,gateway.autoscaling.enabled=true,gateway.autoscaling.minReplicas=1")
	podOf := func(t *testing.T, component string) (name, address string) {
		pods, err := c.typed.CoreV1().Pods(system).List(t.Context(), metav1.ListOptions{LabelSelector: "app.kubernetes.io/component=" + component})
		if err != nil || len(pods.Items) != 1 {
			t.Fatalf("want one pod of %s: %v", component, err)
		}
		return pods.Items[0].Name, c.ready(t, system, pods.Items[0].Name).Status.PodIP
	}
	podOf(t, "webhook")
	ns, bare := c.namespace(t), c.namespace(t)
	c.kubectl(t, "label", "namespace", ns, "isthmus.dev/inject=enabled")
	c.apply(t, bare, toolbox)
	c.apply(t, ns, toolbox)
	c.ready(t, bare, "tools")

	t.Run("the webhook injects from the node's network", func(t *testing.T) {
		if pod := c.ready(t, ns, "tools"); len(pod.Spec.InitContainers) == 0 {
			t.Error("the pod has no sidecar")
		}
		c.apply(t, bare, `
apiVersion: v1
kind: Pod
metadata: {name: on-host, namespace: NS}
spec:
  hostNetwork: true
  terminationGracePeriodSeconds: 0
  affinity:
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: kubernetes.io/hostname, namespaces: [isthmus-system], labelSelector: {matchLabels: {app.kubernetes.io/component: webhook}}}
  containers: [{name: tools, image: "isthmus.local/tools:1", command: [sleep, "3600"]}]
`)
		c.ready(t, bare, "on-host")
		c.shell(t, bare, "on-host", "for port in 9443 15004 15005; do nc -z -w 3 127.0.0.1 $port && printf 'open ' || printf 'closed '; done", "open closed closed")
	})

	t.Run("metrics are on the pods' addresses", func(t *testing.T) {
		_, controlPlane := podOf(t, "controlplane")
		_, gateway := podOf(t, "gateway")
		c.shell(t, bare, "tools", "curl -sSf -m 5 http://"+controlPlane+":15014/metrics", "isthmus_trust_root_expiry_timestamp_seconds")
		c.shell(t, bare, "tools", "curl -s -m 5 -o /dev/null -w '%{http_code}' http://"+controlPlane+":15014/api/v1/labels", "404")
		c.shell(t, bare, "tools", "curl -sSf -m 5 http://"+gateway+":15020/stats/prometheus", "isthmus_agent_connected")
	})

	t.Run("a rule in the cluster's domain applies", func(t *testing.T) {
		host := "reviews." + ns + ".svc.k8s.example.com"
		c.apply(t, ns, `
apiVersion: v1
kind: Service
metadata: {name: reviews, namespace: NS}
spec: {ports: [{name: http, port: 80}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: reviews, namespace: NS}
spec:
  hosts: [HOST]
  http: [{directResponse: {status: 200, body: {string: by-the-rule}}}]
`, "HOST", host)
		t.Cleanup(func() { c.kubectl(t, "-n", ns, "delete", "virtualservice", "reviews") })
		c.shell(t, ns, "tools", "curl -sSf -m 5 -H 'Host: "+host+"' http://reviews/", "by-the-rule")
		if out := c.isthmus(t, "", "analyze", "-n", ns); strings.Contains(out, "k8s.example.com") {
			t.Errorf("analyze does not know the domain:\n%s", out)
		}
		eventually(t, "explain knows the domain", func() error {
			out, err := c.tryIsthmus(t, "", "explain", "route", "--from", "tools."+ns, "--to", host)
			return wants(out, err, "VirtualService")
		})
		entry := fmt.Sprintf("{apiVersion: networking.istio.io/v1, kind: ServiceEntry, metadata: {name: claim, namespace: %s}, spec: {hosts: [%s], ports: [{number: 80, name: http, protocol: HTTP}]}}", bare, host)
		c.isthmus(t, entry, "apply", "-f", "-")
		t.Cleanup(func() { c.kubectl(t, "-n", bare, "delete", "serviceentry", "claim") })
		eventually(t, "a ServiceEntry cannot claim the Service's name", func() error {
			out, err := c.tryIsthmus(t, "", "analyze", "-n", bare)
			return wants(out, err, "Service "+ns+"/reviews takes precedence for all clients")
		})
		c.shell(t, ns, "tools", "curl -sSf -m 5 -H 'Host: "+host+"' http://reviews/", "by-the-rule")
	})
}
