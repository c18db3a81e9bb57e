//go:build install

package checks

import (
	"os"
	"testing"
)

// sandboxShop has the Pod Security level restricted, and a quota that makes the injector set its default limits.
const sandboxShop = `
apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {isthmus.dev/inject: enabled, pod-security.kubernetes.io/enforce: restricted}}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: team, namespace: shop}
spec: {hard: {limits.cpu: "8", limits.memory: 8Gi}}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {selector: {app: web}, ports: [{name: http, port: 8080}, {name: other, port: 8081}, {name: tcp, port: 8082}]}
`

// sandboxFiles are shared with the same test for the systemd units.
const sandboxFiles = "test/machines/testdata/sandbox/"

func sandboxFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(inRepository(t, sandboxFiles+name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestTrafficInRestrictedPod runs traffic that needs executable memory, netlink sockets, system calls from Lua or large buffers,
// through sidecars with the runtime's seccomp profile and the default limits.
func TestTrafficInRestrictedPod(t *testing.T) {
	c := clusters[0]
	c.installed(t, "--set", "cni.enabled=true,controlPlane.replicas=1,gateway.replicas=1,edge.enabled=false")
	c.apply(t, "shop", sandboxShop)
	t.Cleanup(func() { c.kubectl(t, "delete", "namespace", "shop") })
	c.diagnoseOnFailure(t)
	c.kubectl(t, "apply", "-f", inRepository(t, sandboxFiles+"mesh.yaml"))
	c.apply(t, "shop", restrictedProgram, "PROGRAM", "web", "COMMAND", quote(t, sandboxFile(t, "server.sh")))
	c.apply(t, "shop", restrictedProgram, "PROGRAM", "client", "COMMAND", "sleep infinity")
	c.kubectl(t, "-n", "shop", "wait", "--for=condition=Available", "--timeout", patience.String(), "deployment/web", "deployment/client")
	get := func(app, path string) string {
		return c.kubectl(t, "-n", "shop", "get", "pods", "-l", "app="+app, "-o", "jsonpath={.items[0]"+path+"}")
	}
	const (
		sidecar = `.spec.initContainers[?(@.name=="isthmus-proxy")]`
		status  = `.status.initContainerStatuses[?(@.name=="isthmus-proxy")]`
	)
	if limits := get("client", sidecar+".resources.limits"); limits != `{"cpu":"500m","memory":"256Mi"}` {
		t.Fatalf("the sidecar has the limits %s, want the defaults", limits)
	}
	pod, script := get("client", ".metadata.name"), sandboxFile(t, "client.sh")
	client := func(t *testing.T, check string) error {
		_, err := c.exec(t, spdyStreams, "shop", pod+"/app", script, "sh", "-s", check, "web")
		return err
	}
	eventually(t, "the first request", func() error { return client(t, "ready") })

	for _, check := range []string{"retries", "lua", "reset", "slow-readers"} {
		t.Run(check, func(t *testing.T) {
			if err := client(t, check); err != nil {
				t.Error(err)
			}
		})
	}
	t.Run("the agent resets a connection on a lost path", func(t *testing.T) {
		background := "cat >/tmp/client.sh; sh /tmp/client.sh session web </dev/null >/dev/null 2>&1 &"
		if _, err := c.exec(t, spdyStreams, "shop", pod+"/app", script, "sh", "-c", background); err != nil {
			t.Fatal(err)
		}
		c.shell(t, "shop", pod+"/app", "cat /tmp/session", "open")
		cniLab{cluster: c, node: get("client", ".spec.nodeName")}.onNode(t, `for n in /var/run/netns/*; do
			nsenter --net=$n ip -o address | grep -qF ' `+get("client", ".status.podIP")+`/' || continue
			nsenter --net=$n nft 'table ip lost { chain lost { type filter hook prerouting priority raw; tcp sport 8082 iif eth0 drop; }; }'
			done`)
		c.shell(t, "shop", pod+"/app", "cat /tmp/session", "ended")
		eventually(t, "the sidecar's log", func() error {
			return wants(c.kubectl(t, "-n", "shop", "logs", pod, "-c", "isthmus-proxy"), nil, "closed connections whose path is lost")
		})
	})
	for _, app := range []string{"client", "web"} {
		if restarts := get(app, status+".restartCount"); restarts != "0" {
			t.Errorf("the sidecar of %s has restarted %s times", app, restarts)
		}
	}
}
