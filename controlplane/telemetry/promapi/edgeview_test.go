//go:build integration

package promapi

import (
	"encoding/json"
	"log/slog"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Kiali merges the series of a client and a server only if their labels are equal, and takes mTLS from the server's.
func TestEdgeViewHasEachCallOnceAtBothEnds(t *testing.T) {
	store, log := telemetry.New(func() mesh.ClusterName { return "east" }), slog.New(slog.DiscardHandler)
	client := traffic.Series{
		Protocol: mesh.HTTP, Code: 200, Service: "db.shop.svc.clusterset.local",
		Source:      traffic.Party{Cluster: "east", Namespace: "shop", Workload: "web", Principal: "east.mesh/ns/shop/sa/web"},
		Destination: traffic.Party{Cluster: "west", Namespace: "shop", Workload: "db", Principal: "west.mesh/ns/shop/sa/db"},
	}
	imported := client
	imported.Reporter, imported.Source = traffic.Destination, traffic.Party{Cluster: "east"}
	imported.Destination = traffic.Party{Cluster: "west", Namespace: "shop"}
	store.Add(time.Now().Add(-20*time.Second), "east", client, traffic.Counts{Requests: 5})
	store.Add(time.Now().Add(-20*time.Second), "west", imported, traffic.Counts{Requests: 5})
	handler := Handler(telemetry.NewQueries(store, log), prometheus.NewRegistry(), log)
	for _, c := range []struct{ view, selector, want string }{
		{"", `reporter="destination"`, "unknown>unknown mutual_tls"},
		{"edges", `reporter=~"waypoint|destination"`, "web>db mutual_tls"},
		{"edges", `reporter="source"`, "web>db unknown"},
		{"edges", "", "web>db unknown"},
	} {
		w := httptest.NewRecorder()
		r := httptest.NewRequest("GET", "/api/v1/query?query="+url.QueryEscape("istio_requests_total{"+c.selector+"}"), nil)
		r.Header.Set("X-Isthmus-View", c.view)
		handler.ServeHTTP(w, r)
		var doc struct {
			Data struct {
				Result []struct{ Metric map[string]string }
			}
		}
		err, got := json.Unmarshal(w.Body.Bytes(), &doc), ""
		for _, s := range doc.Data.Result {
			got += s.Metric["source_workload"] + ">" + s.Metric["destination_workload"] + " " + s.Metric["connection_security_policy"]
		}
		if err != nil || got != c.want {
			t.Errorf("view %q, {%s}: got %q, %v; want %q", c.view, c.selector, got, err, c.want)
		}
	}
}
