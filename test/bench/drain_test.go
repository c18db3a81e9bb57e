package bench

import (
	"net/http"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/testbed"
)

// BenchmarkDrain drains and undrains a cluster under the mixed load of BenchmarkFaults: 200 requests per second on a fixed
// schedule, a quarter of them POSTs. The row "remote" drains the nearest exporter, and "local" the client's own cluster.
//
//	failed-GET, failed-POST  requests without a complete 200 response, from the baseline to the end
//	cut                      open sessions that broke, of 4
//	last-arrival-s           when the last request that reached the drained cluster was due, from the start of the command
//	arrived-after-5s         requests that reached it from 5 s after the start of the command until the undrain
//	command-s                how long `cluster drain` took
//	back-s                   from the start of `cluster undrain` until the cluster responds to a new request
//	before-pN-ms             latency before the drain
//	during-pN-ms             latency from the start of the drain to the end, so across both changes
func BenchmarkDrain(b *testing.B) {
	d, _ := up(b, "--clusters", "3", "--no-app")
	bed := testbed.New(b, d.dir)
	client := bed.Client(b, "east", "client")
	for _, row := range []struct{ name, drained, other string }{{"remote", "north", "west"}, {"local", "east", "north"}} {
		pods := []*testbed.Pod{bed.Server(b, row.drained, row.name, row.name+"-1"), bed.Server(b, row.drained, row.name, row.name+"-2")}
		bed.Server(b, row.other, row.name, row.name+"-3")
		b.Run(row.name, func(b *testing.B) {
			f, command := figures{}, []string{"--dir", d.dir, "--cluster", row.drained, "cluster"}
			measureDrain(b, f, testbed.Scenario{
				Rate: faultRate, Client: client, Service: testbed.Service{Name: row.name, Preferred: pods}, Victims: pods,
				Fault: func(testing.TB) func() {
					_, took := isthmus(b, "", append(command, "drain", "--yes")...)
					f.add("command s", took.Seconds())
					return func() { isthmus(b, "", append(command, "undrain")...) }
				},
			})
		})
	}
}

func measureDrain(b *testing.B, f figures, s testbed.Scenario) {
	busy := load()
	trial := s.Begin(b, 2*faultRate)
	trial.Inject(b)
	time.Sleep(max(5*time.Second, 15*time.Second-time.Since(trial.Injected)))
	trial.Restore()
	report := trial.Finish(b)
	all := report.Requests
	if len(all.Failed()) > 0 || len(report.Cut()) > 0 {
		b.Log(report)
	}
	f.add("requests", float64(len(all)))
	f.add("failed GET", float64(len(all.Method(http.MethodGet).Failed())))
	f.add("failed POST", float64(len(all.Method(http.MethodPost).Failed())))
	f.add("cut", float64(len(report.Cut())))

	// A request that was due before the undrain may have waited until after it, so only finished ones count.
	arrived := all.Since(trial.Injected).Where(func(r loadgen.Request) bool {
		return trial.ServedByVictim(r) && finished(r).Before(trial.Restored)
	})
	var last time.Duration
	for _, r := range arrived {
		last = max(last, r.Due.Sub(trial.Injected))
	}
	f.add("last arrival s", last.Seconds())
	f.add("arrived after 5s", float64(len(arrived.Since(trial.Injected.Add(5*time.Second)))))
	back := time.Since(trial.Restored)
	for _, r := range all.Since(trial.Restored).Where(trial.ServedByVictim) {
		back = min(back, finished(r).Sub(trial.Restored))
	}
	f.add("back s", back.Seconds())
	for name, rs := range map[string]loadgen.Requests{"before": all.Before(trial.Injected), "during": all.Since(trial.Injected)} {
		f.ms(name+" p90 ms", rs.Percentile(90))
		f.ms(name+" p99 ms", rs.Percentile(99))
	}
	f.report(b, busy)
}
