//go:build integration

package promapi

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// serve answers about a minute of calls of one service, ten a second, and some of TCP.
func serve(t *testing.T) string {
	store, now := telemetry.New(func() mesh.ClusterName { return "east" }), time.Now().Add(-time.Minute)
	http := traffic.Series{Source: traffic.Party{Cluster: "east", App: "web"}, Destination: traffic.Party{Cluster: "west"}, Service: "reviews.shop.svc.clusterset.local", Protocol: mesh.HTTP, Code: 200}
	for range 30 {
		c := traffic.Counts{Requests: 20, Milliseconds: 60}
		c.Buckets[2] = 20
		store.Add(now, "east", http, c)
		now = now.Add(2 * time.Second)
	}
	log := slog.New(slog.DiscardHandler)
	own := prometheus.NewRegistry()
	own.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "isthmus_xds_behind"}, func() float64 { return 3 }))
	server := httptest.NewServer(Handler(telemetry.NewQueries(store, log), own, log))
	t.Cleanup(server.Close)
	return server.URL
}

// get gives status and body.
func get(t testing.TB, address string) (int, string) {
	t.Helper()
	response, err := http.Get(address)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, strings.TrimSpace(string(body))
}

func TestAPI(t *testing.T) {
	address, now := serve(t), time.Now()
	span := fmt.Sprintf("&start=%d&end=%d", now.Add(-20*time.Second).Unix(), now.Unix())
	for _, test := range []struct {
		why, path string
		code      int
		want      string // is in the answer
	}{
		{"Grafana's test of a data source", "/api/v1/query?query=1%2B1", 200, `"resultType":"scalar","result":[`},
		{"a vector", "/api/v1/query?query=" + url.QueryEscape(`sum by (source_cluster) (istio_requests_total)`), 200, `{"data":{"resultType":"vector","result":[{"metric":{"source_cluster":"east"},"value":[`},
		{"an empty one is a list", "/api/v1/query?query=nothing", 200, `"result":[]`},
		{"a matrix", "/api/v1/query_range?step=10&query=" + url.QueryEscape(`sum(rate(istio_requests_total[20s]))`) + span, 200, `"resultType":"matrix","result":[{"metric":{},"values":[[`},
		{"series", "/api/v1/series?match[]=istio_requests_total", 200, `{"data":[{"__name__":"istio_requests_total","cluster":"east",`},
		{"labels", "/api/v1/labels", 200, `"destination_service"`},
		{"Kiali's list of metrics", "/api/v1/label/__name__/values", 200, `["istio_request_duration_milliseconds_bucket","istio_request_duration_milliseconds_count","istio_request_duration_milliseconds_sum","istio_requests_total"]`},
		{"values of a selection", "/api/v1/label/destination_cluster/values?match[]=istio_requests_total", 200, `["west"]`},
		{"metadata", "/api/v1/metadata?metric=istio_requests_total", 200, `{"istio_requests_total":[{"type":"counter"`},
		{"the version", "/api/v1/status/buildinfo", 200, `"version":"3`},
		{"no expression", "/api/v1/query?query=sum(", 400, `"errorType":"bad_data"`},
		{"no time", "/api/v1/query?query=1&time=yesterday", 400, `parameter time`},
		{"points without end", "/api/v1/query_range?query=1&start=0&end=1e9&step=1", 400, `increase the step`},
		{"no selector", "/api/v1/series", 400, `match[]`},
		{"ten million samples", "/api/v1/query?query=" + url.QueryEscape(`sum_over_time(vector(1)[10000000s:1s])`), 422, `the limit is 100 MiB`},
		{"repetitions of repetitions", "/api/v1/query?query=" + url.QueryEscape(`{a=~"((((a{100}){100}){100}){100}){100}"}`), 400, `invalid repeat count`},
		{"half a megabyte", "/api/v1/query?query=" + strings.Repeat("x", 1<<19), 400, `exceeds`},
		{"the control plane's own", "/metrics", 200, "# TYPE isthmus_xds_behind gauge\nisthmus_xds_behind 3"},
		{"another path", "/api/v1/admin/tsdb/delete_series", 404, ``},
	} {
		code, body := get(t, address+test.path)
		if code != test.code || !strings.Contains(body, test.want) {
			t.Errorf("%s: %.200s\ngot  %d %.1000s\nwant %d %s", test.why, test.path, code, body, test.code, test.want)
		}
		if strings.HasPrefix(test.path, "/api") && code < 430 && code != 404 && !json.Valid([]byte(body)) {
			t.Errorf("%s: no JSON: %.200s", test.why, body)
		}
	}
	response, err := http.PostForm(address+"/api/v1/query", url.Values{"query": {"1"}})
	if err != nil || response.StatusCode != 200 {
		t.Errorf("POST: %v, %v", response, err)
	}
}

func TestFederate(t *testing.T) {
	code, body := get(t, serve(t)+"/federate?match[]=istio_requests_total&match[]={__name__=~\"istio_request.*\",le=~\"5|\"}")
	lines := strings.Split(body, "\n")
	if code != 200 || len(lines) != 8 || lines[0] != "# TYPE istio_request_duration_milliseconds_bucket untyped" {
		t.Fatalf("%d\n%s", code, body)
	}
	var value float64
	var at int64
	_, after, _ := strings.Cut(lines[7], "} ")
	if n, err := fmt.Sscan(after, &value, &at); n != 2 || value != 600 || time.Since(time.UnixMilli(at)) > 10*time.Second {
		t.Errorf("%v: %s", err, lines[7])
	}
}

// A thousand at once are answered, in turn.
func TestManyAtOnce(t *testing.T) {
	address := serve(t)
	var all sync.WaitGroup
	for range 50 {
		all.Go(func() {
			for range 20 {
				if code, body := get(t, address+"/api/v1/query?query="+url.QueryEscape(`sum(rate(istio_requests_total[1m]))`)); code != 200 {
					t.Errorf("%d %s", code, body)
				}
			}
		})
	}
	all.Wait()
}
