//go:build long

package e2e

import (
	"net/http"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/testbed"
)

// TestSilentPeerIsAvoidedButNotCut freezes proxies under the mixed load, for 5 s and until the mesh gives up on them.
// It is not parallel: other demos on the same CPUs would lengthen the pauses.
func TestSilentPeerIsAvoidedButNotCut(t *testing.T) {
	m := testbed.NewMesh(t, up(t, "--clusters", "3", "--no-app").dir, faultRate)
	for _, s := range m.Pauses() {
		t.Run("paused/"+s.Name, func(t *testing.T) { losesNothing(t, s, 5*time.Second) })
	}
	for _, s := range m.Freezes() {
		t.Run("frozen/"+s.Name, func(t *testing.T) { staysAway(t, s) })
	}
}

// TestSlowPeerLosesNothing runs the mixed load over a slow, lossy link, through throttled sidecars, and through
// proxies whose agent is frozen. It needs root or `unshare -Ur`, and /dev/net/tun.
func TestSlowPeerLosesNothing(t *testing.T) {
	m := testbed.NewMesh(t, up(t, "--clusters", "3", "--no-app").dir, faultRate)
	for _, s := range m.SlowLinks() {
		t.Run("slow-link/"+s.Name, func(t *testing.T) { losesNothing(t, s, 20*time.Second) })
	}
	for _, s := range m.Throttles() {
		t.Run("throttled/"+s.Name, func(t *testing.T) { losesNothing(t, s, 20*time.Second) })
	}
	for _, s := range m.AgentPauses() {
		t.Run("paused/"+s.Name, func(t *testing.T) { losesNothing(t, s, 5*time.Second) })
	}
}

// TestRollingRestartFailsNoRequest restarts gateways, sidecars and control planes under the mixed load.
func TestRollingRestartFailsNoRequest(t *testing.T) {
	m := testbed.NewMesh(t, up(t, "--clusters", "3", "--no-app").dir, faultRate)
	for _, s := range m.Restarts() {
		t.Run(s.Name, func(t *testing.T) {
			// The sessions do not end by themselves, so the proxy that holds them closes them when its drain is over.
			if report := underFault(t, s, 0); len(report.Requests.Failed()) > 0 {
				t.Errorf("want no failed request, got %v", report)
			}
		})
	}
}

func underFault(t *testing.T, s testbed.Scenario, length time.Duration) loadgen.Report {
	t.Helper()
	trial := s.Begin(t, faultRate/2)
	trial.Inject(t)
	<-time.After(length)
	trial.Restore()
	t.Logf("the fault began at %s and lasted %v", trial.Injected.Format(time.StampMilli), trial.Restored.Sub(trial.Injected))
	return trial.Finish(t)
}

func losesNothing(t *testing.T, s testbed.Scenario, length time.Duration) {
	t.Helper()
	if report := underFault(t, s, length); len(report.Requests.Failed()) > 0 || len(report.Cut()) > 0 {
		t.Errorf("want 0 failed and 0 cut, got %v", report)
	}
}

// staysAway keeps a peer frozen until the mesh has given up on it, and for some seconds after that.
// Once requests avoid the peer, none may be sent to it: users' requests must not be the probe.
func staysAway(t *testing.T, s testbed.Scenario) {
	t.Helper()
	trial := s.Begin(t, faultRate/2)
	trial.Inject(t)
	frozen := time.Now()
	var suspected int // the number of the first request that must avoid the peer
	trial.Await(t, "new requests to avoid the peer", func(rs loadgen.Requests) bool {
		streak := rs.Since(frozen).Where(trial.Avoided).LastStreak(faultRate)
		if streak != nil {
			suspected = streak[len(streak)-1].N + 1
		}
		return streak != nil
	})
	var end int
	trial.Await(t, "the requests that wait for the peer to end", func(rs loadgen.Requests) bool {
		end = len(rs) + 3*faultRate // longer than an ejection, after which Envoy would try the peer again
		return len(rs.Numbered(0, suspected)) == suspected
	})
	trial.Await(t, "further requests", func(rs loadgen.Requests) bool { return len(rs.Numbered(0, end)) == end })
	trial.Restore()

	all := trial.Finish(t).Requests
	if failed := all.Method(http.MethodGet).Failed(); len(failed) > 0 {
		t.Errorf("want no failed GET, got %v", failed)
	}
	later := all.Numbered(suspected, end)
	if sent := later.Where(func(r loadgen.Request) bool { return !trial.Avoided(r) }); len(sent) > 0 {
		t.Errorf("%d of %d requests were retried or failed after the peer was suspected: %v", len(sent), len(later), sent)
	}
	// Without a retry among the earlier requests, the check above could not have seen one either.
	if len(all.Where(func(r loadgen.Request) bool { return r.Attempts > 1 })) == 0 {
		t.Errorf("no request reports a second attempt: %v", all)
	}
}
