//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestSharedLimits: a server in west counts for the sidecars of two clusters. Then west is killed while requests come.
func TestSharedLimits(t *testing.T) {
	t.Parallel()
	serve, err := filepath.Abs("../../hack/ratelimit/serve.sh")
	if err == nil {
		_, err = os.Stat("../../.tools/ratelimit")
	}
	if err != nil {
		t.Fatalf("the server of limits is missing (%v): run make ratelimit", err)
	}
	d := up(t, "--clusters", "2", "--no-app")
	d.workload(t, "west", "", "--name", "ratelimit-1", "-n", "shop", "--service", "ratelimit", "--port", "grpc:8081:grpc", "--export", "--", "env", "TMPDIR="+t.TempDir(), serve, "8081") // it is killed, and cleans up nothing
	for _, cluster := range []string{"east", "west"} {
		d.workload(t, cluster, "mirror", "--name", "counted-1", "-n", "shop", "--service", "counted", "--port", "http:8000", "--", program(t), ":8000", "counted")
		d.apply(t, cluster, `---
apiVersion: isthmus.dev/v1alpha1
kind: RateLimit
metadata: {name: there, namespace: shop}
spec: {selector: {matchLabels: {app: counted}}, limits: [{requests: 1, unit: DAY, match: {paths: [/there]}}]}
---
apiVersion: isthmus.dev/v1alpha1
kind: RateLimit
metadata: {name: together, namespace: shop}
spec:
  selector: {matchLabels: {app: counted}}
  shared: {server: "ratelimit.shop.svc.clusterset.local:8081", timeout: 1s, onFailure: deny}
  limits: [{requests: 9, unit: DAY, match: {paths: [/together]}, per: [{header: x-round}]}]
---
apiVersion: isthmus.dev/v1alpha1
kind: RateLimit
metadata: {name: killed, namespace: shop}
spec:
  selector: {matchLabels: {app: counted}}
  shared: {server: "ratelimit.shop.svc.clusterset.local:8081", timeout: 1s}
  limits: [{requests: 40, unit: DAY, match: {paths: [/killed]}}]
`)
	}
	const host = "counted.shop.svc.cluster.local:8000"
	for _, from := range []string{"east", "west"} {
		eventually(t, 60*time.Second, func() string { // what is applied together comes at once
			if got := d.call(t, from, host+"/there"); got.ByCode["429"] != 1 {
				return fmt.Sprintf("no limits in %s yet: %v", from, got)
			}
			return ""
		})
	}
	together := func(round int) (passed int) {
		for from, count := range map[string]string{"east": "5", "west": "20"} {
			got := d.call(t, from, host+"/together", "--count", count, "--header", fmt.Sprint("x-round=", round))
			if passed += got.ByCode["200"]; got.ByCode["200"]+got.ByCode["429"] != got.Requests {
				t.Errorf("from %s: %v", from, got)
			}
		}
		return passed
	}
	round := 0
	eventually(t, 60*time.Second, func() string { // a machine that is too busy answers late: such a request is refused, but counted
		round++
		passed := together(round)
		if passed > 9 {
			t.Errorf("%d requests passed together, 9 may", passed)
		}
		if passed != 9 {
			return fmt.Sprintf("%d requests passed together, want 9", passed)
		}
		return ""
	})

	const day = 24 * 60 * 60
	first := time.Now().Unix() / day
	// On a busy machine the kill can precede the whole load, so the server counts some requests first.
	counted := d.call(t, "east", host+"/killed", "--count", "10", "--timeout", "60s").ByCode["200"]
	killing := time.AfterFunc(time.Second, func() { run(t, "", "demo", "fault", "kill", "west", "--dir", d.dir) })
	defer killing.Stop()
	got := d.call(t, "east", host+"/killed", "--count", "800", "--rps", "200", "--concurrency", "50", "--timeout", "60s") // a busy machine is late, but answers
	windows := int(time.Now().Unix()/day - first + 1)
	if passed := counted + got.ByCode["200"]; got.Failed > 0 || got.ByCode["200"]+got.ByCode["429"] != got.Requests || passed <= 40 || passed > 40*windows+40 {
		t.Errorf("west is killed: %v, want 40 that it counts, 40 that the sidecar counts, and all others refused", got)
	}
	t.Logf("figure: west is killed at 200 requests/s: the slowest of %d took %.0f ms, half of them %.1f ms", got.Requests, got.MaxMs, got.P50Ms)
	eventually(t, 60*time.Second, func() string {
		if said := d.isthmus(t, "east", "analyze", "-o", "json"); !strings.Contains(said, "ISM0281") {
			return "no finding says that nobody counts for all: " + said
		}
		return ""
	})
}
