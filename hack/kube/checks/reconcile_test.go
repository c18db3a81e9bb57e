//go:build mesh

package checks

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// silentWebhook accepts connections and never responds. It covers the new Services of its namespace.
const silentWebhook = `
apiVersion: v1
kind: Pod
metadata: {name: hook, namespace: NS, labels: {app: hook}}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - {name: hook, image: "isthmus.local/tools:1", command: [socat, -u, "TCP-LISTEN:8443,fork,backlog=128", /dev/null]}
---
apiVersion: v1
kind: Service
metadata: {name: hook, namespace: NS}
spec: {selector: {app: hook}, ports: [{port: 443, targetPort: 8443}]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: NS}
webhooks:
- name: silent.example.org
  clientConfig: {service: {name: hook, namespace: NS}}
  rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [services]}]
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: NS}}
  sideEffects: None
  admissionReviewVersions: [v1]
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: no-gateway-pods, namespace: NS}
spec: {hard: {pods: "1"}}
`

// TestReconciler provisions a Gateway while the writes of twenty others hang, and follows the status of an edited object.
func TestReconciler(t *testing.T) {
	c := clusters[0]
	stuck, shop := mcsNamespace{c, "reconcile-stuck"}, mcsNamespace{c, "reconcile-shop"}
	stuck.create(t)
	shop.create(t)
	c.installed(t, "--set", quickValues+",gateway.replicas=1,edge.enabled=false,crds.gatewayAPI=true,gatewayAPI.replicas=1")
	defer c.kubectl(t, "delete", "gtw,virtualservice", "--all", "--all-namespaces") // they would keep their CRDs installed
	c.apply(t, stuck.ns, silentWebhook)
	defer c.kubectl(t, "delete", "--ignore-not-found", "validatingwebhookconfiguration", stuck.ns)
	c.ready(t, stuck.ns, "hook")

	const spec = "{gatewayClassName: isthmus, listeners: [{name: http, port: 80, protocol: HTTP}]}"
	var gateways []string
	for i := range 20 {
		gateways = append(gateways, fmt.Sprintf(
			"{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: stuck-%d, namespace: NS}, spec: %s}", i, spec))
	}
	c.applyGateways(t, stuck.ns, "---\n"+strings.Join(gateways, "\n---\n"))
	began := time.Now()
	shop.put(t, "Gateway", "web", spec)
	shop.reports(t, "service/web-isthmus", "{.spec.ports[0].port}", "<80>")
	t.Logf("figure: a Gateway got its Service %v after twenty that hang", time.Since(began).Round(100*time.Millisecond))
	shop.reports(t, "gtw/web", "{.status.conditions[*].reason}", "<Accepted Programmed>")
	stuck.reports(t, "gtw/stuck-0", `{.status.conditions[?(@.type=="Programmed")].message}`, "silent.example.org")
	c.awaitCheck(t, "kubernetes-writes", "warn", "Gateway "+stuck.ns+"/stuck-")

	const route = "{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: web, namespace: NS}, " +
		"spec: {hosts: [missing], http: [{timeout: TIMEOUT, route: [{destination: {host: missing}}]}]}}"
	expectGeneration := func(timeout, want string) {
		c.applyGateways(t, shop.ns, "---\n"+route, "TIMEOUT", timeout)
		shop.reports(t, "virtualservice/web", `{.status.conditions[?(@.type=="isthmus.dev/Accepted")].observedGeneration}`, want)
	}
	expectGeneration("1s", "<1>")
	expectGeneration("2s", "<2>")
	c.kubectl(t, "-n", shop.ns, "delete", "virtualservice/web")
	expectGeneration("2s", "<1>")

	c.kubectl(t, "delete", "validatingwebhookconfiguration", stuck.ns)
	stuck.reports(t, "service/stuck-0-isthmus", "{.spec.ports[0].port}", "<80>")
	c.awaitCheck(t, "kubernetes-writes", "ok", "")
}
