//go:build named

package checks

import (
	"fmt"
	"strings"
	"testing"

	discovery "k8s.io/api/discovery/v1"
)

// TestRestrictiveOpenShift uses the profile openshift under the lab's models of OpenShift's rules for endpoints and user IDs.
func TestRestrictiveOpenShift(t *testing.T) {
	if !*restrictive {
		t.Fatal("this test needs the flag -restrictive; run make test-kube-restrictive")
	}
	c := clusters[0]
	n := mcsNamespace{c, "openshift-user"}
	for _, ns := range []string{system, n.ns} {
		c.apply(t, ns, openShiftNamespace)
	}
	t.Cleanup(func() { c.kubectl(t, "delete", "namespace", n.ns, system, "--ignore-not-found", "--timeout=2m") })
	c.installed(t, "--set", quickValues+",profile=openshift,cni.enabled=true,gateway.type=NodePort,gateway.replicas=1,edge.enabled=false",
		"--set", "gatewayAPI.gateways=false,podSecurityContext.runAsUser=1000680000") // the user that OpenShift would assign
	c.isthmus(t, "", "cluster", "list") // finds the leader by its EndpointSlice

	c.apply(t, n.ns, openShiftGateway)
	pod := c.ready(t, n.ns, "gateway")
	if user := *pod.Spec.Containers[0].SecurityContext.RunAsUser; user != 1000689999 {
		t.Errorf("the injected gateway runs as user %d, want the last of the namespace's range", user)
	}
	config := c.isthmus(t, "", "proxy", "config", "bootstrap", "gateway."+n.ns, "-o", "json")
	if want := fmt.Sprint(512<<20 - 512<<20/5); !strings.Contains(config, want) {
		t.Errorf("the gateway's heap limit is not %s, four fifths of its container's memory:\n%s", want, config)
	}
	n.exportService(t, "gateway", "selector: {app: gateway}, ports: [{name: http, port: 80}]")
	n.imports(t, "gateway", n.hasEndpoints(t, "east "+pod.Status.PodIP+" ready"))

	// The controls: the lab rejects user 1337, and the same slice from a writer without the permission.
	rejects := func(want string, args ...string) {
		t.Helper()
		eventually(t, want, func() error {
			out, err := kubelab(append([]string{"kubectl", "--name", c.lab, c.Name, "--", "-n", n.ns}, args...)...)
			return wants(fmt.Sprint(out, err), nil, want)
		})
	}
	rejects("must be in the namespace's range", "run", "p", "--image=none", "--dry-run=server", `--overrides={"spec": {
		"securityContext": {"runAsUser": 1337, "runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
		"containers": [{"name": "p", "image": "none",
			"securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}}}]}}`)
	n.run(t, "create", "role", "slices", "--verb=get,patch", "--resource=endpointslices")
	n.run(t, "create", "rolebinding", "slices", "--role=slices", "--user=writer")
	slice := strings.TrimSpace(n.run(t, "get", "endpointslices", "-o=name", "-l", discovery.LabelServiceName+"="+derivedName("gateway")))
	rejects("address is not allowed", "patch", slice, "--as=writer", "--dry-run=server", "--type=merge", "-p", `{"ports": [{"port": 81}]}`)
}

// openShiftNamespace has default limits, because the lab's quota requires limits.
const openShiftNamespace = `
apiVersion: v1
kind: Namespace
metadata: {name: NS, annotations: {openshift.io/sa.scc.uid-range: 1000680000/10000}}
---
apiVersion: v1
kind: LimitRange
metadata: {name: defaults, namespace: NS}
spec: {limits: [{type: Container, default: {cpu: "2", memory: 512Mi}, defaultRequest: {cpu: 10m, memory: 32Mi}}]}
`

const openShiftGateway = `
apiVersion: v1
kind: Pod
metadata:
  name: gateway
  namespace: NS
  labels: {app: gateway, isthmus.dev/inject: enabled}
  annotations: {inject.istio.io/templates: gateway}
spec: {terminationGracePeriodSeconds: 1, containers: [{name: istio-proxy, image: auto}]}
`
