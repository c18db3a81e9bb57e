package bench

import (
	"net/netip"
	"testing"
	"time"

	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/demo/topology"
	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/testbed"
)

// BenchmarkNewAddress replaces the IP address of the only exporter's east-west gateway under 200 requests per second on a fixed
// schedule. The old address drops all packets from then on. In the rows "late", the new one accepts connections only 15 s
// after `cluster set-gateway`. It needs root or `unshare -Ur`.
//
//	recovered-s   from the new address accepting connections until the last request was due that failed or stalled
//	failed        requests without a complete 200 response, from the loss of the old address
//	slowest-ms    the highest latency; requests on a connection to the old address wait until it times out
//	after-pN-ms   latency of the requests that were due after the recovery
func BenchmarkNewAddress(b *testing.B) {
	d, _ := up(b, "--clusters", "3", "--no-app")
	bed := testbed.New(b, d.dir)
	client := bed.Client(b, "north", "client")
	balancers := map[string]*loadBalancer{}
	for _, cluster := range []string{"east", "west"} {
		bed.Server(b, cluster, cluster, cluster+"-1")
		lb := &loadBalancer{dir: d.dir, cluster: cluster, node: bed.Node(b, cluster)}
		lb.address = lb.node.Addr
		lb.replace(b, 0)
		injectFault(b, bed, control.Restart, cluster+"/gateway") // closes the connections to the node's own address
		balancers[cluster] = lb
	}
	const late = 15 * time.Second
	for _, row := range []struct {
		name, cluster string
		delay         time.Duration
		authorityDown bool
	}{
		{"member", "west", 0, false}, {"member-late", "west", late, false},
		{"authority", "east", 0, false}, {"authority-late", "east", late, false},
		{"authority-down", "west", 0, true}, {"authority-down-late", "west", late, true},
	} {
		b.Run(row.name, func(sub *testing.B) {
			if row.authorityDown {
				injectFault(sub, bed, control.Kill, "east/controlplane")
				defer injectFault(sub, bed, control.Restore, "east/controlplane")
			}
			run := client.Start(sub, loadgen.Config{Host: testbed.Host(row.cluster), Rate: faultRate})
			measureNewAddress(sub, run, func() time.Time { return balancers[row.cluster].replace(sub, row.delay) })
		})
	}
}

func injectFault(b *testing.B, bed *testbed.Bed, action, target string) {
	if err := bed.Control().Fault(b.Context(), action, target); err != nil {
		b.Fatal(err)
	}
}

// loadBalancer is the address in front of a cluster's gateway.
type loadBalancer struct {
	dir, cluster string
	node         testbed.Network
	address      netip.Addr
}

// replace removes the address, sets another one, and returns when that began to accept connections.
func (l *loadBalancer) replace(b *testing.B, delay time.Duration) (accepting time.Time) {
	if l.address != l.node.Addr {
		l.node.RemoveAddress(b, l.address)
	}
	next := l.address.As4()
	next[3] += 20 // the nodes have consecutive addresses
	l.address = netip.AddrFrom4(next)
	accept := func() {
		l.node.AddAddress(b, l.address)
		accepting = time.Now()
	}
	if delay == 0 {
		accept()
	}
	gateway := netip.AddrPortFrom(l.address, topology.GatewayPort)
	isthmus(b, "", "--dir", l.dir, "--cluster", l.cluster, "cluster", "set-gateway", gateway.String())
	if delay > 0 {
		time.Sleep(delay)
		accept()
	}
	return accepting
}

func measureNewAddress(b *testing.B, run *testbed.Run, replace func() time.Time) {
	const stalled = 1500 * time.Millisecond // a second more than the slow POSTs take
	f, busy := figures{}, load()
	succeeded := func(r loadgen.Request) bool { return r.Err == "" }
	steady := func(since time.Time) func(loadgen.Requests) bool {
		return func(rs loadgen.Requests) bool {
			return len(rs.Since(since).Where(succeeded).LastStreak(3*faultRate)) > 0
		}
	}
	run.Await(b, "a steady load", steady(time.Time{}))
	began := time.Now()
	accepting := replace()
	run.Await(b, "requests to succeed again", steady(accepting))
	all := run.Stop(b).Requests.Since(began)

	recovered := accepting
	for _, r := range all {
		if (!succeeded(r) || finished(r).Sub(r.Due) > stalled) && r.Due.After(recovered) {
			recovered = r.Due
		}
	}
	f.add("recovered s", recovered.Sub(accepting).Seconds())
	f.add("failed", float64(len(all.Failed())))
	f.ms("slowest ms", all.Percentile(100))
	f.ms("after p90 ms", all.Since(recovered).Percentile(90))
	f.ms("after p99 ms", all.Since(recovered).Percentile(99))
	f.report(b, busy)
}
