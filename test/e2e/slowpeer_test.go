//go:build long || !tier

package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/internal/testbed"
	"isthmus.dev/isthmus/test/internal/traffic"
)

// faultRate is the requests per second under a fault. BenchmarkFaults sends 200, which would overload a slow or busy machine.
const faultRate = 40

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

func underFault(t *testing.T, s testbed.Scenario, length time.Duration) traffic.Report {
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
	trial.Await(t, "new requests to avoid the peer", func(rs traffic.Requests) bool {
		streak := rs.Since(frozen).Where(trial.Avoided).LastStreak(faultRate)
		if streak != nil {
			suspected = streak[len(streak)-1].N + 1
		}
		return streak != nil
	})
	var end int
	trial.Await(t, "the requests that wait for the peer to end", func(rs traffic.Requests) bool {
		end = len(rs) + 3*faultRate // longer than an ejection, after which Envoy would try the peer again
		return len(rs.Numbered(0, suspected)) == suspected
	})
	trial.Await(t, "further requests", func(rs traffic.Requests) bool { return len(rs.Numbered(0, end)) == end })
	trial.Restore()

	all := trial.Finish(t).Requests
	if failed := all.Method(http.MethodGet).Failed(); len(failed) > 0 {
		t.Errorf("want no failed GET, got %v", failed)
	}
	later := all.Numbered(suspected, end)
	if sent := later.Where(func(r traffic.Request) bool { return !trial.Avoided(r) }); len(sent) > 0 {
		t.Errorf("%d of %d requests were retried or failed after the peer was suspected: %v", len(sent), len(later), sent)
	}
	// Without a retry among the earlier requests, the check above could not have seen one either.
	if len(all.Where(func(r traffic.Request) bool { return r.Attempts > 1 })) == 0 {
		t.Errorf("no request reports a second attempt: %v", all)
	}
}

const slowPostIngress = `
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: %[1]s, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [%[1]s.example.com]}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: %[1]s, namespace: shop}
spec:
  hosts: [%[1]s.example.com]
  gateways: [%[1]s]
  http: [{route: [{destination: {host: %[2]s, port: {number: %[3]d}}}]}]
`

// TestSlowPostOutlastsDefaultTimers sends POSTs that get no response for 70 s, which is longer than Envoy's default
// route timeout (15 s) and the mesh's idle timeouts (up to 60 s). No other traffic keeps their connections busy.
func TestSlowPostOutlastsDefaultTimers(t *testing.T) {
	t.Parallel()
	const delay = 70 * time.Second
	d := up(t, "--clusters", "2", "--no-app")
	bed := testbed.New(t, d.dir)
	services := map[string]string{"local": "east", "remote": "west"}
	for name, cluster := range services {
		bed.Server(t, cluster, name, name+"-1")
		d.apply(t, "east", fmt.Sprintf(slowPostIngress, name, testbed.Host(name), traffic.HTTPPort))
	}
	client, ingress := bed.Client(t, "east", "client"), d.cluster(t, "east").Ingress.HTTP
	outside := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, ingress)
	}}}
	defer outside.CloseIdleConnections()

	results := map[string]func() traffic.Request{}
	for name := range services {
		url := "http://" + name + ".example.com"
		eventually(t, time.Minute, func() string {
			return traffic.Send(outside, url, traffic.Request{Method: http.MethodGet, Due: time.Now()}).Err
		})
		done := make(chan traffic.Request, 1)
		go func() {
			done <- traffic.Send(outside, url, traffic.Request{Method: http.MethodPost, Due: time.Now(), Delay: delay})
		}()
		results["ingress gateway to "+name] = func() traffic.Request { return <-done }

		run := client.Start(t, traffic.Config{Host: testbed.Host(name), LongPost: delay})
		results["sidecar to "+name] = func() traffic.Request { return run.Stop(t).Requests[0] }
	}
	for path, result := range results {
		if r := result(); r.Err != "" || r.Attempts != 1 {
			t.Errorf("%s: the POST ended after %d attempts with error %q, want 1 attempt and no error", path, r.Attempts, r.Err)
		}
	}
}
