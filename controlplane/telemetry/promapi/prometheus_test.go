//go:build integration

package promapi

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/test/kit/promtest"
)

// A real Prometheus that federates from here gives the answers that we give, within 2 %. A control plane that begins anew has it asked
// about what was before. Ten seconds pass after each scrape that Prometheus has stored, so a scrape that times out leaves no gap.
func TestPrometheus(t *testing.T) {
	t.Parallel()
	const scrapes, restart = 40, 20
	var mu sync.Mutex
	now := time.Now().Truncate(time.Minute).Add(-15*time.Minute + 4*time.Second)
	clock := func() time.Time { mu.Lock(); defer mu.Unlock(); return now }
	east, log, random := func() mesh.ClusterName { return "east" }, slog.New(slog.DiscardHandler), rand.New(rand.NewPCG(1, 1))
	store, anew := telemetry.New(east), telemetry.New(east)
	ours := httptest.NewServer(HandlerAt(telemetry.NewQueries(store, log), prometheus.NewRegistry(), log, clock))
	defer ours.Close()
	folder := t.TempDir()
	config := fmt.Sprintf(`scrape_configs:
- job_name: isthmus
  scrape_interval: 500ms
  scrape_timeout: 500ms
  metrics_path: /federate
  honor_labels: true
  params: {"match[]": ['{__name__=~"istio_.*"}']}
  static_configs: [{targets: [%q]}]
`, ours.Listener.Addr())
	if err := os.WriteFile(filepath.Join(folder, "prometheus.yml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	theirs := promtest.Start(t, folder)
	for scrape := range scrapes {
		mu.Lock()
		for range 5 {
			now = now.Add(2 * time.Second)
			for service := range 5 {
				c := busy(random, 20*service)
				store.Add(now, "east", series(service), c)
				if scrape >= restart {
					anew.Add(now, "east", series(service), c)
				}
			}
		}
		mu.Unlock()
		promtest.AwaitScrape(t, ours.URL, theirs, `sum(istio_requests_total)`, clock())
	}
	for _, expression := range []string{
		`sum(istio_requests_total)`,
		`sum by (destination_service) (rate(istio_requests_total{reporter="source"}[4m]))`,
		`sum by (source_cluster, response_code) (increase(istio_requests_total[4m]))`,
		`histogram_quantile(0.95, sum by (le, destination_service_name) (rate(istio_request_duration_milliseconds_bucket[4m])))`,
		`sum(rate(istio_request_duration_milliseconds_sum[4m])) / sum(rate(istio_request_duration_milliseconds_count[4m]))`,
		`count by (__name__) ({__name__=~"istio.*"})`,
	} {
		promtest.Same(t, expression, promtest.Vector(t, ours.URL, expression, clock()), promtest.Vector(t, theirs, expression, clock()))
	}
	askOlder(t, theirs, clock(), ours.URL, anew)
}

// askOlder compares what a control plane answers that has begun five minutes ago with one that has not, and sees what becomes of
// its answer when the Prometheus goes. That is behind TLS and wants a password.
func askOlder(t *testing.T, theirs string, now time.Time, whole string, anew *telemetry.Store) {
	t.Helper()
	target, err := url.Parse(theirs)
	if err != nil {
		t.Fatal(err)
	}
	to := httputil.NewSingleHostReverseProxy(target)
	guard := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "s3cret" {
			http.Error(w, "who are you?", http.StatusUnauthorized)
			return
		}
		to.ServeHTTP(w, r)
	}))
	defer guard.Close()
	folder := t.TempDir()
	for name, text := range map[string]string{
		"ca.pem": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: guard.Certificate().Raw})), "password": "s3cret",
		"http.yml": "basic_auth: {username: isthmus, password_file: password}\ntls_config: {ca_file: ca.pem}\n",
	} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	behind, err := NewOlder(OlderConfig{URL: guard.URL, HTTP: filepath.Join(folder, "http.yml")})
	if err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	queries := telemetry.NewQueries(anew, log)
	queries.Older = behind
	ours := httptest.NewServer(HandlerAt(queries, prometheus.NewRegistry(), log, func() time.Time { return now }))
	defer ours.Close()
	span := fmt.Sprintf("start=%d&end=%d&step=30&query=", now.Add(-5*time.Minute).Unix(), now.Unix())
	rate := "/api/v1/query_range?" + span + url.QueryEscape(`sum by (destination_service) (rate(istio_requests_total[1m]))`)
	type answer struct {
		Warnings []string
		Data     struct {
			Result []struct {
				Metric map[string]string
				Values [][2]any
			}
		}
	}
	ask := func(address string) (a answer) {
		code, body := get(t, address+rate)
		if err := json.Unmarshal([]byte(body), &a); err != nil || code != http.StatusOK || len(a.Data.Result) != 5 {
			t.Fatalf("%d, %v: %s", code, err, body)
		}
		return a
	}
	got, want := ask(ours.URL), ask(whole)
	for i, s := range want.Data.Result {
		if len(got.Warnings) > 0 || len(got.Data.Result[i].Values) != len(s.Values) || len(s.Values) != 11 {
			t.Fatalf("got %v\nwant %v", got, want)
		}
		for j, v := range s.Values {
			var a, b float64
			if _, err := fmt.Sscan(fmt.Sprint(got.Data.Result[i].Values[j][1], " ", v[1]), &a, &b); err != nil || math.Abs(a-b) > 0.06*b { // minutes begin some seconds apart
				t.Errorf("%v, value %d of 11: %v, in one that was there before %v", s.Metric, j, a, b)
			}
		}
	}
	if _, body := get(t, fmt.Sprintf("%s/api/v1/label/destination_service_name/values?start=%d", ours.URL, now.Add(-time.Hour).Unix())); !strings.Contains(body, `["s0","s1","s2","s3","s4"]`) {
		t.Errorf("names in the last hour: %s", body)
	}
	guard.Close()
	if left := ask(ours.URL); len(left.Warnings) != 1 || !strings.Contains(left.Warnings[0], "older") || len(left.Data.Result[0].Values) < 4 || len(left.Data.Result[0].Values) > 8 {
		t.Errorf("without the Prometheus there is %v", left)
	}
}

func series(service int) traffic.Series {
	return traffic.Series{Source: traffic.Party{Cluster: "east", App: "web"}, Service: mesh.Host(fmt.Sprintf("s%d.shop.svc.cluster.local", service)), Protocol: mesh.HTTP, Code: 200}
}

func busy(random *rand.Rand, most int) (c traffic.Counts) {
	for range 50 + random.IntN(most+1) {
		bucket := 2 + random.IntN(5)
		c.Buckets[bucket]++
		c.Requests++
		c.Milliseconds += traffic.Bounds[bucket] - 1
	}
	return c
}
