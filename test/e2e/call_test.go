//go:build e2e

package e2e

import (
	"fmt"
	"testing"
	"time"
)

// TestShop is what a newcomer sees: every exported service answers from every cluster
// over every protocol, with the caller's identity, and what is not exported does not.
func TestShop(t *testing.T) {
	d := up(t)
	t.Run("exported services answer everywhere", func(t *testing.T) { exportedAnswer(t, d) })
	t.Run("payroll stays at home", func(t *testing.T) { payrollStays(t, d) })
	t.Run("canary by the owner's subsets", func(t *testing.T) { canary(t, d) })
	t.Run("a lost cluster gets no requests", func(t *testing.T) { lostClusterGetsNoRequests(t, d) })
	t.Run("a rolling restart fails nothing", func(t *testing.T) { rollingRestartFailsNothing(t, d) })
}

func exportedAnswer(t *testing.T, d *demo) {
	for _, c := range d.doc.Clusters {
		for service, protocol := range map[string]string{"ratings": "http", "reviews": "http", "inventory": "grpc", "ledger": "tcp"} {
			got := d.call(t, c.Name, service+domain, "--count", "10", "--protocol", protocol)
			if got.Failed != 0 || got.FirstAnswer == nil || got.FirstAnswer.Service != service {
				t.Errorf("%s from %s: %v", service, c.Name, got)
				continue
			}
			want := fmt.Sprintf("spiffe://%s.%s/ns/shop/sa/caller", c.Name, d.doc.Federation)
			if peer := got.FirstAnswer.Peer; protocol != "tcp" && (peer == nil || *peer != want) {
				t.Errorf("%s from %s: the answer names the caller %v, want %s", service, c.Name, peer, want)
			}
		}
	}
}

func payrollStays(t *testing.T, d *demo) {
	if got := d.call(t, "west", "payroll.shop.svc.cluster.local", "--count", "3"); got.Failed != 0 {
		t.Errorf("payroll at home in west: %v", got)
	}
	for _, from := range []string{"east", "north"} {
		if got := d.call(t, from, "payroll"+domain+":8080", "--count", "3"); got.Failed != 3 || got.ByCode["dns"] != 3 {
			t.Errorf("payroll from %s is not exported and must not resolve: %v", from, got)
		}
	}
}

// canaryYAML divides reviews by versions.
const canaryYAML = `
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: reviews, namespace: shop}
spec:
  host: reviews.shop.svc.clusterset.local
  subsets:
  - {name: v1, labels: {version: v1}}
  - {name: v2, labels: {version: v2}}
  - {name: west, labels: {topology.istio.io/cluster: west}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: reviews, namespace: shop}
spec:
  hosts: [reviews.shop.svc.clusterset.local]
  http:
  - route:
    - {destination: {host: reviews.shop.svc.clusterset.local, subset: v2}, weight: 90}
    - {destination: {host: reviews.shop.svc.clusterset.local, subset: v1}, weight: 10}
`

// canary is written in west, the owner of the routes of reviews, and obeyed in east, which has no pods of its own for it, but not
// in north, which has.
func canary(t *testing.T, d *demo) {
	before := d.call(t, "north", "reviews"+domain, "--count", "400")
	d.apply(t, "west", canaryYAML)
	d.removeAtEnd(t, "west", "VirtualService", "reviews")
	d.removeAtEnd(t, "west", "DestinationRule", "reviews")
	eventually(t, 10*time.Second, func() string {
		if got := d.call(t, "east", "reviews"+domain, "--count", "20"); got.ByVersion["v2"] < 15 {
			return got.String()
		}
		return ""
	})
	got := d.call(t, "east", "reviews"+domain, "--count", "5000", "--concurrency", "8")
	if share := 100 * float64(got.ByVersion["v2"]) / 5000; got.Failed != 0 || share < 88 || share > 92 || got.ByCluster["north"] != 5000 {
		t.Errorf("90/10 by version: v2 has %.1f %%, want it of the nearest cluster: %v", share, got)
	}
	after := d.call(t, "north", "reviews"+domain, "--count", "400")
	if after.Failed != 0 || after.ByCluster["north"] != 400 || after.ByVersion["v1"] < before.ByVersion["v1"]-20 {
		t.Errorf("west's rule acts in north: before %v, after %v", before, after)
	}
}
