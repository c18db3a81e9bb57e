package bench

import (
	"net/http"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/testbed"
)

// BenchmarkTransfer moves the role of the authority from east to north and back, under the mixed load of BenchmarkFaults: 200
// requests per second on a fixed schedule, a quarter of them POSTs. The client is in east, and the servers are in north.
//
//	failed-GET, failed-POST  requests without a complete 200 response, from the baseline to the end
//	cut                      open sessions that broke, of 4
//	command-s                how long `trust authority transfer` took
//	before-pN-ms             latency before the first transfer
//	during-pN-ms             latency of the requests that were due from the start of a command until 1 s after its end
func BenchmarkTransfer(b *testing.B) {
	d, _ := up(b, "--clusters", "3", "--no-app")
	bed := testbed.New(b, d.dir)
	pods := []*testbed.Pod{bed.Server(b, "north", "remote", "remote-1"), bed.Server(b, "north", "remote", "remote-2")}
	f, busy := figures{}, load()
	var windows [][2]time.Time
	transfer := func(from, to string) {
		start := time.Now()
		_, took := isthmus(b, "", "--dir", d.dir, "--cluster", from, "trust", "authority", "transfer", to, "--yes")
		f.add("command s", took.Seconds())
		windows = append(windows, [2]time.Time{start, time.Now().Add(time.Second)})
		time.Sleep(3 * time.Second) // a late effect must fall within the load
	}
	trial := testbed.Scenario{
		Rate: faultRate, Client: bed.Client(b, "east", "client"), Service: testbed.Service{Name: "remote", Preferred: pods}, Victims: pods,
		Fault: func(testing.TB) func() {
			transfer("east", "north")
			return func() { transfer("north", "east") }
		},
	}.Begin(b, 2*faultRate)
	trial.Inject(b)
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
	var during loadgen.Requests
	for _, w := range windows {
		during = append(during, all.Since(w[0]).Before(w[1])...)
	}
	for name, rs := range map[string]loadgen.Requests{"before": all.Before(trial.Injected), "during": during} {
		f.ms(name+" p90 ms", rs.Percentile(90))
		f.ms(name+" p99 ms", rs.Percentile(99))
	}
	f.report(b, busy)
}
