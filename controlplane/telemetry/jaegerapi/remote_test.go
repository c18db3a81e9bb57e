package jaegerapi

import (
	"context"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry/trace"
	"isthmus.dev/isthmus/mesh/traffic"
)

// federated is a store whose other clusters have the server's span of each trace.
type federated struct{ kept }

func (f federated) Get(_ context.Context, id traffic.TraceID) trace.Whole {
	spans := f.Spans(id)
	served := spans[0]
	served.Reporter = traffic.Destination
	return trace.Whole{Spans: append(spans, served)}
}

func TestSearchFindsAServerInAnotherCluster(t *testing.T) {
	store := trace.New()
	store.Add("east", []traffic.Span{{Trace: traffic.TraceID{1}, ID: traffic.SpanID{1}, Start: time.Unix(1, 0), Series: traffic.Series{
		Source:      traffic.Party{Cluster: "east", Namespace: "shop", Workload: "web"},
		Destination: traffic.Party{Cluster: "west", Namespace: "shop", Workload: "reviews-v1", App: "reviews"},
	}}})
	handler := Handler(federated{kept{store}}, slog.New(slog.DiscardHandler))
	for cluster, want := range map[string]bool{"west": true, "east": false} {
		w, tags := httptest.NewRecorder(), url.QueryEscape(fmt.Sprintf(`{"istio.cluster_id":%q}`, cluster))
		handler.ServeHTTP(w, httptest.NewRequest("GET", "/api/traces?service=reviews.shop&tags="+tags, nil))
		if got := strings.Contains(w.Body.String(), `{"key":"hostname","type":"string","value":"reviews-v1"}`); got != want {
			t.Errorf("cluster %s: got %s; want the server's span: %t", cluster, w.Body, want)
		}
	}
}
