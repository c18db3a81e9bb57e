package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// lostClusterGetsNoRequests cuts off the nearest exporter. Once the control plane has noticed, Envoy must not use
// requests to probe it: the count of retries shows that, whatever the speed of the machine.
func lostClusterGetsNoRequests(t *testing.T, d *demo) {
	northAnswers(t, d)
	d.fault(t, "cut", "north")
	retries := func() (n int) {
		east := d.cluster(t, "east")
		callers, _ := filepath.Glob(filepath.Join(filepath.Dir(east.Admin), "proxy", "caller*", "agent.sock"))
		if len(callers) == 0 {
			t.Fatal("east has no caller")
		}
		for _, socket := range callers {
			for _, count := range d.envoyCounters(t, east, filepath.Base(filepath.Dir(socket)), `^cluster\..*reviews.*\.upstream_rq_retry$`) {
				n += count
			}
		}
		return n
	}
	eventually(t, time.Minute, func() string {
		if out := d.isthmus(t, "east", "cluster", "list"); !strings.Contains(out, "dead") {
			return out
		}
		return ""
	})
	// 5 s on a fixed schedule: Envoy ejects an endpoint for 2 s, so north would be probed twice. A window may see retries
	// to west on a busy machine, so one clean window is enough.
	eventually(t, 40*time.Second, func() string {
		before := retries()
		got := d.call(t, "east", "reviews"+domain, "--count", "500", "--rps", "100", "--concurrency", "512")
		if retried := retries() - before; retried > 0 || got.ByCluster["west"] != 500 {
			return fmt.Sprintf("%d retries, want none: %v", retried, got)
		}
		return ""
	})
	d.fault(t, "restore", "north")
	northAnswers(t, d)
}
