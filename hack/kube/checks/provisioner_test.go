//go:build gateways

package checks

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestProvisioner serves an HTTPS Gateway with a provisioner that is limited to one namespace, and checks at the API server
// what it and the control plane may do.
func TestProvisioner(t *testing.T) {
	c := clusters[0]
	listed, other := mcsNamespace{c, "provisioned"}, mcsNamespace{c, "not-provisioned"}
	listed.create(t)
	other.create(t)
	c.installed(t, "--set", quickValues+",gateway.replicas=1,edge.enabled=false,crds.gatewayAPI=true,gatewayAPI.replicas=1",
		"--set", "gatewayAPI.namespaces={"+listed.ns+"}")
	as := func(account string, args ...string) string {
		user := "--as=system:serviceaccount:" + system + ":isthmus-" + account
		out, err := kubelab(append([]string{"kubectl", "--name", c.lab, c.Name, "--", user}, args...)...)
		if err != nil {
			return "denied: " + out + err.Error()
		}
		return "allowed"
	}
	expect := func(want, account, command string) {
		t.Helper()
		eventually(t, account+": "+command, func() error { return wants(as(account, strings.Fields(command)...), nil, want) })
	}

	e := &edgeTest{east: c, dir: t.TempDir()}
	e.newCA(t)
	c.putSecret(t, listed.ns, "tls", e.issue(t, "web", 1, false, "web.example.com"))
	listed.startServer(t, "web", "web", injectOff)
	listed.service(t, "web", webService)
	listed.put(t, "HTTPRoute", "web", "{parentRefs: [{name: web}], rules: [{backendRefs: [{name: web, port: 80}]}]}")
	defer c.kubectl(t, "delete", "gtw,httproute", "--all", "--all-namespaces") // they would keep their CRDs installed
	for _, n := range []mcsNamespace{listed, other} {
		c.applyGateways(t, n.ns, `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: web, namespace: NS, annotations: {balancer: internal}}
spec: {gatewayClassName: isthmus, listeners: [{name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: tls}]}}]}
`)
	}
	listed.reports(t, "gtw/web", "{.status.conditions[*].reason}", "<Accepted Programmed>")
	listed.reports(t, "service/web-isthmus", "{.metadata.annotations.balancer}", "<internal>")
	listed.reports(t, "deployment/web-isthmus", `{.spec.template.metadata.annotations.isthmus\.dev/gateway-image}`, "/proxy:")
	other.reports(t, "gtw/web", `{.status.conditions[?(@.type=="Programmed")].message}`, "gatewayAPI.namespaces")
	address := c.kubectl(t, "-n", listed.ns, "get", "gtw/web", "-o", "jsonpath={.status.addresses[0].value}")
	eventually(t, "HTTPS is served", func() error { _, err := e.curl(address, "web.example.com/"); return err })

	named := "auth can-i list secrets/tls -n "
	expect("allowed", "controlplane", named+listed.ns)
	expect("denied", "controlplane", named+other.ns)
	expect("denied", "controlplane", "auth can-i list secrets -n "+listed.ns)
	expect("denied", "controlplane", "auth can-i create deployments -n "+listed.ns)
	expect("denied", "provisioner", "auth can-i create deployments -n "+other.ns)
	expect("denied", "provisioner", "auth can-i list secrets -n "+system)
	expect("type Opaque", "controlplane", "create secret generic a --type=example.com/other --dry-run=server -n "+system)
	wider := c.kubectl(t, "patch", "mutatingwebhookconfiguration/isthmus-inject", "--dry-run=server", "-o=json", "--type=json",
		"-p", `[{"op": "replace", "path": "/webhooks/0/namespaceSelector", "value": {}}]`)
	file := filepath.Join(t.TempDir(), "webhook.json")
	if err := os.WriteFile(file, []byte(wider), 0o600); err != nil {
		t.Fatal(err)
	}
	expect("which requests its webhooks receive", "controlplane", "replace --dry-run=server -f "+file)

	listed.put(t, "Gateway", "web", "{gatewayClassName: isthmus, listeners: [{name: http, port: 80, protocol: HTTP}]}")
	expect("denied", "controlplane", named+listed.ns)
}
