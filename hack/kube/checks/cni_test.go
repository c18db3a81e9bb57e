//go:build install

package checks

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func (l cniLab) onNode(t testing.TB, line string) string {
	t.Helper()
	out, err := kubelab("exec", "--name", l.lab, l.Name+"/"+l.node, "--", "sh", "-c", line)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// cniFiles describes everything in the node's CNI directories.
func (l cniLab) cniFiles(t testing.TB) string {
	return l.onNode(t, `find /etc/cni /opt/cni -printf '%p %M %U %l\n' -type f -exec sha256sum {} \; | sort; find /run -maxdepth 1 -name '*isthmus*'`)
}

func (l cniLab) chained(t testing.TB) error {
	return wants(l.onNode(t, "cat "+cniConfig), nil, `"isthmus-cni"`)
}

func (l cniLab) pod(t testing.TB, name string) *core.Pod {
	t.Helper()
	p, err := l.typed.CoreV1().Pods(l.ns).Get(context.Background(), name, metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// inMesh waits until the server sees the pod's identity, and deletes the pod when the test ends.
func (l cniLab) inMesh(t *testing.T, name string) {
	t.Helper()
	l.ready(t, l.ns, name)
	l.shell(t, l.ns, name+"/app", "curl -sSf -m 5 http://server/", "spiffe://east.mesh.example.com/ns/"+l.ns+"/sa/default")
	t.Cleanup(func() { l.kubectl(t, "-n", l.ns, "delete", "pod", name, "--wait=false") })
}

// startsWithoutWaiting checks that a new pod has its rules before its init container runs.
func (l cniLab) startsWithoutWaiting(t *testing.T, name string) {
	t.Helper()
	l.start(t, name, "enabled")
	l.inMesh(t, name)
	if log := l.kubectl(t, "-n", l.ns, "logs", name, "-c", "isthmus-init"); log != "" {
		t.Errorf("the init container of %s waited:\n%s", name, log)
	}
}

// pauseAgents takes the agents off the nodes, and leaves their DaemonSet.
func (l cniLab) pauseAgents(t *testing.T) (resume func()) {
	patch := func(value string) {
		l.kubectl(t, "-n", "kube-system", "patch", "daemonset", "isthmus-cni", "-p", `{"spec":{"template":{"spec":{"nodeSelector":{"paused":`+value+`}}}}}`)
	}
	resume = func() {
		patch("null")
		l.awaitAgents(t, 1)
	}
	t.Cleanup(resume)
	patch(`"true"`)
	l.awaitAgents(t, 0)
	return resume
}

// TestCNI runs pods under the Pod Security level restricted, through the failures that a CNI plugin meets.
func TestCNI(t *testing.T) {
	c := clusters[0]
	l := cniLab{cluster: c, ns: c.namespace(t), node: c.Nodes[0].Name}
	before := l.cniFiles(t)
	l.onNode(t, "cp "+cniConfig+" /run/node/primary.conflist")
	rewrite := func(t testing.TB) { l.onNode(t, "cat /run/node/primary.conflist >"+cniConfig) }
	c.installed(t, "--set", "cni.enabled=true,controlPlane.replicas=1,gateway.replicas=1,edge.enabled=false")
	c.kubectl(t, "label", "namespace", l.ns, "isthmus.dev/inject=enabled", "pod-security.kubernetes.io/enforce=restricted")
	l.awaitAgents(t, 1)
	c.apply(t, l.ns, strictServer)
	l.start(t, "server", "enabled")
	server := c.ready(t, l.ns, "server")
	run := func(name string, test func(t *testing.T)) {
		t.Run(name, func(t *testing.T) {
			c.diagnoseOnFailure(t)
			test(t)
			if t.Failed() {
				t.Log(c.kubectl(t, "-n", "kube-system", "logs", "-l", cniSelector, "--tail=30"))
			}
		})
	}

	run("restricted pods use mTLS", func(t *testing.T) {
		l.startsWithoutWaiting(t, "client")
		l.start(t, "plain", "disabled")
		c.ready(t, l.ns, "plain")
		c.shell(t, l.ns, "plain", "curl -sSf -m 3 http://"+hostPort(server.Status.PodIP, 8080)+"/ || echo denied", "denied")
		tables := l.onNode(t, `for n in /var/run/netns/*; do nsenter --net=$n nft list tables; done`)
		for _, table := range []string{"ip isthmus", "ip6 isthmus", "ip isthmus_revoke", "ip isthmus_source"} {
			if n := strings.Count(tables, "table "+table+"\n"); n != 2 {
				t.Errorf("%d pods have the table %s, want 2", n, table)
			}
		}
		if host := l.onNode(t, "nft list tables"); strings.Contains(host, "isthmus\n") {
			t.Errorf("the node has a pod's rules:\n%s", host)
		}
		eventually(t, "isthmus check", func() error {
			out, _ := c.tryIsthmus(t, "", "check")
			return wants(out, nil, "the CNI plugin is ready on every node")
		})
	})

	run("OpenShift user range", func(t *testing.T) {
		other := cniLab{cluster: c, ns: c.namespace(t), node: l.node}
		c.kubectl(t, "annotate", "namespace", other.ns, "openshift.io/sa.scc.uid-range=1000680000/10000")
		c.kubectl(t, "label", "namespace", other.ns, "isthmus.dev/inject=enabled")
		other.start(t, "client", "enabled")
		if user := *c.ready(t, other.ns, "client").Spec.InitContainers[1].SecurityContext.RunAsUser; user != 1000689999 {
			t.Errorf("the sidecar runs as user %d, want 1000689999", user)
		}
		c.shell(t, other.ns, "client/app", "curl -sSf -m 5 http://server."+l.ns+"/", "/ns/"+other.ns+"/")
	})

	run("primary CNI rewrites its file", func(t *testing.T) {
		rewrite(t)
		eventually(t, "the plugin is chained again", func() error { return l.chained(t) })
		l.startsWithoutWaiting(t, "after-rewrite")
	})

	run("agent is down", func(t *testing.T) {
		resume := l.pauseAgents(t)
		if err := l.chained(t); err != nil {
			t.Errorf("a restart removed the plugin: %v", err)
		}
		l.start(t, "unaffected", "disabled")
		l.start(t, "agent-down", "enabled")
		c.ready(t, l.ns, "unaffected")
		waits := func(name string) {
			eventually(t, name+" waits", func() error {
				log, err := kubelab("kubectl", "--name", c.lab, c.Name, "--", "-n", l.ns, "logs", name, "-c", "isthmus-init")
				return wants(log, err, "waiting for the traffic redirect")
			})
		}
		waits("agent-down")
		rewrite(t)
		l.start(t, "plugin-absent", "enabled")
		waits("plugin-absent")
		eventually(t, "the init container explains its failure", func() error {
			status := l.pod(t, "agent-down").Status.InitContainerStatuses[0]
			return wants(status.State.String()+status.LastTerminationState.String(), nil, "its traffic is not redirected to the sidecar")
		})
		for _, name := range []string{"agent-down", "plugin-absent"} {
			if p := l.pod(t, name); p.Status.Phase != core.PodPending || p.Status.ContainerStatuses[0].State.Waiting == nil {
				t.Errorf("the application of %s started without the redirect: %+v", name, p.Status)
			}
		}
		resume()
		l.inMesh(t, "agent-down")
		l.inMesh(t, "plugin-absent")
		l.startsWithoutWaiting(t, "after-restart")
	})

	run("node reboots", func(t *testing.T) {
		c.fault(t, "node-kill", l.node)
		c.fault(t, "node-start", l.node)
		eventually(t, "the server restarts", func() error {
			if p := l.pod(t, "server"); p.Status.ContainerStatuses[0].RestartCount == 0 || podReady(p) != nil {
				return fmt.Errorf("its status is %+v", p.Status)
			}
			return nil
		})
		l.start(t, "after-reboot", "enabled")
		l.inMesh(t, "after-reboot")
		c.shell(t, l.ns, "plain", "curl -sSf -m 3 http://"+hostPort(l.pod(t, "server").Status.PodIP, 8080)+"/ || echo denied", "denied")
	})

	noTrace := func(t *testing.T) {
		l.awaitAgents(t, 0)
		if after := l.cniFiles(t); after != before {
			t.Errorf("the node had\n%s\nand has\n%s", before, after)
		}
	}
	upgrade := func(t *testing.T, set string) {
		c.isthmus(t, "", slices.Concat([]string{"upgrade", "--set", set}, images)...)
	}
	run("without chaining", func(t *testing.T) {
		upgrade(t, "cni.chained=false")
		eventually(t, "the node is as before", func() error {
			if after := l.cniFiles(t); after != before {
				return fmt.Errorf("it had\n%s\nand has\n%s", before, after)
			}
			return nil
		})
		l.start(t, "unchained", "enabled")
		l.inMesh(t, "unchained")
	})
	run("disabling leaves no trace", func(t *testing.T) {
		upgrade(t, "cni.chained=true")
		eventually(t, "the plugin is chained", func() error { return l.chained(t) })
		upgrade(t, "cni.enabled=false")
		noTrace(t)
		eventually(t, "the webhook names the plugin", func() error {
			_, err := kubelab("kubectl", "--name", c.lab, c.Name, "--", "-n", l.ns, "run", "rejected", "--image=isthmus.local/echo:1", "--dry-run=server")
			return wants(fmt.Sprint(err), nil, "cni.enabled=true")
		})
	})
	run("uninstalling leaves no trace", func(t *testing.T) {
		upgrade(t, "cni.enabled=true")
		l.awaitAgents(t, 1)
		c.isthmus(t, "", "uninstall", "--yes", "--timeout", "2m")
		noTrace(t)
		l.start(t, "after-removal", "disabled")
		c.ready(t, l.ns, "after-removal")
		c.kubectl(t, "-n", l.ns, "delete", "pods,peerauthentications", "--all") // the runtime can still tear down their networks
	})
}
