//go:build named

package checks

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"testing"
	"time"
)

// TestDashboardWithPrometheus sends requests, and then restarts the control plane with --prometheus-url. The browser must find
// those requests, which only Prometheus still has.
func TestDashboardWithPrometheus(t *testing.T) {
	c := clusters[0]
	c.installed(t, "--set", incidentValues)
	c.apply(t, "shop", strictShop)
	t.Cleanup(func() { c.kubectl(t, "delete", "namespace", "shop") })
	c.apply(t, "shop", incidentEcho, "POD", "visitor")
	mcsNamespace{c, "shop"}.service(t, "visitor", "selector: {app: visitor}, ports: [{name: http, port: 8080}]")
	c.kubectl(t, "-n", "shop", "rollout", "status", "deployment/visitor", "--timeout=5m")
	p := startPrometheus(t, c)

	const requests = `sum by (destination_service_name) (istio_requests_total{reporter="source"})`
	scraped := func(condition string) {
		eventually(t, "Prometheus has requests "+condition, func() error {
			services, err := p.query(t, requests+condition, "destination_service_name")
			return errors.Join(err, unless(slices.Contains(services, "visitor"), "it has them for %v", services))
		})
	}
	end := c.loggedLoad(t, io.Discard, "visitor", 5, "--for", "30m", "http://visitor:8080/")
	scraped("> 0")
	sent := end().Sent
	scraped(fmt.Sprint("== ", sent))
	then := time.Now().Add(time.Second)

	address := c.kubectl(t, "-n", p.ns, "get", "pod", "prometheus", "-o", "jsonpath={.status.podIP}")
	values := incidentValues + ",controlPlane.args={--prometheus-url=http://" + address + ":9090}"
	c.isthmus(t, "", slices.Concat([]string{"install", "--cluster", "east", "--federation", "mesh.example.com", "--set", values}, images)...)
	c.kubectl(t, "-n", system, "rollout", "status", "deployment/isthmus-controlplane", "--timeout=5m")
	c.green(t)

	d := openDashboard(t, c, inRepository(t, ".cache/prometheus-dashboard"))
	query := url.Values{"expression": {requests}, "since": {"5m"}, "at": {then.UTC().Format(time.RFC3339)}}
	d.screenshot(t, "/query?"+query.Encode(), "query", fmt.Sprintf(" %d %s ", sent, then.Format(time.TimeOnly)))
	d.screenshot(t, "/service/shop/visitor?since=6h", "service", "720h")
	d.screenshot(t, "/overview", "overview", "east")
}
