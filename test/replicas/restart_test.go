//go:build e2e

package replicas

import (
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/replicaset"
)

// restartRate is the requests per second within east, and also between the clusters.
const restartRate = 200

// handshakesYAML makes sidecars keep opening connections, so that a wrong certificate or trust anchor fails a request.
const handshakesYAML = `apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: handshakes, namespace: shop}
spec: {host: "*.shop.svc.clusterset.local", trafficPolicy: {connectionPool: {http: {maxRequestsPerConnection: 50}}}}
`

// restartResult is the requests from the start of the rotation to its end, and those of 5 s before.
type restartResult struct {
	before, within, across loadgen.Requests
	restarts, rotation     time.Duration
}

// restartDuringRotation restarts every replica gracefully during a root CA rotation. It takes the leader whenever it can.
func restartDuringRotation(tb testing.TB) (result restartResult) {
	f := newFederation(tb)
	for _, c := range []*cluster{f.east, f.west} {
		c.isthmus(handshakesYAML, "apply", "-f", "-")
	}
	within, outbound, inbound := f.startLoads(restartRate)
	within.hold(7, func() {})

	start, old := time.Now(), f.startRotation()
	for waiting := slices.Clone(f.east.set.Replicas); len(waiting) > 0; {
		i := max(0, slices.IndexFunc(waiting, (*replicaset.Replica).Leading))
		waiting[i].Stop()
		waiting[i].Start()
		f.east.set.AwaitServing()
		waiting = slices.Delete(waiting, i, i+1)
	}
	result.restarts = time.Since(start)
	if s := f.east.trust(); s.Phase == "idle" {
		tb.Fatal("the rotation ended before the last restart")
	}
	f.awaitRotation(old)
	result.rotation = time.Since(start)
	within.hold(2, func() {})

	local, remote := finish(tb, within), finish(tb, outbound, inbound)
	result.before = slices.Concat(local, remote).Since(start.Add(-5 * time.Second)).Before(start)
	result.within, result.across = local.Since(start), remote.Since(start)
	f.checkConsistent("after")
	return result
}

func TestSurvivesRollingRestartDuringRotation(t *testing.T) {
	r := restartDuringRotation(t)
	t.Logf("the restarts took %v, the rotation %v", r.restarts, r.rotation)
	for name, requests := range map[string]loadgen.Requests{"before": r.before, "within east": r.within, "across clusters": r.across} {
		t.Logf("%s: %v; p90 %v, p99 %v", name, requests, requests.Percentile(90), requests.Percentile(99))
	}
}

// BenchmarkRollingRestartDuringRotation reports requests within a cluster and across clusters, and the 5 s before as a baseline.
// Latency is counted from when a request was due.
func BenchmarkRollingRestartDuringRotation(b *testing.B) {
	r := restartDuringRotation(b)
	for name, requests := range map[string]loadgen.Requests{"before": r.before, "within": r.within, "across": r.across} {
		b.ReportMetric(float64(len(requests)), name+"-requests")
		b.ReportMetric(float64(len(requests.Failed())), name+"-failed")
		b.ReportMetric(requests.Percentile(90).Seconds()*1000, name+"-p90-ms")
		b.ReportMetric(requests.Percentile(99).Seconds()*1000, name+"-p99-ms")
	}
	b.ReportMetric(r.restarts.Seconds(), "restarts-s")
	b.ReportMetric(r.rotation.Seconds(), "rotation-s")
	b.ReportMetric(0, "ns/op")
}
