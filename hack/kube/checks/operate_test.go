//go:build guides

package checks

import (
	"os"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// operateValues make an installation that starts and stops quickly.
const operateValues = "image.registry=isthmus.local,image.tag=1,controlPlane.replicas=1,gateway.replicas=1,gateway.deregistrationDelay=0,gateway.terminationDrainDuration=1s,edge.enabled=false"

// TestOperate covers what check tries, what install and upgrade report and prune, and what uninstall lists.
func TestOperate(t *testing.T) {
	c := clusters[0]
	t.Run("check before installing", func(t *testing.T) {
		c.prints(t, true, "check --pre --set "+operateValues, "ok   crds", "ok   pods: admission control accepts", "ok   redirect: admission control accepts")
	})
	c.purgedAfter(t)
	c.prints(t, true, "install --timeout 2m --set federation.name=mesh.example.com,federation.cluster=east,"+operateValues,
		"cluster east is the authority", "isthmus-recovery-mesh.example.com.age", "passphrase: ")
	ns := c.namespace(t)
	c.kubectl(t, "label", "namespace", ns, "isthmus.dev/inject=enabled")
	c.green(t)

	t.Run("check tries pods", func(t *testing.T) {
		c.prints(t, true, "check --timeout 2m -n "+ns, "ok   workloads", "ok   peer-gateways", "got a sidecar in "+ns, "ok   canary: in namespace "+ns, "passed through the sidecar")
		c.hasNoCanary(t, ns)
	})
	t.Run("peer gateways", func(t *testing.T) { peerGateways(t, c, clusters[1]) })
	t.Run("webhook firewall", func(t *testing.T) {
		port := c.kubectl(t, "-n", system, "get", "deployment", "isthmus-controlplane", "-o", `jsonpath={.spec.template.spec.containers[0].ports[?(@.name=="webhook")].containerPort}`)
		c.firewall(t, "tcp dport "+port+" drop")
		c.prints(t, false, "check", "fail injection: the API server cannot call", "allow TCP port "+port, "ok   canary: not tried")
	})
	t.Run("control plane port blocked", func(t *testing.T) { canaryWithoutControlPlane(t, c, ns) })
	t.Run("quota rejects pods", func(t *testing.T) {
		c.kubectl(t, "-n", system, "create", "quota", "full", "--hard=pods=3") // the control plane, the gateway and the provisioner
		defer c.kubectl(t, "-n", system, "delete", "quota", "full")
		eventually(t, "the quota counts", func() error {
			return wants(c.kubectl(t, "-n", system, "get", "quota", "full", "-o", "jsonpath=used={.status.used.pods}"), nil, "used=3")
		})
		c.prints(t, false, "upgrade --timeout 15s --set gateway.replicas=2", "waiting for Deployment isthmus-system/isthmus-gateway: its pods are rejected", "exceeded quota: full", "fix: raise the ResourceQuota")
		c.prints(t, true, "check --no-canary", "warn workloads", "exceeded quota: full")
	})
	t.Run("autoscaling keeps the replicas", func(t *testing.T) {
		c.prints(t, true, "upgrade --timeout 2m --set gateway.replicas=2")
		c.prints(t, true, "upgrade --timeout 2m --set gateway.autoscaling.enabled=true,gateway.autoscaling.minReplicas=1")
		if replicas := c.kubectl(t, "-n", system, "get", "deployment", "isthmus-gateway", "-o", "jsonpath={.spec.replicas}"); replicas != "2" {
			t.Errorf("got %s replicas under the autoscaler, want 2", replicas)
		}
		c.prints(t, true, "upgrade --timeout 2m -o json --set gateway.replicas=1,gateway.autoscaling.enabled=false", `"HorizontalPodAutoscaler isthmus-system/isthmus-gateway","outcome":"deleted"`)
	})
	t.Run("upgrade prunes", func(t *testing.T) {
		const ingress = "isthmus-ingressgateway"
		c.prints(t, true, "upgrade --timeout 2m --set ingress.enabled=true,ingress.replicas=1,cni.enabled=true")
		if ready := c.kubectl(t, "-n", system, "get", "deployment", ingress, "-o", "jsonpath={.status.readyReplicas}"); ready != "1" {
			t.Errorf("upgrade returned with %q ready ingress pods", ready)
		}
		c.kubectl(t, "label", "namespace", ns, "pod-security.kubernetes.io/enforce=restricted")
		defer c.kubectl(t, "label", "namespace", ns, "pod-security.kubernetes.io/enforce-")
		c.green(t)
		c.prints(t, true, "check --timeout 2m -n "+ns, "passed through the sidecar")
		c.prints(t, true, "upgrade --timeout 2m -o json --set ingress.enabled=false,cni.enabled=false",
			`"Deployment isthmus-system/`+ingress+`","outcome":"deleted"`, `"ClusterRole isthmus-cni","outcome":"deleted"`, "pods with a sidecar are rejected in "+ns)
		if _, err := c.typed.CoreV1().Services(system).Get(t.Context(), ingress, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
			t.Errorf("Service %s: got %v, want it deleted", ingress, err)
		}
	})
	t.Run("uninstall lists sidecars", func(t *testing.T) {
		c.kubectl(t, "-n", ns, "create", "deployment", "web", "--image=isthmus.local/echo:1")
		c.kubectl(t, "-n", ns, "rollout", "status", "deployment/web", "--timeout", patience.String())
		c.prints(t, true, "uninstall --timeout 2m", ns+"/web-", "kubectl -n "+ns+" rollout restart deployment/web")
		if left := c.kubectl(t, "-n", system, "get", "all,roles,poddisruptionbudgets,resourcequotas", "-o", "name"); left != "" {
			t.Errorf("uninstall left %s", left)
		}
	})
}

// peerGateways checks a cluster before and after it joins by Helm values, and then blocks its gateway.
func peerGateways(t *testing.T, east, west *cluster) {
	const install = "install --timeout 2m --set federation.joinTokenSecret=join," + operateValues
	west.purgedAfter(t)
	west.prints(t, true, install, "joins when Secret isthmus-system/join")
	west.prints(t, true, "check", "waiting to join")
	west.kubectl(t, "-n", system, "create", "secret", "generic", "join", "--from-literal=token="+east.isthmus(t, "", "cluster", "token", "create", "west"))
	west.prints(t, true, install, "cluster west is a member of federation mesh.example.com")
	eventually(t, "the handshake succeeds", func() error { return east.says(t, "ok   peer-gateways: 1 TLS handshake") })
	// Without an open connection, the firewall would make west unreachable, and check would list the handshake as an effect of that.
	eventually(t, "the stream is up", func() error { return east.says(t, "ok   streams: every member's catalogue stream is up") })
	eventually(t, "west is reachable", func() error { return east.says(t, "ok   peers: 1 reachable") })
	west.firewall(t, "tcp dport 15443 ct state new drop")
	east.prints(t, true, "check --no-canary", "warn peer-gateways: 1 of 1 TLS handshakes failed", ":15443")
}

// canaryWithoutControlPlane blocks new connections to port 15012. The canary fails, and is deleted even if check is interrupted.
func canaryWithoutControlPlane(t *testing.T, c *cluster, ns string) {
	eventually(t, "the webhook responds", func() error { return c.says(t, "ok   injection") })
	c.firewall(t, "tcp dport 15012 ct state new drop")
	c.prints(t, false, "check --timeout 20s -n "+ns, "fail canary", "TCP port 15012")
	c.hasNoCanary(t, ns)

	check := c.command(t, "", "check", "--timeout", "2m", "-n", ns)
	if err := check.Start(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the canary exists", func() error { return wants(c.kubectl(t, "-n", ns, "get", "pods"), nil, "isthmus-canary-") })
	_ = check.Process.Signal(os.Interrupt) // if it has exited, the exit code says so
	if err := check.Wait(); check.ProcessState.ExitCode() != 130 {
		t.Errorf("an interrupted check: got %v, want exit code 130", err)
	}
	c.hasNoCanary(t, ns)
}

func (c *cluster) hasNoCanary(t *testing.T, ns string) {
	t.Helper()
	if pods := c.kubectl(t, "-n", ns, "get", "pods", "-o", "name"); pods != "" {
		t.Errorf("check left %s", pods)
	}
}

// firewall applies an nftables rule to the packets that the nodes forward, until the test ends.
func (c *cluster) firewall(t *testing.T, rule string) {
	t.Helper()
	nft := func(script string) {
		for _, node := range c.Nodes {
			if _, err := kubelab("exec", "--name", c.lab, c.Name+"/"+node.Name, "--", "nft", script); err != nil {
				t.Error(err)
			}
		}
	}
	nft("add table ip operate; add chain ip operate block { type filter hook forward priority 0; }; add rule ip operate block " + rule)
	t.Cleanup(func() { nft("delete table ip operate") })
}
