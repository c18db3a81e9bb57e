package bench

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/demo/call"
)

var featureRounds = flag.Int("feature-rounds", 150, "rounds of BenchmarkFeatureCost")

// features are removed from a replay one after another, so their costs add up to the difference from the static chain.
var features = []struct {
	name   string
	remove func(r *replay)
}{
	{"metrics", func(r *replay) { r.removeNamed("isthmus.count") }},
	{"tracer", func(r *replay) { r.removeFields("tracing") }},
	{"idle-loggers", func(r *replay) { r.removeFields("access_log", "access_log_options") }},
	{"rbac", func(r *replay) { r.removeNamed("envoy.filters.http.rbac"); r.removeFields("typed_per_filter_config") }},
	{"filter-state", func(r *replay) { r.removeNamed("envoy.filters.http.set_filter_state") }},
	{"header-mutations", func(r *replay) {
		r.removeFields("early_header_mutation_extensions", "request_headers_to_add", "request_headers_to_remove", "response_headers_to_remove")
	}},
	{"xfcc", func(r *replay) { r.removeFields("forward_client_cert_details", "set_current_client_cert_details") }},
	{"disabled-filters", func(r *replay) {
		r.removeItems(func(o object) bool { return o["disabled"] == true })
		r.removeFields("upstream_http_filters")
	}},
	{"method-matcher", func(r *replay) {
		host := r.Client.virtualHost()
		host["routes"] = at(host, "matcher", "matcher_list", "matchers", 0, "on_match", "action", "typed_config", "routes")
		delete(host, "matcher")
	}},
	{"retries", func(r *replay) { r.removeFields("retry_policy", "include_request_attempt_count", "outlier_detection") }},
	{"timers-paths", func(r *replay) {
		r.removeFields("request_headers_timeout", "connection_keepalive", "idle_timeout", "normalize_path")
	}},
	{"envoy-statistics", func(r *replay) {
		for _, s := range []replaySide{r.Client, r.Server} {
			filters := s.manager()["http_filters"].([]any)
			at(filters, len(filters)-1, "typed_config").(object)["dynamic_stats"] = false
		}
	}},
	{"internal-listener", func(r *replay) { r.Egress, r.Gateway = nil, nil }},
	{"request-deferral", func(r *replay) { r.removeFields("http.max_requests_per_io_cycle") }},
}

// BenchmarkFeatureCost measures what each feature adds to a request, as a percentage of the static chain's CPU time.
func BenchmarkFeatureCost(b *testing.B) {
	d, _ := up(b)
	replays := []replay{captureReplay(b, d)}
	d.down(b)
	for i, f := range features {
		next := replays[i].clone(b)
		if f.remove(&next); bytes.Equal(next.encode(b), replays[i].encode(b)) {
			b.Fatalf("the configuration has no %s to remove", f.name)
		}
		replays = append(replays, next)
	}
	before := load()
	rounds := measureChains(b, startReplays(b, replays), *featureRounds)
	static := len(replays)
	report := func(name string, with, without int) {
		var percent []float64
		for _, round := range rounds {
			percent = append(percent, 100*(round[with].envoys()-round[without].envoys())/round[static].envoys())
		}
		slices.Sort(percent)
		// The median's 95% confidence interval extends about sqrt(n) ranks to each side.
		n := len(percent)
		low := max(0, n/2-int(math.Sqrt(float64(n))))
		f := figures{"% of static": {median(percent)}, "% error": {(percent[n-1-low] - percent[low]) / 2}}
		b.Run(name, func(b *testing.B) { f.report(b, before) })
	}
	for i, f := range features {
		report(f.name, i, i+1)
	}
	report("rest", len(features), static)
	report("all", 0, static)
}

// measureChains sends a burst through every chain in each round, in random order. A burst takes about 50 ms, so whatever else
// slows the machine affects all chains alike.
func measureChains(b *testing.B, chains []proxyChain, rounds int) [][]requestCost {
	bursts := make([]func() call.Result, len(chains))
	for i, c := range chains {
		eventually(b, func() string {
			r, err := call.Run(b.Context(), c.load(200))
			if err != nil {
				b.Fatal(err)
			}
			return c.unexpected(r)
		})
		bursts[i] = c.burst(b)
	}
	out := make([][]requestCost, rounds)
	for round := range out {
		out[round] = make([]requestCost, len(chains))
		for _, i := range rand.Perm(len(chains)) {
			out[round][i] = chains[i].measure(b, bursts[i])
		}
	}
	return out
}

// burst returns a function that sends a few requests on each connection. Unlike the demo's client, it keeps its connections.
func (c proxyChain) burst(b *testing.B) func() call.Result {
	const each = 8
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: costConnections, DisableCompression: true}}
	b.Cleanup(client.CloseIdleConnections)
	get := func() error {
		resp, err := client.Get(fmt.Sprintf("http://%s:%d/", c.host, c.port))
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if _, err = io.Copy(io.Discard, resp.Body); resp.StatusCode != http.StatusOK {
			return fmt.Errorf("port %d: got %s, want 200", c.port, resp.Status)
		}
		return err
	}
	return func() call.Result {
		var connections sync.WaitGroup
		start, failed := time.Now(), make([]error, costConnections)
		for i := range failed {
			connections.Go(func() {
				for n := 0; n < each && failed[i] == nil; n++ {
					failed[i] = get()
				}
			})
		}
		connections.Wait()
		if err := errors.Join(failed...); err != nil {
			b.Fatal(err)
		}
		return call.Result{Requests: each * costConnections, Seconds: time.Since(start).Seconds()}
	}
}

func (r *replay) walk(visit func(object)) {
	for _, s := range []replaySide{r.Client, r.Server} {
		walk([]any{s.Bootstrap, s.Listener, s.Routes, s.Cluster}, visit)
	}
}

func (r *replay) removeFields(names ...string) {
	r.walk(func(o object) {
		for _, name := range names {
			delete(o, name)
		}
	})
}

// removeItems removes the matching objects from all lists.
func (r *replay) removeItems(matches func(object) bool) {
	r.walk(func(o object) {
		for key, v := range o {
			if list, ok := v.([]any); ok {
				o[key] = slices.DeleteFunc(list, func(item any) bool { o, ok := item.(object); return ok && matches(o) })
			}
		}
	})
}

func (r *replay) removeNamed(name string) {
	r.removeItems(func(o object) bool { return o["name"] == name })
}
