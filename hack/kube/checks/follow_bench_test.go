//go:build named

package checks

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// followers are sidecars that follow changes of a service's endpoints, so far apart.
	followers, changes, apart = 20, 200, 200 * time.Millisecond
	followRounds              = 3
	// settled is when pods that have started take no processor any more.
	settled = 15 * time.Second
)

const follower = `
apiVersion: v1
kind: Pod
metadata: {name: POD, namespace: NS}
spec: {terminationGracePeriodSeconds: 0, containers: [{name: tools, image: "isthmus.local/tools:1", command: [sleep, infinity]}]}
`

// BenchmarkFollowed changes an endpoint slice again and again. It reports how long after the request to write it was sent a plain watch has
// seen a change, which is the baseline; when the last follower's Envoy has acknowledged it; and how long that is after the watch.
func BenchmarkFollowed(b *testing.B) {
	const namespace = "shop"
	c := ownLab(b, "bench", "--clusters", "1")[0]
	// One replica, because only the leader's log level changes at run time.
	c.isthmus(b, "", append([]string{"install", "--cluster", "east", "--federation", "mesh.example.com", "--set", "controlPlane.replicas=1"}, images...)...)
	c.apply(b, namespace, followed)
	for i := range followers {
		c.apply(b, namespace, follower, "POD", fmt.Sprint("follower-", i))
	}
	for i := range followers {
		c.ready(b, namespace, fmt.Sprint("follower-", i))
	}
	time.Sleep(settled)
	c.isthmus(b, "", "log", "--level", "xds=debug")
	for round := range followRounds {
		b.Run(fmt.Sprint(round+1), func(b *testing.B) {
			sent, watched := c.move(b, namespace)
			applied := c.applied(b, sent)
			var added []time.Duration
			for i := range sent {
				added = append(added, applied[i]-watched[i])
			}
			for name, all := range map[string][]time.Duration{"watched": watched, "applied": applied, "added": added} {
				b.ReportMetric(percentile(all, 50), "ms-"+name+"-p50")
				b.ReportMetric(percentile(all, 99), "ms-"+name+"-p99")
			}
		})
	}
}

// applied is how long after each change was sent the last follower had it.
func (c *cluster) applied(b *testing.B, sent []time.Time) []time.Duration {
	b.Helper()
	applied := make([]time.Duration, len(sent))
	for _, times := range c.acknowledged(b) {
		for i, at := range sent {
			// Of several before the next change the last one counts: the first may be a late one of the change before.
			next, _ := slices.BinarySearchFunc(times, at.Add(apart), time.Time.Compare)
			if next > 0 && times[next-1].After(at) {
				next--
			}
			if next == len(times) {
				b.Fatalf("a follower has not acknowledged change %d", i)
			}
			applied[i] = max(applied[i], times[next].Sub(at))
		}
	}
	return applied
}

// move gives the slice other addresses, and tells when each was sent and how much later a watch had it.
func (c *cluster) move(b *testing.B, namespace string) (sent []time.Time, watched []time.Duration) {
	b.Helper()
	all := c.typed.DiscoveryV1().EndpointSlices(namespace)
	slice, err := all.Get(b.Context(), "moving", metav1.GetOptions{})
	if err != nil {
		b.Fatal(err)
	}
	watch, err := all.Watch(b.Context(), metav1.SingleObject(slice.ObjectMeta))
	if err != nil {
		b.Fatal(err)
	}
	defer watch.Stop()
	for i := range changes {
		slice.Endpoints = []discovery.Endpoint{{Addresses: []string{fmt.Sprintf("10.99.1.%d", i+1)}}}
		at := time.Now()
		if slice, err = all.Update(b.Context(), slice, metav1.UpdateOptions{}); err != nil {
			b.Fatal(err)
		}
		if _, open := <-watch.ResultChan(); !open {
			b.Fatal("the watch has ended")
		}
		sent, watched = append(sent, at), append(watched, time.Since(at))
		time.Sleep(time.Until(at.Add(apart)))
	}
	time.Sleep(time.Second) // for the last one
	return sent, watched
}

var upToDate = regexp.MustCompile(`time=(\S+) .*"proxy is up to date".*proxy=\S+/(follower-\d+)`)

// acknowledged are the moments at which the control plane heard that a follower's Envoy had all that it was to have, in order and by follower.
// A lab has one clock.
func (c *cluster) acknowledged(b *testing.B) map[string][]time.Time {
	b.Helper()
	log, err := c.typed.CoreV1().Pods(system).GetLogs(c.leader(b).Name, &core.PodLogOptions{}).DoRaw(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	out := map[string][]time.Time{}
	for _, line := range upToDate.FindAllStringSubmatch(string(log), -1) {
		at, err := time.Parse(time.RFC3339, line[1])
		if err != nil {
			b.Fatal(err)
		}
		out[line[2]] = append(out[line[2]], at.Add(time.Millisecond)) // the log cuts the rest off
	}
	if len(out) != followers {
		b.Fatalf("the log has acknowledgements of %d followers, want %d", len(out), followers)
	}
	return out
}
