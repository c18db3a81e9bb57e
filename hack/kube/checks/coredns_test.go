//go:build install

package checks

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

const exportedWeb = `
apiVersion: v1
kind: Service
metadata: {name: web, namespace: NS}
spec: {selector: {app: tools}, ports: [{name: http, port: 80}]}
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: web, namespace: NS}
`

// TestDNSPatchAddsAndRemovesClustersetZone needs one cluster. It changes that cluster's DNS, so it must not run in parallel.
func TestDNSPatchAddsAndRemovesClustersetZone(t *testing.T) {
	c := clusters[0]
	ns := c.namespace(t)
	c.apply(t, ns, toolbox)
	c.ready(t, ns, "tools")
	stock := c.withoutClustersetZone(t, ns)

	c.installed(t)
	c.apply(t, ns, exportedWeb)
	var ip string
	eventually(t, "the import has a clusterset IP", func() error {
		if ip = c.kubectl(t, "-n", ns, "get", "serviceimports", "-o", "jsonpath={.items[*].spec.ips[0]}"); ip == "" {
			return fmt.Errorf("no ServiceImport in %s has one", ns)
		}
		return nil
	})
	if got := c.corefile(t); got != stock {
		t.Fatalf("install without --dns changed the Corefile:\n%s", got)
	}
	c.prints(t, true, "check --timeout 2m", "warn clusterset-dns", "--dns patch")

	c.isthmus(t, "", "upgrade", "--dns", "patch")
	patched := c.corefile(t)
	c.awaitClustersetZone(t, ns, "NOERROR")
	c.shell(t, ns, "tools", "dig +short web."+ns+".svc.clusterset.local A", ip)
	c.prints(t, true, "check --timeout 2m", "ok   clusterset-dns", "to "+ip)
	for _, again := range []string{"upgrade", "install --crds-only --dns patch"} {
		c.isthmus(t, "", strings.Fields(again)...)
		c.kubectl(t, "get", "clusterrole,clusterrolebinding", "isthmus-coredns")
		if got := c.corefile(t); got != patched {
			t.Errorf("%s changed the Corefile:\n%s", again, got)
		}
	}

	c.isthmus(t, "", "uninstall", "--yes")
	if got := c.corefile(t); got != stock {
		t.Errorf("the Corefile after uninstall:\n%s\nwant:\n%s", got, stock)
	}
	c.awaitClustersetZone(t, ns, "NXDOMAIN")
	c.kubectl(t, "-n", ns, "get", "serviceimport", "web")
	c.isthmus(t, "", "uninstall", "--purge", "--yes")
	c.leavesNothing(t)
	eventually(t, "the import and its derived Service are gone", func() error {
		if left := c.kubectl(t, "-n", ns, "get", "serviceimports,services", "-l", "isthmus.dev/import", "-o", "name"); left != "" {
			return fmt.Errorf("left: %s", left)
		}
		return nil
	})
}

// withoutClustersetZone takes the zone and the permission to read ServiceImports from the lab's CoreDNS until the test ends, and
// returns the remaining Corefile. ns has the pod of toolbox.
func (c *cluster) withoutClustersetZone(t *testing.T, ns string) string {
	original := c.corefile(t)
	rules := c.kubectl(t, "get", "clusterrole", "system:coredns", "-o", "jsonpath={.rules}")
	configure := func(corefile, rules string) {
		c.kubectl(t, "patch", "clusterrole", "system:coredns", "--type=merge", "-p", `{"rules": `+rules+`}`)
		c.kubectl(t, "-n", "kube-system", "patch", "configmap", "coredns", "--type=merge", "-p", `{"data": {"Corefile": `+quote(t, corefile)+`}}`)
	}
	t.Cleanup(func() {
		configure(original, rules)
		c.awaitClustersetZone(t, ns, "NOERROR")
	})
	stock := strings.NewReplacer("multicluster clusterset.local", "", " clusterset.local", "").Replace(original)
	configure(stock, strings.ReplaceAll(rules, "multicluster.x-k8s.io", "none.example.com"))
	c.awaitClustersetZone(t, ns, "NXDOMAIN")
	return stock
}

func (c *cluster) corefile(t *testing.T) string {
	return c.kubectl(t, "-n", "kube-system", "get", "configmap", "coredns", "-o", "jsonpath={.data.Corefile}")
}

// awaitClustersetZone waits until the running CoreDNS responds to a query for the zone with a status. It works in cleanups too.
func (c *cluster) awaitClustersetZone(t *testing.T, ns, status string) {
	t.Helper()
	eventually(t, "the clusterset zone has status "+status, func() error {
		// A change of the pod makes the kubelet update the mounted ConfigMap now, instead of within a minute or two.
		c.kubectl(t, "-n", "kube-system", "annotate", "pods", "-l", "k8s-app=kube-dns", "--overwrite", fmt.Sprint("checks/synced=", time.Now().UnixNano()))
		out, err := kubelab("kubectl", "--name", c.lab, c.Name, "--", "-n", ns, "exec", "tools", "--", "dig", "dns-version.clusterset.local", "TXT")
		return wants(out, err, "status: "+status)
	})
}
