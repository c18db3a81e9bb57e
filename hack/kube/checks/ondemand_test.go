package checks

import (
	"fmt"
	"strings"
	"testing"
)

// unusedService creates a Service for the pods of reviews, and returns its cluster IP once the control plane knows it.
func (c *cluster) unusedService(t *testing.T, name string) string {
	t.Helper()
	c.apply(t, "shop", `
apiVersion: v1
kind: Service
metadata: {name: SERVICE, namespace: NS}
spec: {selector: {app: reviews}, ports: [{name: http, port: 80, targetPort: 8080}]}
`, "SERVICE", name)
	t.Cleanup(func() { c.kubectl(t, "-n", "shop", "delete", "service", name) })
	eventually(t, "the control plane knows "+name+", and the client has not loaded it", func() error {
		out, err := c.tryIsthmus(t, "", "explain", "route", "--from", "tools.shop", "--to", name+".shop.svc.cluster.local:80/", "-o", "json")
		if err == nil && !(strings.Contains(out, "has not loaded") && strings.Contains(out, `"healthy":true`)) {
			err = fmt.Errorf("explain says %s", out)
		}
		return err
	})
	return strings.TrimSpace(c.kubectl(t, "-n", "shop", "get", "service", name, "-o", "jsonpath={.spec.clusterIP}"))
}

// loadedOnDemand sends a sidecar's first request to a Service by its name, to another by its cluster IP, and to a pod of a
// headless one by its address. Only mTLS shows the client's identity to the server.
func loadedOnDemand(t *testing.T, c *cluster) {
	c.unusedService(t, "by-name")
	member := strings.TrimSpace(c.kubectl(t, "-n", "shop", "get", "pod", "db-0", "-o", "jsonpath={.status.podIP}")) + ":8080"
	for _, host := range []string{"by-name", c.unusedService(t, "by-address"), member} {
		if out, err := c.exec(t, spdyStreams, "shop", "tools/tools", "", "curl", "-sSf", "-m", "20", "http://"+host+"/"); err != nil || !strings.Contains(out, "/ns/shop/sa/default") {
			t.Errorf("the first request to %s: %s %v", host, out, err)
		}
	}

	// A Service that is hidden from the client is in the same range, and gets no listener.
	c.apply(t, "shop", `
apiVersion: v1
kind: Service
metadata: {name: hidden, namespace: NS, annotations: {networking.istio.io/exportTo: other}}
spec: {selector: {app: reviews}, ports: [{name: http, port: 80, targetPort: 8080}]}
`)
	defer c.kubectl(t, "-n", "shop", "delete", "service", "hidden")
	for _, host := range []string{strings.TrimSpace(c.kubectl(t, "-n", "shop", "get", "service", "hidden", "-o", "jsonpath={.spec.clusterIP}")), "hidden"} {
		c.shell(t, "shop", "tools/tools", "curl -sSf -m 5 http://"+host+"/", c.Name)
	}
	c.shell(t, "shop", "tools/tools", `curl -sk -m 5 "https://$KUBERNETES_SERVICE_HOST/version"`, "gitVersion")
	if status := c.isthmus(t, "", "proxy", "status", "-o", "json"); strings.Contains(status, `"nack":"`) {
		t.Errorf("a proxy has rejected its configuration: %s", status)
	}
}
