package dashboard

import (
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
)

func TestOpenQueryAPIsLeaveThePagesBehindTheLogin(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "m")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	metrics := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusTeapot)
	})}}
	metrics.Start()
	defer metrics.Close()
	for _, open := range []bool{false, true} {
		s := New(Config{Admin: statusOnly{socket: socket}, openQueryAPIs: open})
		defer s.Close()
		for path, want := range map[string]bool{"/api/v1/query": open, "/api/services": open, "/metrics": open, api + "services": false} {
			response := httptest.NewRecorder()
			s.http.Handler.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "http://127.0.0.1"+path, nil))
			if forwarded := response.Code == http.StatusTeapot; forwarded != want || path == api+"services" && response.Code < 400 {
				t.Errorf("open %t: %s gave %d", open, path, response.Code)
			}
		}
	}
}
