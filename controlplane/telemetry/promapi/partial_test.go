//go:build integration

package promapi

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
)

func TestPartialResponseIsUsedAndMarked(t *testing.T) {
	t.Parallel()
	now := time.Now()
	thanos := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		kind, values := "vector", `"value":[%d,"7"]`
		if strings.HasSuffix(r.URL.Path, "query_range") {
			kind, values = "matrix", `"values":[[%d,"7"]]`
		}
		const response = `{"status":"success","warnings":["store 2 is down"],"data":{"resultType":%q,"result":[{"metric":{},%s}]}}`
		_, _ = fmt.Fprintf(w, response, kind, fmt.Sprintf(values, now.Add(-time.Hour).Unix()))
	}))
	t.Cleanup(thanos.Close)
	prom, err := NewOlder(OlderConfig{URL: thanos.URL})
	if err != nil {
		t.Fatal(err)
	}
	store := telemetry.New(func() mesh.ClusterName { return "east" })
	store.Heard(now.Add(-time.Minute), "east")
	queries := telemetry.NewQueries(store, slog.New(slog.DiscardHandler))
	queries.Older = prom
	if w, ok, err := queries.History(t.Context(), now, 2*time.Hour); !ok || !strings.Contains(w.Warning, "store 2 is down") {
		t.Errorf("History returned the warning %q (%v, %v), want that of Prometheus", w.Warning, ok, err)
	}
	result, err := queries.Instant(t.Context(), now, "up", now.Add(-time.Hour))
	if err != nil || len(result.Warnings) != 1 || !strings.Contains(result.Value.String(), "=> 7") {
		t.Errorf("got %+v (%v), want the value 7 with one warning", result, err)
	}
}
