//go:build integration

package promapi

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Kiali draws what has all of these labels, and leaves out the rest.
var (
	kialiLabels = strings.Split("source_workload_namespace,source_workload,source_canonical_service,source_canonical_revision,"+
		"destination_service_namespace,destination_service,destination_service_name,destination_workload_namespace,destination_workload,"+
		"destination_canonical_service,destination_canonical_revision", ",")
	kialiRequests = append([]string{"source_cluster", "destination_cluster", "request_protocol", "response_code", "grpc_response_status", "response_flags"}, kialiLabels...)
	kialiTCP      = append([]string{"source_cluster", "destination_cluster", "response_flags", "app"}, kialiLabels...)
)

// TestKiali sends the queries of Kiali's graph of a namespace, and checks the labels that Kiali requires.
func TestKiali(t *testing.T) {
	store, now := telemetry.New(func() mesh.ClusterName { return "east" }), time.Now()
	web := traffic.Party{Cluster: "east", Namespace: "front", Workload: "web-v1", App: "web", Version: "v1"}
	reviews := traffic.Party{Cluster: "west", Namespace: "shop", Workload: "reviews-v2", App: "reviews", Version: "v2"}
	ledger := traffic.Party{Cluster: "east", Namespace: "shop", Workload: "ledger"} // neither app nor version
	for i := range 30 {
		at := now.Add(time.Duration(i-30) * 2 * time.Second)
		for _, s := range []traffic.Series{
			{Source: web, Destination: reviews, Service: "reviews.shop.svc.clusterset.local", Protocol: mesh.HTTP, Code: 200},
			{Source: web, Service: "reviews.shop.svc.clusterset.local", Protocol: mesh.HTTP, Code: 503, Flags: "UH"}, // it found no server
			{Source: reviews, Destination: ledger, Service: "ledger.shop.svc.cluster.local", Protocol: mesh.GRPC, Code: 200, GRPC: "0"},
			{Reporter: traffic.Destination, Destination: ledger, Service: "ledger.shop.svc.cluster.local", Protocol: mesh.HTTP, Code: 200}, // a caller without a sidecar
			{Source: reviews, Destination: ledger, Service: "ledger.shop.svc.cluster.local", Protocol: mesh.TCP},
			{Reporter: traffic.Destination, Source: web, Destination: ledger, Service: "ledger.shop.svc.cluster.local", Protocol: mesh.TCP},
		} {
			c := traffic.Counts{Opened: 1, Sent: 1000, Received: 100}
			if s.Protocol.IsHTTP() {
				c = traffic.Counts{Requests: 2, Milliseconds: 6}
				c.Buckets[2] = 2
			}
			store.Add(at, "east", s, c)
		}
	}
	log := slog.New(slog.DiscardHandler)
	server := httptest.NewServer(Handler(telemetry.NewQueries(store, log), prometheus.NewRegistry(), log))
	defer server.Close()

	for _, test := range kialiQueries() {
		query := strings.ReplaceAll(test.query, "BY", strings.Join(test.by, ","))
		code, body := get(t, server.URL+"/api/v1/query?query="+url.QueryEscape(query))
		var answer struct {
			Data struct {
				Result []struct {
					Metric map[string]string
					Value  [2]any
				}
			}
		}
		if err := json.Unmarshal([]byte(body), &answer); err != nil || code != http.StatusOK || len(answer.Data.Result) != test.series {
			t.Errorf("%s\n%d, %v: %s, want %d series", query, code, err, body, test.series)
		}
		for _, s := range answer.Data.Result {
			for _, label := range test.by {
				if s.Metric[label] == "" && label != "grpc_response_status" && label != "app" { // Kiali tolerates the absence of these
					t.Errorf("%s\nlacks %s: %v", query, label, s.Metric)
				}
			}
			var rate float64
			if _, err := fmt.Sscan(fmt.Sprint(s.Value[1]), &rate); err != nil || rate < 0.95*test.value || rate > 1.05*test.value {
				t.Errorf("%s\n%v: %g, want %g", query, s.Metric, rate, test.value)
			}
		}
	}
	// Its charts, the list by which it knows what there is, and its first question.
	for path, want := range map[string]string{
		"/api/v1/query_range?step=15&query=" + url.QueryEscape(`histogram_quantile(0.99, sum(rate(istio_request_duration_milliseconds_bucket{reporter="source",source_workload="web-v1"}[60s])) by (le,reporter))`) +
			fmt.Sprintf("&start=%d&end=%d", now.Add(-time.Minute).Unix(), now.Unix()): `"metric":{"reporter":"source"},"values":[[`,
		"/-/healthy":                    "",
		"/":                             ";", // its search for Jaeger's version panics on a page without one
		"/api/v1/label/__name__/values": `"istio_requests_total"`,
		"/api/v1/status/buildinfo":      `"version":"`,
	} {
		if code, body := get(t, server.URL+path); code != http.StatusOK || !strings.Contains(body, want) {
			t.Errorf("%s: %d %s", path, code, body)
		}
	}
}
