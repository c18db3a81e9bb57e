package bench

import (
	"fmt"
	"testing"

	"isthmus.dev/isthmus/demo/call"
)

// BenchmarkDetection compares requests to a port without a declared protocol, which the client's agent relays, with requests
// to an http port of the same pods.
func BenchmarkDetection(b *testing.B) {
	d, _ := up(b)
	const service = `{apiVersion: v1, kind: Service, metadata: {name: undeclared, namespace: shop},
  spec: {selector: {app: reviews}, ports: [{port: 8080}]}}`
	isthmus(b, service, "--dir", d.dir, "--cluster", "north", "apply", "-f", "-")
	pod := d.caller(b, "north")
	send := func(service string, count, concurrency int) call.Result {
		host := service + ".shop.svc.cluster.local"
		return d.requests(b, "north", pod, call.Config{Host: host, Port: 8080, Count: count, Concurrency: concurrency})
	}
	eventually(b, func() string {
		if failed := send("reviews", 200, 16).Failed + send("undeclared", 200, 16).Failed; failed > 0 {
			return fmt.Sprint(failed, " requests failed")
		}
		return ""
	})
	before, ratios := load(), figures{}
	for range 5 {
		ratios.add("p50 times http", send("undeclared", 1500, 1).P50Ms/send("reviews", 1500, 1).P50Ms)
		http, undeclared := send("reviews", 6000, 16), send("undeclared", 6000, 16)
		ratios.add("requests/s times http", http.Seconds/undeclared.Seconds)
		ratios.add("failed", float64(http.Failed+undeclared.Failed))
	}
	ratios.report(b, before)
}
