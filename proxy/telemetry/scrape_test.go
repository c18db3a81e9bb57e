package telemetry

import (
	"net/http"
	"testing"

	"isthmus.dev/isthmus/proxy/proxytest"
)

func TestMetricsPortAcceptsDuringFlood(t *testing.T) {
	proxytest.CheckDuringFlood(t, &MetricsServer{Address: "127.0.0.1:0"}, 2*maxScrapers, "/none", http.StatusNotFound)
}
