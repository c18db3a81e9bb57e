package telemetry

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestLifecyclePaths(t *testing.T) {
	for _, c := range []struct {
		method, path, client string
		unready              error
		want                 int
	}{
		{"GET", "/healthz/ready", "192.0.2.1:1", nil, 200},
		{"GET", "/healthz/ready", "127.0.0.1:1", errors.New("starting"), 503},
		{"POST", "/quitquitquit", "127.0.0.1:1", nil, 200},
		{"POST", "/quitquitquit", "[::1]:1", nil, 200},
		{"POST", "/quitquitquit", "192.0.2.1:1", nil, 403},
		{"GET", "/quitquitquit", "127.0.0.1:1", nil, 405},
	} {
		mux, response := http.NewServeMux(), httptest.NewRecorder()
		(&MetricsServer{Ready: func(context.Context) error { return c.unready }}).registerLifecycle(mux)
		request := httptest.NewRequestWithContext(t.Context(), c.method, c.path, nil)
		request.RemoteAddr = c.client
		mux.ServeHTTP(response, request)
		if response.Code != c.want {
			t.Errorf("%+v: got %d", c, response.Code)
		}
	}
}
