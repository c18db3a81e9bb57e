//go:build integration

package promapi

import (
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/test/kit/promtest"
)

// scrapeSteps has a real Prometheus federate from a store. In each step, 30 s pass and count adds requests to the store.
func scrapeSteps(t *testing.T, store *telemetry.Store, begin time.Time, steps int, count func(step int, now time.Time)) string {
	t.Helper()
	var step atomic.Int64
	clock := func() time.Time { return begin.Add(time.Duration(step.Load()) * 30 * time.Second) }
	log := slog.New(slog.DiscardHandler)
	server := httptest.NewServer(HandlerAt(telemetry.NewQueries(store, log), prometheus.NewRegistry(), log, clock))
	t.Cleanup(server.Close)
	dir := t.TempDir()
	config := fmt.Sprintf(`scrape_configs: [{job_name: isthmus, scrape_interval: 500ms, scrape_timeout: 500ms, metrics_path: /federate,
  honor_labels: true, params: {"match[]": ['{__name__=~"istio_.+|isthmus_.+"}']}, static_configs: [{targets: [%q]}]}]`,
		server.Listener.Addr())
	if err := os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	address := promtest.Start(t, dir)
	for n := 1; n <= steps; n++ {
		now := clock().Add(30 * time.Second)
		count(n, now.Add(-15*time.Second))
		store.Heard(now, "east")
		step.Add(1)
		promtest.AwaitScrape(t, server.URL, address, `sum(istio_requests_total)`, now)
	}
	return address
}

func TestHistoryCompletesWindowAfterRestart(t *testing.T) {
	t.Parallel()
	east, now := func() mesh.ClusterName { return "east" }, time.Now()
	served := func(client string, protocol mesh.Protocol, code uint16) traffic.Series {
		return traffic.Series{
			Reporter: traffic.Destination, Source: traffic.Party{Cluster: "west", Namespace: "shop", Workload: client},
			Destination: traffic.Party{Cluster: "east", Namespace: "shop", Workload: "db"}, Service: "db.shop.svc.cluster.local",
			Protocol: protocol, Code: code,
		}
	}
	requests := traffic.Counts{Requests: 100}
	requests.Buckets[3] = 100
	denied, passed := served("web", mesh.HTTP, 0), served("", mesh.TCP, 0)
	denied.Denial = denial.Cause{Reason: denial.Authorization, Policy: "shop/db"}
	passed.Reporter, passed.Source, passed.Destination = traffic.Passing, traffic.Party{Cluster: "east"}, traffic.Party{Cluster: "east"}
	before := telemetry.New(east)
	// Prometheus rejects samples that are more than an hour old.
	address := scrapeSteps(t, before, now.Add(-40*time.Minute), 10, func(step int, at time.Time) {
		before.Add(at, "east", served("web", mesh.HTTP, 200), requests)
		before.Add(at, "east", served("web", mesh.HTTP, 503), requests)
		before.Add(at, "east", denied, traffic.Counts{Denied: 100})
		before.Add(at, "east", passed, traffic.Counts{Opened: 1000, Closed: 1000})
		if step == 5 {
			before.Add(at, "east", served("nightly", mesh.TCP, 0), traffic.Counts{Opened: 1, Closed: 1})
		}
	})

	after := telemetry.New(east)
	after.Add(now.Add(-time.Minute), "east", served("web", mesh.HTTP, 200), requests)
	queries := telemetry.NewQueries(after, slog.New(slog.DiscardHandler))
	prom, err := NewOlder(OlderConfig{URL: address})
	if err != nil {
		t.Fatal(err)
	}
	queries.Older = prom
	w, ok, err := queries.History(t.Context(), now, 24*time.Hour)
	if !ok || w.Span < 39*time.Minute || w.Span > 55*time.Minute {
		t.Fatalf("got the span %v (%v, %v), want about the 40 minutes that Prometheus has", w.Span, ok, err)
	}
	near := func(got, want uint64) bool { return 100*got >= 90*want && 100*got <= 110*want }
	rows := stat.Of(stat.Seen{Now: now, Window: w}, stat.Services, nil)
	if len(rows) != 1 {
		t.Fatalf("got %+v, want one service", rows)
	}
	c, d := rows[0].Calls, rows[0].Calls.Refused()
	if !near(c.Number, 2101) || !near(c.Errors, 1000) || !near(c.Latency()[3], 2100) || !near(d, 1000) {
		t.Errorf("got %+v and %d denials, want about 2,100 requests in one bucket, 1,000 errors and 1,000 denials", c, d)
	}
	edges, _ := stat.Choice{Name: "nightly"}.Of(stat.Edges(stat.Seen{Now: now, Window: w}, stat.ByWorkload))
	var connections uint64
	for e := range edges {
		connections += e.Calls().Number
	}
	if connections != 1 {
		t.Errorf("the client that connected once has %d connections", connections)
	}
	if _, ok, err := queries.History(t.Context(), now, 20*time.Minute); ok || err != nil {
		t.Errorf("Prometheus has nothing of the last 20 minutes, but History returned %v, %v", ok, err)
	}
}
