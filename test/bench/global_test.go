package bench

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/testbed"
)

const splitRules = `
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: split, namespace: shop}
spec:
  host: split.shop.svc.clusterset.local
  subsets:
  - {name: west, labels: {topology.istio.io/cluster: west}}
  - {name: north, labels: {topology.istio.io/cluster: north}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: split, namespace: shop}
spec:
  hosts: [split.shop.svc.clusterset.local]
  http:
  - route:
    - {destination: {host: split.shop.svc.clusterset.local, subset: west}, weight: 90}
    - {destination: {host: split.shop.svc.clusterset.local, subset: north}, weight: 10}
`

// BenchmarkSplit sends 90 % of the mixed requests to west and 10 % to north, and cuts west off for 20 s.
// "after" are the requests due from 1.5 s into the fault until its end, "back" those of 10 s that start 10 s after the repair.
func BenchmarkSplit(b *testing.B) {
	const fault, window = 20 * time.Second, 10 * time.Second
	d, _ := up(b, "--clusters", "3", "--no-app")
	bed := testbed.New(b, d.dir)
	west, north := bed.Server(b, "west", "split", "split-1"), bed.Server(b, "north", "split", "split-1")
	client := bed.Client(b, "east", "client")
	isthmus(b, splitRules, "--dir", d.dir, "--cluster", "east", "apply", "-f", "-")
	awaitEndpoints(b, d, "split", 2)

	busy, f := load(), figures{}
	run := client.Start(b, loadgen.Config{Host: testbed.Host("split"), Rate: faultRate})
	time.Sleep(2 * time.Second) // connections open
	began := time.Now()
	time.Sleep(window)
	injected := time.Now()
	restore := bed.CutOff("west")(b)
	time.Sleep(fault)
	restored := time.Now()
	restore()
	time.Sleep(2 * window)
	all := run.Stop(b).Requests.Since(began)

	f.add("failed GET", float64(len(all.Method(http.MethodGet).Failed())))
	f.add("failed POST", float64(len(all.Method(http.MethodPost).Failed())))
	for name, rs := range map[string]loadgen.Requests{
		"before": all.Where(func(r loadgen.Request) bool { return finished(r).Before(injected) }),
		"after":  all.Since(injected.Add(settling)).Before(restored),
		"back":   all.Since(restored.Add(window)),
	} {
		f.ms(name+" p90 ms", rs.Percentile(90))
		f.ms(name+" p99 ms", rs.Percentile(99))
		f.add(name+" west %", percentOf(rs.ServedBy(west.String()), rs))
		f.add(name+" north %", percentOf(rs.ServedBy(north.String()), rs))
	}
	f.report(b, busy)
}

func percentOf(some, all loadgen.Requests) float64 {
	return 100 * float64(len(some)) / float64(len(all))
}

// awaitEndpoints waits until east knows that a service has ready pods in so many clusters.
func awaitEndpoints(b *testing.B, d *demo, service string, clusters int) {
	b.Helper()
	eventually(b, func() string {
		var list struct {
			Items []struct {
				Name     string
				Clusters []struct{ Healthy, Total int }
			}
		}
		out, _ := isthmus(b, "", "--dir", d.dir, "--cluster", "east", "service", "list", "-n", "shop", "-o", "json")
		decode(b, out, &list)
		ready := 0
		for _, item := range list.Items {
			for _, c := range item.Clusters {
				if item.Name == service && c.Total > 0 && c.Healthy == c.Total {
					ready++
				}
			}
		}
		if ready < clusters {
			return fmt.Sprintf("%s is ready in %d of %d clusters", service, ready, clusters)
		}
		return ""
	})
}

const spillRule = `
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: limited, namespace: shop, annotations: {isthmus.dev/spill-on-load: "%t"}}
spec: {host: limited.shop.svc.clusterset.local}
`

// BenchmarkSpillOnLoad loads two local pods of fixed capacity for 20 s, while two more are idle in a cluster 20 ms away.
// The load is in percent of the local capacity. It needs root or `unshare -Ur`, and /dev/net/tun.
func BenchmarkSpillOnLoad(b *testing.B) {
	const pods, length = 2, 20 * time.Second
	d, _ := up(b, "--clusters", "2", "--no-app")
	bed := testbed.New(b, d.dir)
	var clients []*testbed.Pod
	for i := range pods {
		bed.LimitedServer(b, "east", "limited", fmt.Sprint("limited-", i))
		bed.LimitedServer(b, "west", "limited", fmt.Sprint("limited-", i))
	}
	for i := range 10 {
		clients = append(clients, bed.Client(b, "east", fmt.Sprint("client-", i)))
	}
	defer bed.Distant("west", "east", 20*time.Millisecond)(b)()
	awaitEndpoints(b, d, "limited", 2)
	for _, row := range []struct {
		spill            bool
		percent, clients int
	}{{false, 50, 1}, {false, 150, 1}, {true, 50, 1}, {true, 150, 1}, {true, 50, 10}, {true, 150, 10}} {
		b.Run(fmt.Sprintf("spill=%t/load=%d/clients=%d", row.spill, row.percent, row.clients), func(b *testing.B) {
			isthmus(b, fmt.Sprintf(spillRule, row.spill), "--dir", d.dir, "--cluster", "east", "apply", "-f", "-")
			time.Sleep(2 * time.Second) // the sidecars get the rule
			busy, f := load(), figures{}
			var runs []*testbed.Run
			for _, client := range clients[:row.clients] {
				rate := pods * loadgen.LimitedRate * row.percent / 100 / row.clients
				runs = append(runs, client.Start(b, loadgen.Config{Host: testbed.Host("limited"), Rate: rate}))
			}
			began := time.Now()
			time.Sleep(length)
			var all loadgen.Requests
			for _, run := range runs {
				all = append(all, run.Stop(b).Requests.Since(began).Before(began.Add(length))...)
			}
			local := all.Where(func(r loadgen.Request) bool { return strings.HasPrefix(r.Server, "east/") })
			f.add("requests", float64(len(all)))
			f.add("failed", float64(len(all.Failed())))
			f.add("local %", percentOf(local, all))
			f.ms("p90 ms", all.Percentile(90))
			f.ms("p99 ms", all.Percentile(99))
			f.report(b, busy)
		})
	}
}
