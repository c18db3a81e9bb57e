package jaegerapi

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry/trace"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// kept is a store whose other clusters say nothing.
type kept struct{ *trace.Store }

func (k kept) Spans(id traffic.TraceID) []traffic.Span { return k.Store.Get(id) }

func (k kept) Get(_ context.Context, id traffic.TraceID) trace.Whole {
	return trace.Whole{Spans: k.Store.Get(id), Missing: []mesh.ClusterName{"north"}}
}

// TestAnswers has the answers that Jaeger's page, Grafana and Kiali read.
func TestAnswers(t *testing.T) {
	web := traffic.Party{Cluster: "east", Namespace: "shop", Workload: "web-v1", App: "web", Version: "v1"}
	reviews := traffic.Party{Cluster: "east", Namespace: "shop", Workload: "reviews-v1", App: "reviews", Version: "v1"}
	call := traffic.Span{
		Trace: traffic.TraceID{15: 1}, ID: traffic.SpanID{7: 1}, Start: time.UnixMicro(1_000_000), Took: 5 * time.Millisecond, Method: "GET",
		Series: traffic.Series{Source: web, Destination: reviews, Protocol: mesh.HTTP, Service: "reviews.shop.svc.cluster.local", Code: 503},
	}
	served := call
	served.ID, served.Parent, served.Reporter = traffic.SpanID{7: 2}, call.ID, traffic.Destination
	store := trace.New()
	store.Add("east", []traffic.Span{call, served})
	handler := Handler(kept{store}, slog.New(slog.DiscardHandler))
	const id = "00000000000000000000000000000001"
	for _, test := range []struct {
		path string
		code int
		want string // part of the data, or of the errors
	}{
		{"/api/services", 200, `["reviews.shop","web.shop"]`},
		{"/api/services/web.shop/operations", 200, `["GET reviews.shop.svc.cluster.local"]`},
		{"/api/operations?service=reviews.shop", 200, `[{"name":"GET reviews.shop.svc.cluster.local","spanKind":"server"}]`},
		{"/api/traces?service=web.shop&start=999999&end=1000001&minDuration=1ms&limit=5&tags=%7B%22error%22%3A%22true%22%7D", 200, `"traceID":"` + id},
		{"/api/traces?service=web.shop&tags=%7B%22http.response.status_code%22%3A%22200%22%7D", 200, `[]`},
		// Kiali adds its cluster's name to every search, or "Kubernetes" if it has none.
		{"/api/traces?service=web.shop&tags=%7B%22istio.cluster_id%22%3A%22east%22%7D", 200, `"traceID":"` + id},
		{"/api/traces?service=web.shop&tags=%7B%22istio.cluster_id%22%3A%22Kubernetes%22%7D", 200, `"traceID":"` + id},
		{"/api/traces?service=web.shop&tags=%7B%22istio.cluster_id%22%3A%22west%22%7D", 200, `[]`},
		{"/api/traces?service=web.shop&minDuration=1s", 200, `[]`},
		{"/api/traces/1", 200, `"references":[{"refType":"CHILD_OF","traceID":"` + id + `","spanID":"0000000000000001"}]`},
		{"/api/traces/1", 200, `"warnings":["cluster north did not return its spans"]`},
		{"/api/dependencies?endTs=2000&lookback=2000", 200, `[{"parent":"web.shop","child":"reviews.shop","callCount":1}]`},
		{"/api/traces/2", 404, `trace not found`},
		{"/api/traces/x", 400, `32 hexadecimal digits`},
		{"/api/traces?limit=-1", 400, `not a positive number`},
		{"/api/traces?start=x", 400, `not a number of microseconds`},
	} {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest("GET", test.path, nil))
		var doc struct{ Data, Errors json.RawMessage }
		if err := json.Unmarshal(w.Body.Bytes(), &doc); err != nil || w.Code != test.code || !strings.Contains(string(doc.Data)+string(doc.Errors), test.want) {
			t.Errorf("%s: %d, %v, %s\nwant %d with %s", test.path, w.Code, err, w.Body, test.code, test.want)
		}
	}
}
