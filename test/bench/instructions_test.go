package bench

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"testing"
	"time"
)

var profileDir = flag.String("callgrind-dir", "", "directory in which BenchmarkInstructions keeps callgrind's profiles")

const (
	warmUpRequests  = 10
	countedRequests = 200
	startTimeout    = 10 * time.Minute
)

const leanSettings = `
apiVersion: isthmus.dev/v1alpha1
kind: MeshSettings
metadata: {name: default, namespace: isthmus-system, annotations: {isthmus.dev/lean: "true"}}
spec: {}
`

// retryingRoute enables the Lua filter of the retry budget.
const retryingRoute = `
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: retrying, namespace: shop}
spec:
  hosts: [reviews` + domain + `]
  http: [{route: [{destination: {host: reviews` + domain + `}}], retries: {attempts: 2, retryOn: 5xx}}]
`

// BenchmarkInstructions counts the instructions that a request from east to north costs the two sidecars, and compares
// them with the static sidecars'. Even a very busy machine adds only about 2%, through timers.
//
// The rows under "feature" remove one feature after another from the default configuration, and report what each had cost.
func BenchmarkInstructions(b *testing.B) {
	counter := newCallgrind(b)
	d, _ := up(b)
	replays := []replay{captureReplay(b, d)}
	for i, f := range features {
		next := replays[i].clone(b)
		if f.remove(&next); bytes.Equal(next.encode(b), replays[i].encode(b)) {
			b.Fatalf("the configuration has no %s to remove", f.name)
		}
		replays = append(replays, next)
	}
	replays = append(replays,
		captureAfter(b, d, leanSettings, func(text []byte) bool { return !bytes.Contains(text, []byte(`"tracing"`)) }),
		captureAfter(b, d, retryingRoute, func(text []byte) bool { return bytes.Contains(text, []byte(`"script":`)) }))
	d.down(b)

	chains, counts := startReplays(b, replays, counter.command), map[int]instructions{}
	count := func(b *testing.B, i int) instructions {
		if _, ok := counts[i]; !ok {
			counts[i] = chains[i].count(b, counter)
		}
		return counts[i]
	}
	lean, retrying, static := len(replays)-2, len(replays)-1, len(replays)
	row := func(name string, i int) {
		b.Run(name, func(b *testing.B) {
			got := count(b, i)
			figures{
				"client instructions": {got.client}, "server instructions": {got.server},
				"times static": {got.total() / count(b, static).total()},
			}.report(b, load())
		})
	}
	row("static", static)
	row("default", 0)
	row("lean", lean)
	row("lean-with-retries", retrying)
	difference := func(name string, with, without int) {
		b.Run("feature/"+name, func(b *testing.B) {
			cost := count(b, with).total() - count(b, without).total()
			figures{"instructions": {cost}, "% of static": {100 * cost / count(b, static).total()}}.report(b, load())
		})
	}
	for i, f := range features {
		difference(f.name, i, i+1)
	}
	difference("rest", len(features), static)
}

// captureAfter applies an object in east and north, and reads the sidecars' configuration once it has the effect.
func captureAfter(b *testing.B, d *demo, object string, applied func(text []byte) bool) (r replay) {
	for _, cluster := range []string{"east", "north"} {
		isthmus(b, object, "--dir", d.dir, "--cluster", cluster, "apply", "-f", "-")
	}
	eventually(b, func() string {
		if r = captureReplay(b, d); !applied(r.encode(b)) {
			return "the sidecars do not have " + object
		}
		return ""
	})
	return r
}

// instructions are counted per request.
type instructions struct{ client, server float64 }

func (i instructions) total() float64 { return i.client + i.server }

// count sends requests one at a time on one connection, so that no event handles two of them.
func (c proxyChain) count(b *testing.B, counter *callgrind) instructions {
	client := http.Client{Timeout: startTimeout, Transport: &http.Transport{DisableCompression: true}}
	defer client.CloseIdleConnections()
	// The first export of spans costs millions of instructions, so the warm-up is traced.
	header := http.Header{"Traceparent": {"00-0123456789abcdef0123456789abcdef-0123456789abcdef-01"}}
	get := func() string {
		resp, err := client.Do(&http.Request{URL: &url.URL{Scheme: "http", Host: fmt.Sprintf("%s:%d", c.host, c.port)}, Header: header})
		if err != nil {
			return err.Error()
		}
		defer func() { _ = resp.Body.Close() }()
		if _, err = io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode != http.StatusOK {
			return fmt.Sprintf("port %d: got %s and error %v, want 200", c.port, resp.Status, err)
		}
		return ""
	}
	// Callgrind translates code when it first runs, which can outlast a route's timeout.
	await := func() {
		deadline := time.Now().Add(startTimeout)
		for why := get(); why != ""; why = get() {
			if time.Now().After(deadline) {
				b.Fatalf("the sidecars do not respond after %s: %s", startTimeout, why)
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	send := func(requests int) {
		for range requests {
			if why := get(); why != "" {
				b.Fatal(why)
			}
		}
	}
	await()
	counter.instrument(b, c.client[0])
	counter.instrument(b, c.servers[0])
	await()
	send(warmUpRequests)
	header = http.Header{}
	send(1)
	counter.start(b, c.client[0])
	counter.start(b, c.servers[0])
	send(countedRequests)
	return instructions{counter.stop(b, c.client[0]) / countedRequests, counter.stop(b, c.servers[0]) / countedRequests}
}
