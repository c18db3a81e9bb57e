//go:build mesh

package checks

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"isthmus.dev/isthmus/hack/kube/bins"
)

// entryClients has a client with a sidecar, and a pod behind Service reviews and the headless Service peers.
const entryClients = `
apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {isthmus.dev/inject: enabled}}
---
apiVersion: v1
kind: Pod
metadata: {name: tools, namespace: shop, labels: {app: reviews}}
spec:
  terminationGracePeriodSeconds: 0
  hostname: reviews-0
  subdomain: peers
  containers:
  - {name: tools, image: "isthmus.local/tools:1", command: [sleep, infinity]}
  - {name: echo, image: "isthmus.local/echo:1", env: [{name: POD, value: reviews-0}]}
---
apiVersion: v1
kind: Service
metadata: {name: reviews, namespace: shop}
spec: {selector: {app: reviews}, ports: [{name: http, port: 80, targetPort: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: peers, namespace: shop}
spec: {clusterIP: None, selector: {app: reviews}, ports: [{name: http, port: 8080}]}
`

// TestWorkloadEntries runs servers that are not pods of the mesh behind Kubernetes Services.
func TestWorkloadEntries(t *testing.T) {
	c := clusters[0]
	c.installed(t, "--set", "controlPlane.replicas=1,gateway.replicas=1,gateway.minReadySeconds=0,gateway.deregistrationDelay=0s,edge.enabled=false,machines.enabled=true")
	c.apply(t, "shop", entryClients)
	t.Cleanup(func() { c.kubectl(t, "delete", "namespace", "shop") })
	c.diagnoseOnFailure(t)
	c.ready(t, "shop", "tools")
	t.Run("without a sidecar", func(t *testing.T) { entryWithoutSidecar(t, c) })
	t.Run("with a sidecar", func(t *testing.T) { entryWithSidecar(t, c) })
}

// awaitStatus waits until the conditions of an object in namespace shop contain a text.
func (c *cluster) awaitStatus(t *testing.T, object, want string) {
	t.Helper()
	eventually(t, "the status of "+object, func() error {
		out, err := kubelab("kubectl", "--name", c.lab, c.Name, "--", "-n", "shop", "get", object, "-o", "jsonpath={range .status.conditions[*]}{.type}={.status} {.message};{end}")
		return wants(out, err, want)
	})
}

// entryWithoutSidecar has a plain server on the link, outside the cluster.
func entryWithoutSidecar(t *testing.T, c *cluster) {
	const objects = `
apiVersion: networking.istio.io/v1
kind: WorkloadEntry
metadata: {name: mainframe, namespace: shop, labels: {app: legacy}}
spec: {address: ADDRESS, ports: {web: 18080}}
---
apiVersion: v1
kind: Service
metadata: {name: legacy, namespace: shop}
spec: {selector: {app: legacy}, ports: [{name: http, port: 80, targetPort: web}]}
---
apiVersion: v1
kind: Service
metadata: {name: legacy-headless, namespace: shop}
spec: {clusterIP: None, selector: {app: legacy}, ports: [{name: http, port: 18080}]}
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: legacy, namespace: shop}
spec:
  hosts: [legacy.example.com]
  location: MESH_INTERNAL
  resolution: STATIC
  ports: [{number: 80, name: web, protocol: HTTP}]
  workloadSelector: {labels: {app: legacy}}
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: legacy, namespace: shop}
---
apiVersion: networking.istio.io/v1
kind: WorkloadEntry
metadata: {name: tools, namespace: shop, labels: {app: legacy}}
spec: {address: ADDRESS, ports: {web: 1}}
`
	route, err := kubelab("exec", "--name", c.lab, "link", "--", "ip", "-o", "route", "get", fmt.Sprint(c.Nodes[0].Link))
	_, source, found := strings.Cut(route, " src ")
	if !found {
		t.Fatalf("the link's address: %q, %v", route, err)
	}
	const respond = `sed -n '/^\r/q'; printf 'HTTP/1.1 200 OK\r\ncontent-length: 9\r\nconnection: close\r\n\r\nmainframe'`
	c.background(t, "link", "env", "RESPOND="+respond, "socat", "TCP4-LISTEN:18080,fork,reuseaddr", "SYSTEM:eval $RESPOND")
	c.apply(t, "shop", objects, "ADDRESS", strings.Fields(source)[0])
	for _, host := range []string{"legacy", "legacy.example.com", "legacy.shop.svc.clusterset.local", "legacy-headless:18080", "mainframe.legacy-headless:18080"} {
		c.shell(t, "shop", "tools/tools", "for i in 1 2 3 4; do curl -sSf -m 5 http://"+host+"/ || exit 1; done", strings.Repeat("mainframe", 4))
	}
	c.awaitStatus(t, "workloadentry/tools", "ISM0233")
	if out, _ := c.tryIsthmus(t, "", "analyze", "-n", "shop"); !strings.Contains(out, "ISM0233") || !strings.Contains(out, "ISM0234") {
		t.Errorf("analyze must report the pod's namesake, and the export without an edge proxy:\n%s", out)
	}
	if err := wants(c.isthmus(t, "", "get", "workloadentry", "mainframe", "-n", "shop", "-o", "json"), nil, "NoSidecar"); err != nil {
		t.Error(err)
	}
	if _, err := kubelab("kubectl", "--name", c.lab, c.Name, "--", "-n", "shop", "patch", "workloadentry", "mainframe", "--type=merge", "-p", `{"spec":{"address":"127.0.0.1"}}`); !strings.Contains(fmt.Sprint(err), "ISM0104") {
		t.Errorf("the webhook must reject a loopback address: %v", err)
	}
	c.kubectl(t, "-n", "shop", "delete", "workloadentry", "tools")
	c.green(t)
	c.kubectl(t, "-n", "shop", "delete", "workloadentry", "mainframe")
	c.shell(t, "shop", "tools/tools", "curl -s -m 5 http://legacy/", "no healthy upstream")
}

// entryWithSidecar uses the network namespace of a pod outside the mesh as a machine, because pods can route to it. Its sidecar
// has no upstream DNS server.
func entryWithSidecar(t *testing.T, c *cluster) {
	ns := c.namespace(t)
	c.apply(t, ns, `
apiVersion: v1
kind: Pod
metadata: {name: host, namespace: NS}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - {name: tools, image: "isthmus.local/tools:1", command: [sleep, infinity]}
  - {name: echo, image: "isthmus.local/echo:1", env: [{name: POD, value: billing-vm}]}
---
apiVersion: networking.istio.io/v1
kind: WorkloadGroup
metadata: {name: billing, namespace: shop}
spec: {metadata: {labels: {app: billing}}, template: {serviceAccount: billing, ports: {http: 8080}}}
---
apiVersion: v1
kind: Service
metadata: {name: billing, namespace: shop}
spec: {selector: {app: billing}, ports: [{name: http, port: 80}]}
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: reviews, namespace: shop}
`)
	host := c.ready(t, ns, "host")
	c.awaitCheck(t, "machine-access", "ok", ":15012")
	node, dir := c.Name+"/"+host.Spec.NodeName, machineFiles(t)
	pid, err := kubelab("exec", "--name", c.lab, node, "--", "sh", "-c", `for p in /proc/[0-9]*; do grep -q pod`+string(host.UID)+` $p/cgroup && grep -q ^sleep $p/comm && echo ${p#/proc/}; done 2>/dev/null; true`)
	if err != nil {
		t.Fatal(err)
	}
	onMachine := func(program string, args ...string) []string {
		return append([]string{"nsenter", "--net", "--target", strings.TrimSpace(pid), "env", "ISTHMUS_MACHINE_DIR=" + dir + "/enrollments", filepath.Join(dir, program)}, args...)
	}
	run := func(args ...string) error {
		_, err := kubelab(append([]string{"exec", "--name", c.lab, node, "--"}, onMachine("isthmus", args...)...)...)
		return err
	}
	token := strings.TrimSpace(c.isthmus(t, "", "machine", "token", "create", "-n", "shop", "--group", "billing"))
	eventually(t, "the machine enrolls", func() error { return run("machine", "enroll", "--name", "billing-vm", "--token", token) })
	stop := c.background(t, node, onMachine("isthmus-proxy", "sidecar", "--machine", "--envoy", dir+"/envoy", "--run", "/tmp/billing", "--dir", dir+"/state", "--drain", "1s")...)

	c.awaitStatus(t, "workloadentry/billing-vm", "isthmus.dev/Ready=True")
	c.shell(t, "shop", "tools/tools", "curl -sSf -m 5 http://billing/", "/ns/shop/sa/default") // only mTLS shows the client's identity
	for _, name := range []string{"reviews.shop.svc.cluster.local", "reviews.shop.svc.clusterset.local"} {
		c.shell(t, ns, "host/tools", "curl -sSf -m 5 http://"+name+"./", "/ns/shop/sa/billing")
	}
	c.shell(t, ns, "host/tools", "curl -sSf -m 5 http://reviews-0.peers.shop.svc.cluster.local.:8080/", `"pod":"reviews-0"`)

	const untilStopped = `touch /dev/shm/run; while [ -e /dev/shm/run ]; do curl -sSf -m 5 -o /dev/null http://billing/ 2>>/dev/shm/failed; echo >>/dev/shm/sent; sleep 0.1; done`
	c.shell(t, "shop", "tools/tools", "("+untilStopped+") >/dev/null 2>&1 &", "")
	leader := c.leader(t).Name
	c.restart(t)
	c.servedByOther(t, leader)
	eventually(t, "the machine reaches the new leader", func() error {
		out, err := c.tryIsthmus(t, "", "machine", "list", "-o", "json")
		return wants(out, err, `"connected":true`)
	})
	c.green(t)
	if out := c.shell(t, "shop", "tools/tools", "rm -f /dev/shm/run; test -s /dev/shm/sent && cat /dev/shm/failed", ""); out != "" {
		t.Errorf("requests failed while the leader changed:\n%s", out)
	}

	stop()
	c.awaitStatus(t, "workloadentry/billing-vm", "isthmus.dev/Ready=False")
	c.shell(t, "shop", "tools/tools", "curl -s -m 5 http://billing/", "no healthy upstream")
	c.isthmus(t, "", "machine", "revoke", "billing-vm")
	if left := c.kubectl(t, "-n", "shop", "get", "workloadentries", "-o", "name"); strings.Contains(left, "billing-vm") {
		t.Errorf("a revoked machine leaves %s", left)
	}
}

// machineFiles copies the binaries to a directory that nodes can read.
func machineFiles(t *testing.T) (dir string) {
	t.Helper()
	cache, err := bins.CacheDir()
	if err == nil {
		dir, err = os.MkdirTemp(cache, "machine-")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	cp := exec.Command("cp", "bin/isthmus", "bin/isthmus-proxy", ".tools/envoy", dir)
	cp.Dir = filepath.Dir(filepath.Dir(os.Getenv("ISTHMUS")))
	if out, err := cp.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return dir
}
