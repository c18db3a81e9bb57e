package e2e

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// deadline is how long a condition may take to hold, on a busy machine too.
const deadline = 90 * time.Second

// proxies lists the instance names of a cluster's sidecars and east-west gateway.
func (c demoCluster) proxies() (names []string) {
	for _, co := range c.Components {
		if co.Kind == "sidecar" || co.Kind == "gateway" {
			names = append(names, strings.TrimSuffix(co.Name, "/sidecar"))
		}
	}
	return names
}

// sent counts the requests that the callers of a cluster have sent to a service.
func (d *demo) sent(t *testing.T, cluster, service string) (n int) {
	t.Helper()
	c := d.cluster(t, cluster)
	for _, instance := range c.proxies() {
		if !strings.HasPrefix(instance, "caller-") {
			continue
		}
		for _, count := range d.envoyCounters(t, c, instance, `^cluster\.[^.]*_`+service+`_shop_[^.]*\.upstream_rq_total$`) {
			n += count
		}
	}
	return n
}

// afterRequests runs start, which begins load in the background, and returns when each cluster has sent n more requests
// to a service.
func (d *demo) afterRequests(t *testing.T, n int, service string, clusters []string, start func()) {
	t.Helper()
	before := map[string]int{}
	for _, cluster := range clusters {
		before[cluster] = d.sent(t, cluster, service)
	}
	start()
	for _, cluster := range clusters {
		eventually(t, deadline, func() string {
			if got := d.sent(t, cluster, service) - before[cluster]; got < n {
				return fmt.Sprintf("%s has sent %d of %d requests to %s", cluster, got, n, service)
			}
			return ""
		})
	}
}

var markers atomic.Int64

// mark exports the pods of ratings in a cluster under a new name, which it returns. Changes travel in order, so a proxy
// that knows the name also has everything that was applied in that cluster earlier.
func (d *demo) mark(t *testing.T, cluster string) string {
	t.Helper()
	name := fmt.Sprintf("marker-%d-x", markers.Add(1))
	d.apply(t, cluster, fmt.Sprintf(`
{apiVersion: v1, kind: Service, metadata: {name: %[1]s, namespace: shop}, spec: {selector: {app: ratings}, ports: [{name: http, port: 8080}]}}
---
{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, metadata: {name: %[1]s, namespace: shop}}
`, name))
	return name
}

// delivered waits until the callers of some clusters have everything that was applied in another.
func (d *demo) delivered(t *testing.T, from string, to ...string) {
	t.Helper()
	name := d.mark(t, from)
	d.removeAtEnd(t, from, "Service", name)
	d.removeAtEnd(t, from, "ServiceExport", name)
	for _, cluster := range to {
		eventually(t, deadline, func() string {
			if got := d.call(t, cluster, name+domain); got.ByCode["200"] != 1 {
				return got.String()
			}
			return ""
		})
	}
}

// persisted waits until the proxies of a cluster have their present configuration on disk.
func (d *demo) persisted(t *testing.T, cluster string) {
	t.Helper()
	name, c := d.mark(t, cluster), d.cluster(t, cluster)
	// A sidecar does not load the marker, but it gets the name of every ServiceEntry.
	d.apply(t, cluster, fmt.Sprintf("{apiVersion: networking.istio.io/v1, kind: ServiceEntry, metadata: {name: %[1]s, namespace: shop}, spec: {hosts: [%[1]s.example], resolution: DNS, ports: [{name: http, number: 80, protocol: HTTP}]}}", name))
	for _, instance := range c.proxies() {
		state := filepath.Join(d.dir, cluster, "workload", instance)
		if instance == "gateway" {
			state = filepath.Join(d.dir, cluster, instance)
		}
		eventually(t, deadline, func() string {
			cache, err := cachedResources(state)
			if !bytes.Contains(cache, []byte(name)) {
				return fmt.Sprintf("%s/%s has not stored %s: %v", cluster, instance, name, err)
			}
			return ""
		})
	}
}
