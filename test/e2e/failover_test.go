//go:build smoke

package e2e

import (
	"net/http"
	"testing"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/testbed"
)

// TestFailoverUnderLoad is the short form of the fault tests. The nearest exporter's east-west gateway crashes, and then hangs,
// while requests follow a fixed schedule. Each step waits for a condition, so a slow machine only lengthens it.
func TestFailoverUnderLoad(t *testing.T) {
	m := testbed.NewMesh(t, up(t, "--clusters", "3", "--no-app").dir, faultRate)
	t.Run("killed gateway", func(t *testing.T) { failsOver(t, m.Kills()[0]) })
	t.Run("frozen gateway", func(t *testing.T) { failsOver(t, m.Freezes()[0]) })
}

// failsOver keeps a fault until new requests go elsewhere at their first attempt, and then waits for them to return.
func failsOver(t *testing.T, s testbed.Scenario) {
	trial := s.Begin(t, faultRate/2)
	trial.Inject(t)
	trial.Await(t, "new requests to go to the other cluster", func(rs loadgen.Requests) bool {
		rs = rs.Since(trial.Injected).Where(func(r loadgen.Request) bool { return r.Err == "" && trial.Avoided(r) })
		return rs.LastStreak(faultRate/2) != nil
	})
	trial.Restore()
	all := trial.Finish(t).Requests
	// A POST that may have reached the server is not retried, so it can fail with the gateway.
	if failed := all.Method(http.MethodGet).Failed(); len(failed) > 0 {
		t.Errorf("want no failed GET, got %v", failed)
	}
	during := all.Since(trial.Injected).Before(trial.Restored)
	t.Logf("during the fault: %v; p90 %v, p99 %v", during, during.Percentile(90), during.Percentile(99))
}
