package bench

import (
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/testbed"
)

const faultRate = 200 // requests per second

// settling is how long new requests may still go to a silent peer. The percentiles "after" start then.
const settling = 1500 * time.Millisecond

// BenchmarkFaults injects one fault per row under the mixed load. Select rows by name:
//
//	ISTHMUS_FAULT=10s go test ./test/bench -run '^$' -benchtime 1x -bench 'Faults/frozen/gateway'
//
// A pause lasts 5 s, a frozen peer or a cut link 1 min, and every other lasting fault 15 s. ISTHMUS_FAULT sets the
// length of all but the pauses. The slow-link rows need root or `unshare -Ur`. Each row reports:
//
//	failed-GET, failed-POST  requests without a complete 200 response, from the baseline to the end
//	cut                      sessions that broke, of 4; all of them cross the faulty component
//	before-pN-ms             latency of the requests that finished in the 2 s before the fault
//	after-pN-ms              latency of the requests due from 1.5 s into the fault until its end
//	slowest-ms               the highest latency of all requests; slowest-GET-ms, of the GETs
//	elsewhere-s              when the last request that tried the faulty peer was due, from the start of the fault
//	tried-after              requests that tried it from 1.5 s into the fault until its end
//	back-s                   from the start of the repair until the peer responds to a new request
//
// The rows of frozen and killed peers, which requests must avoid, are the only ones with elsewhere-s and tried-after.
// Latency is counted from when a request was due, less the 500 ms that the server spends on a slow POST.
func BenchmarkFaults(b *testing.B) {
	long, short := time.Minute, 15*time.Second
	if text := os.Getenv("ISTHMUS_FAULT"); text != "" {
		length, err := time.ParseDuration(text)
		if err != nil || length <= settling {
			b.Fatalf("ISTHMUS_FAULT=%s: want a duration above %v", text, settling)
		}
		long, short = length, length
	}
	d, _ := up(b, "--clusters", "3", "--no-app")
	m := testbed.NewMesh(b, d.dir, faultRate)
	silent := append(m.Freezes(), m.Partition())
	for _, group := range []struct {
		name      string
		scenarios []testbed.Scenario
		length    time.Duration
		avoid     bool // requests must go elsewhere
		fast      bool
	}{
		{name: "baseline", scenarios: []testbed.Scenario{m.NoFault()}, length: 5 * time.Second},
		{name: "paused", scenarios: append(m.Pauses(), m.AgentPauses()...), length: 5 * time.Second},
		{name: "throttled", scenarios: m.Throttles(), length: short},
		{name: "slow-link", scenarios: m.SlowLinks(), length: short},
		{name: "frozen", scenarios: silent, length: long, avoid: true},
		{name: "killed", scenarios: m.Kills(), length: short, avoid: true},
		{name: "restarted", scenarios: m.Restarts()},
		{name: "fast-profile", scenarios: silent, length: long, avoid: true, fast: true}, // last, because the profile stays
	} {
		b.Run(group.name, func(b *testing.B) {
			if group.fast {
				d.useFastProfile(b, m)
			}
			for _, s := range group.scenarios {
				b.Run(s.Name, func(b *testing.B) { measureFault(b, s, group.length, group.avoid) })
			}
		})
	}
}

const fastProfile = `
apiVersion: isthmus.dev/v1alpha1
kind: MeshSettings
metadata: {name: default, namespace: isthmus-system, annotations: {isthmus.dev/failure-detection: Fast}}
spec: {}
`

// useFastProfile selects the Fast profile in every cluster and waits until the client's Envoy has its PING timeout.
func (d *demo) useFastProfile(b *testing.B, m *testbed.Mesh) {
	b.Helper()
	for _, cluster := range []string{"west", "north", "east"} {
		isthmus(b, fastProfile, "--dir", d.dir, "--cluster", cluster, "apply", "-f", "-")
	}
	trial := m.NoFault().Begin(b, faultRate/5) // a sidecar loads only the hosts that it uses
	defer trial.Stop(b)
	eventually(b, func() string {
		if !strings.Contains(m.Client.Envoy(b, "/config_dump?resource=dynamic_active_clusters"), `"timeout": "0.800s"`) {
			return "the client's sidecar does not have the Fast profile"
		}
		return ""
	})
}

func measureFault(b *testing.B, s testbed.Scenario, length time.Duration, avoid bool) {
	busy, f := load(), figures{}
	trial := s.Begin(b, 2*faultRate)
	trial.Inject(b)
	time.Sleep(length)
	trial.Restore()
	report := trial.Finish(b)
	all := report.Requests
	if len(all.Failed()) > 0 || len(report.Cut()) > 0 {
		b.Log(report)
	}

	f.add("fault s", trial.Restored.Sub(trial.Injected).Seconds())
	f.add("requests", float64(len(all)))
	f.add("failed GET", float64(len(all.Method(http.MethodGet).Failed())))
	f.add("failed POST", float64(len(all.Method(http.MethodPost).Failed())))
	f.add("cut", float64(len(report.Cut())))
	f.ms("slowest ms", all.Percentile(100))
	f.ms("slowest GET ms", all.Method(http.MethodGet).Percentile(100))
	before := all.Where(func(r loadgen.Request) bool { return finished(r).Before(trial.Injected) })
	during := all.Since(trial.Injected).Before(trial.Restored)
	after := during.Since(trial.Injected.Add(settling))
	for name, rs := range map[string]loadgen.Requests{"before": before, "after": after} {
		f.ms(name+" p50 ms", rs.Percentile(50))
		f.ms(name+" p90 ms", rs.Percentile(90))
		f.ms(name+" p99 ms", rs.Percentile(99))
	}

	// A request that was due just before the repair may have been sent after it.
	tried := during.Before(trial.Restored.Add(-50 * time.Millisecond)).Where(func(r loadgen.Request) bool { return !trial.Avoided(r) })
	var elsewhere time.Duration
	for _, r := range tried {
		elsewhere = max(elsewhere, r.Due.Sub(trial.Injected))
	}
	if avoid {
		f.add("elsewhere s", elsewhere.Seconds())
		f.add("tried after", float64(len(tried.Since(trial.Injected.Add(settling)))))
	}
	back := time.Since(trial.Restored)
	for _, r := range all.Since(trial.Restored).Where(trial.ServedByVictim) {
		back = min(back, finished(r).Sub(trial.Restored))
	}
	f.add("back s", back.Seconds())
	f.report(b, busy)
}

func finished(r loadgen.Request) time.Time { return r.Due.Add(r.Delay + r.Latency) }
