//go:build upgrade

package checks

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
)

func TestUpgradeRefusesInstallationTwoReleasesBack(t *testing.T) {
	c := clusters[0]
	tooOld, _ := releaseBefore(t, 2)
	_, step := releaseBefore(t, 1)
	old := buildRelease(t, tooOld, c)
	c.purgedAfter(t)
	c.diagnoseOnFailure(t)
	old.isthmus(t, c, "", "install", "--cluster", "east", "--federation", "mesh.example.com", "--timeout", "5m",
		"--set", "image.registry=isthmus.local,image.tag="+tooOld)
	c.prints(t, false, "upgrade --set image.tag=1 --timeout 2m -o json", "release_unsupported", step)
	c.onlyTag(t, system, "", tooOld)
}

// TestUpgradeAndRollback upgrades one cluster with the CLI and one with Helm, restarts their servers, and rolls all of it
// back. Each cluster sends 100 requests a second to a service that only the other one has. East, the authority cluster, moves
// first in both directions, and rotates the root CA before west follows.
func TestUpgradeAndRollback(t *testing.T) {
	released, version := releaseBefore(t, 1)
	note := " since " + version + " to review"
	east, west := clusters[0], clusters[1]
	both, old := []*cluster{east, west}, buildRelease(t, released, east, west)
	for _, c := range both {
		t.Cleanup(func() {
			c.kubectl(t, "delete", "namespace", "shop", "--ignore-not-found")
			c.isthmus(t, "", "uninstall", "--purge", "--yes", "--timeout", "2m")
		})
		c.diagnoseOnFailure(t)
	}
	values := []string{"--set", "image.registry=isthmus.local,image.tag=" + released + ",controlPlane.logLevel=warn", "--timeout", "5m"}
	old.isthmus(t, east, "", slices.Concat([]string{"install", "--cluster", "east", "--federation", "mesh.example.com"}, values)...)
	old.isthmus(t, west, "", "install", "--crds-only")
	west.helm(t, slices.Concat([]string{"install", "isthmus", old.chart, "--create-namespace"}, values)...)
	west.kubectl(t, "-n", system, "rollout", "status", "deployment/isthmus-controlplane", "--timeout", patience.String())
	old.isthmus(t, west, old.isthmus(t, east, "", "cluster", "token", "create", "west", "--namespaces", "shop"), "cluster", "join", "--token", "-")
	for _, c := range both {
		c.apply(t, "shop", upgraded)
		old.isthmus(t, c, "", "service", "export", c.Name, "-n", "shop")
	}
	east.stopsForPlaintext(t)
	stored := storeOwnKinds(t, east, west)
	var loads []func() load
	for i, c := range both {
		url := "http://" + both[1-i].Name + ".shop.svc.clusterset.local/"
		c.reaches(t, url)
		loads = append(loads, c.load(t, "client", "GET", url, rps/2))
	}

	for _, c := range both {
		notes := c.isthmus(t, "", "upgrade", "--dry-run")
		if !strings.Contains(notes, note) || strings.Contains(notes, "not checked: ") {
			t.Errorf("upgrade --dry-run in %s did not list every resource, or lacks %q:\n%s", c.Name, note, notes)
		}
	}
	east.isthmus(t, "", "upgrade", "--set", "image.tag=1", "--timeout", "5m")
	east.runs(t, "1", os.Getenv("ISTHMUS"))
	east.components(t, "edge", 2)
	stored.afterUpgrade(t)
	rotate := []string{"trust", "rotate", "--yes", "--soak", "1s", "--timeout", "5m"}
	east.isthmus(t, "", rotate...)
	west.coexisting(t, east, released, func() {
		west.helm(t, "upgrade", "isthmus", inRepository(t, "deploy/chart"), "--reuse-values", "--set", "image.tag=1")
	})
	west.runs(t, "1", os.Getenv("ISTHMUS"))
	for _, c := range both {
		c.green(t)
		c.routesToReplicas(t)
	}
	// These connections open after the upgrade, and must survive the rollback.
	late := west.load(t, "client", "GET", "http://"+east.Name+".shop.svc.clusterset.local/", rps/10)

	old.isthmus(t, east, "", append([]string{"install"}, values...)...)
	east.runs(t, released, old.cli)
	old.isthmus(t, east, "", rotate...)
	west.coexisting(t, east, "1", func() { west.helm(t, "rollback", "isthmus") })
	west.runs(t, released, old.cli)
	stored.intact(t, "rolled-back")
	if result := late(); result.Failed > 0 {
		t.Errorf("requests of a client that connected after the upgrade failed: %s", result.text)
	}
	for i, ended := range loads {
		result := ended()
		if t.Logf("figure: from %s: %s", both[i].Name, result.text); result.Failed > 0 {
			t.Errorf("%d of %d requests from %s failed", result.Failed, result.Sent, both[i].Name)
		}
		old.isthmus(t, both[i], "", "check")
		both[i].routesToReplicas(t)
	}
}

// stopsForPlaintext checks that an upgrade names a policy that would start to deny plaintext clients, and changes nothing.
//
// until: 10, because only 0.8.0 allows them
func (c *cluster) stopsForPlaintext(t *testing.T) {
	t.Helper()
	ns := c.namespace(t)
	c.apply(t, ns, deniedNamespace)
	c.ready(t, ns, "vault")
	c.prints(t, false, "upgrade --set image.tag=1 --timeout 2m -o json", "weaker_default", ns+"/no-shop", "PERMISSIVE")
	const permissive = "{apiVersion: security.istio.io/v1, kind: PeerAuthentication, metadata: {name: default, namespace: NS}, " +
		"spec: {mtls: {mode: PERMISSIVE}}}"
	c.apply(t, ns, permissive)
	c.prints(t, true, "upgrade --dry-run")
	c.kubectl(t, "-n", ns, "delete", "pod", "vault")
}

// coexisting holds a rollout while a replica with the image tag from leads, until a pod has started and reached the other cluster
// through the first new replica.
func (c *cluster) coexisting(t *testing.T, other *cluster, from string, rollOut func()) {
	t.Helper()
	first := c.leader(t)
	hold := func(seconds int) {
		c.kubectl(t, "-n", system, "patch", "deployment/isthmus-controlplane", "-p", fmt.Sprintf(`{"spec":{"minReadySeconds":%d}}`, seconds))
	}
	hold(500) // below progressDeadlineSeconds, as Kubernetes requires
	rollOut()
	var upgraded core.Pod
	eventually(t, "a new replica is ready", func() error {
		all := c.replicas(t)
		i := slices.IndexFunc(all, func(p core.Pod) bool { return !strings.HasSuffix(p.Spec.Containers[0].Image, ":"+from) })
		if i < 0 {
			return errors.New("there is none")
		}
		upgraded = all[i]
		return podReady(&upgraded)
	})
	c.apply(t, "shop", pinned, "POD", "pinned", "ADDRESS", upgraded.Status.PodIP)
	c.shell(t, "shop", "pinned/tools", "curl -sSf -m 5 "+importURL(other.Name), other.Name)
	if now := c.leader(t); now.Name != first.Name {
		t.Errorf("%s leads, want %s", now.Name, first.Name)
	}
	hold(0)
	c.kubectl(t, "-n", system, "rollout", "status", "deployment/isthmus-controlplane", "--timeout", "5m")
	c.apply(t, "shop", serverService, "SERVICE", "after-"+from)
	c.shell(t, "shop", "pinned/tools", "curl -sSf -m 5 http://after-"+from+"/", c.Name)
	c.kubectl(t, "-n", "shop", "delete", "pod", "pinned")
}

// runs waits until Isthmus runs only images with the tag and with its first values, then gives the server a new sidecar.
func (c *cluster) runs(t *testing.T, tag, cli string) {
	t.Helper()
	c.onlyTag(t, system, "", tag)
	args := c.kubectl(t, "-n", system, "get", "deployment/isthmus-controlplane", "-o", "jsonpath={..args}")
	if !strings.Contains(args, "--log-level=warn") {
		t.Errorf("%s lost the value controlPlane.logLevel=warn: %s", c.Name, args)
	}
	c.gatewaysConnected(t, cli)
	c.kubectl(t, "-n", "shop", "rollout", "restart", "deployment/server")
	c.onlyTag(t, "shop", "app=server", tag)
	t.Logf("%s runs %s", c.Name, tag)
}

// gatewaysConnected waits until the control plane reports every east-west gateway pod as connected.
// Until an agent reaches the new leader, its Envoy has the old endpoints.
func (c *cluster) gatewaysConnected(t *testing.T, cli string) {
	t.Helper()
	pods := strings.Fields(c.kubectl(t, "-n", system, "get", "pods", "-l", "app.kubernetes.io/component=gateway", "-o", "jsonpath={.items[*].metadata.name}"))
	eventually(t, "the gateways of "+c.Name+" are connected", func() error {
		command := c.command(t, "", "proxy", "status", "-o", "json")
		command.Path = cli
		out, err := command.Output()
		var list struct {
			Items []struct {
				Instance  string
				Connected bool
			}
		}
		err = errors.Join(err, json.Unmarshal(out, &list))
		missing := slices.Clone(pods)
		for _, p := range list.Items {
			missing = slices.DeleteFunc(missing, func(pod string) bool { return p.Connected && strings.Contains(p.Instance, pod) })
		}
		if len(missing) > 0 {
			return errors.Join(fmt.Errorf("%v are not: %s", missing, out), err)
		}
		return err
	})
}
