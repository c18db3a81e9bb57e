//go:build integration

package dashboard

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/dashboard/auth"
)

// statusOnly is an admin API that reports a metrics socket.
type statusOnly struct {
	grpc.ClientConnInterface
	socket string
}

func (s statusOnly) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	reply.(*adminpb.StatusResponse).MetricsSocket = s.socket
	return nil
}

func TestPrometheusAPI(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "m")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	metrics := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		secrets := r.Header.Get("Authorization") + r.Header.Get("Cookie") + r.Header.Get(auth.PageSecretHeader) + r.Header.Get("Isthmus-Page-Secret")
		fmt.Fprintf(w, "%s %s query=%s secrets=%q", r.Method, r.URL.Path, r.FormValue("query"), secrets)
	})}
	go metrics.Serve(l)
	defer metrics.Close()

	for _, tt := range []struct {
		reason, socket, method, target, body, token string
		status                                      int
		want                                        string
	}{
		{"GET", socket, "GET", "/api/v1/query?query=up", "", bearer, 200, `GET /api/v1/query query=up secrets=""`},
		{"POST, as Grafana sends it", socket, "POST", "/api/v1/query_range", "query=up", bearer, 200, `POST /api/v1/query_range query=up secrets=""`},
		{"no token", socket, "GET", "/api/v1/query?query=up", "", "", 401, "not_admitted"},
		{"a wrong token", socket, "POST", "/api/v1/query", "query=up", "wrong", 401, "not_admitted"},
		{"the control plane is down", socket + "x", "GET", "/api/v1/labels", "", bearer, 503, `"status":"error"`},
		{"the control plane has no metrics", "", "GET", "/api/v1/labels", "", bearer, 503, "no metrics"},
	} {
		s := New(Config{Admin: statusOnly{socket: tt.socket}, Bearer: bearer})
		r := httptest.NewRequest(tt.method, "http://127.0.0.1"+tt.target, strings.NewReader(tt.body))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Authorization", "Bearer "+tt.token)
		r.Header.Set("Cookie", "a=b")
		r.Header.Set(auth.PageSecretHeader, "c")
		r.Header.Set("Isthmus-Page-Secret", "d")
		w := httptest.NewRecorder()
		s.http.Handler.ServeHTTP(w, r)
		if body, _ := io.ReadAll(w.Body); w.Code != tt.status || !strings.Contains(string(body), tt.want) {
			t.Errorf("%s: %d %.80q, want %d with %q", tt.reason, w.Code, body, tt.status, tt.want)
		}
		s.Close()
	}
}
