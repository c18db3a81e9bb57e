package kubernetes

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestEveryReplicaServesMetrics(t *testing.T) {
	var metrics ownMetrics
	handler := metrics.handler()
	expect := func(role, series string) {
		t.Helper()
		response := httptest.NewRecorder()
		handler.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		if response.Code != http.StatusOK || !strings.Contains(response.Body.String(), series) {
			t.Errorf("%s: status %d, want 200 with %s:\n%s", role, response.Code, series, response.Body)
		}
	}
	expect("starting", "go_goroutines")
	follower := prometheus.NewRegistry()
	follower.MustRegister(prometheus.NewGauge(prometheus.GaugeOpts{Name: "isthmus_of_replica"}))
	metrics.exposeReplica(follower)
	expect("follower", "isthmus_of_replica")
	leader := prometheus.NewRegistry()
	leader.MustRegister(prometheus.NewGauge(prometheus.GaugeOpts{Name: "isthmus_example"}))
	metrics.expose(leader)
	expect("leader", "isthmus_example")
}

func TestWebhookOnlyReplicaNeverLeads(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	p := &Platform{config: Config{WebhookOnly: true}} // it has no client to take the Lease with
	if replica, err := p.Connect(ctx, nil); replica != nil || !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, %v; want no replica that could lead", replica, err)
	}
}
