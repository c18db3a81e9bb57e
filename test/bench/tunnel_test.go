package bench

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/testbed"
)

// BenchmarkTunnel calls a cluster behind NAT through its hub, and in turn the hub's own service, which is the direct path. Each
// end has two gateways. It needs root or `unshare -Ur`.
//
//	bulk    200 MiB from a tcp port, five times each way
//	request GETs on one connection at 200 per second, five times 2 s each way
//	burst   200 TCP connections at once, with 100 ms between the member and the hub
//	idle    bytes on the wire of a member with two gateways, over 60 s
//	faults  200 requests per second on a fixed schedule
func BenchmarkTunnel(b *testing.B) {
	nat := testbed.StartNAT(b, program(b, ""), "")
	client := nat.Client(b, "north", "client")
	caller, err := nat.StartCaller(b.Context(), "north", client.Name)
	if err != nil {
		b.Fatal(err)
	}
	var mu sync.Mutex // guards id
	id := 0
	download := func(service string, size int) (took time.Duration, failure string) {
		mu.Lock()
		id++
		order := loadgen.Order{ID: id, Kind: loadgen.CallTCP, Down: size}
		mu.Unlock()
		start, address := time.Now(), fmt.Sprint(testbed.Host(service), ":", loadgen.TCPPort)
		failure = caller.Do(b.Context(), loadgen.Call{Order: order, Address: address, Patience: time.Minute}).Err
		return time.Since(start), failure
	}
	b.Run("idle", func(b *testing.B) { measureIdleTunnel(b, nat) })
	for cluster, path := range map[string]string{"east": "direct", "west": "tunnel"} {
		nat.Server(b, cluster, path, path+"-1")
		files := nat.Replica(b, cluster, path+"-files", path+"-files-1")
		if _, err := nat.StartResponder(b.Context(), cluster, files.Name, func(loadgen.Receipt) {}); err != nil {
			b.Fatal(err)
		}
		eventually(b, func() string { _, failure := download(path+"-files", 1); return failure })
	}
	b.Run("bulk", func(b *testing.B) {
		compareWithDirect(b, "MB/s", func(path string) float64 {
			took, failure := download(path+"-files", 200<<20)
			if failure != "" {
				b.Fatal(failure)
			}
			return 200 << 20 / 1e6 / took.Seconds()
		})
	})
	b.Run("request", func(b *testing.B) {
		compareWithDirect(b, "p50 ms", func(path string) float64 {
			run := client.Start(b, loadgen.Config{Host: testbed.Host(path), Rate: faultRate})
			testbed.AwaitSteady(b, run, 2*faultRate)
			return run.Stop(b).Requests.Method(http.MethodGet).Percentile(50).Seconds() * 1000
		})
	})
	b.Run("burst", func(b *testing.B) {
		measureBurst(b, nat, func() (time.Duration, string) { return download("tunnel-files", 1) })
	})
	for _, fault := range nat.Faults() {
		b.Run(fault.Name, func(b *testing.B) {
			f, busy := figures{}, load()
			all := nat.Play(b, fault, client, loadgen.Config{Host: testbed.Host("tunnel"), Rate: faultRate})
			f.add("failed GETs", float64(len(all.Failed().Method(http.MethodGet))))
			f.add("failed POSTs", float64(len(all.Failed().Method(http.MethodPost))))
			f.ms("p90 ms", all.Percentile(90))
			f.ms("p99 ms", all.Percentile(99))
			f.report(b, busy)
		})
	}
}

func compareWithDirect(b *testing.B, unit string, measure func(path string) float64) {
	f, busy := figures{}, load()
	for range 5 {
		direct, tunnel := measure("direct"), measure("tunnel")
		f.add("direct "+unit, direct)
		f.add("tunnel÷direct", tunnel/direct)
	}
	f.report(b, busy)
}

// measureIdleTunnel counts at one gateway. It stops the control planes, whose heartbeats pass through the tunnel.
func measureIdleTunnel(b *testing.B, nat *testbed.NAT) {
	const period, gateways = time.Minute, 2
	for _, cluster := range []string{"east", "north"} {
		injectFault(b, nat.Bed, control.Kill, cluster+"/controlplane")
		defer injectFault(b, nat.Bed, control.Restore, cluster+"/controlplane")
	}
	time.Sleep(10 * time.Second) // for the spare connections to end
	f, busy := figures{}, load()
	before := nat.MemberBytes(b)
	time.Sleep(period)
	f.add("B/s", float64(nat.MemberBytes(b)-before)*gateways/period.Seconds())
	f.report(b, busy)
}

func measureBurst(b *testing.B, nat *testbed.NAT, connect func() (time.Duration, string)) {
	const connections = 200
	defer nat.Distant("east", "west", 100*time.Millisecond)(b)()
	nat.Repark(b) // the hub measures the round trip of each connection when it is parked
	f, busy := figures{}, load()
	took, failures := make([]time.Duration, connections), make([]string, connections)
	var all sync.WaitGroup
	for i := range connections {
		all.Go(func() { took[i], failures[i] = connect() })
	}
	all.Wait()
	failures = slices.DeleteFunc(failures, func(s string) bool { return s == "" })
	if len(failures) > 0 {
		b.Logf("first failure: %s", failures[0])
	}
	slices.Sort(took)
	f.add("failed", float64(len(failures)))
	f.ms("p50 ms", took[connections/2])
	f.ms("p99 ms", took[connections*99/100-1])
	f.report(b, busy)
}
