package health

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/proxy/envoy"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/xds"
)

// fakeXDS has accepted listeners and no application ports.
type fakeXDS struct{}

func (fakeXDS) State() xds.State                      { return xds.State{} }
func (fakeXDS) Listeners() error                      { return nil }
func (fakeXDS) Behind() []string                      { return []string{xds.RouteType} }
func (fakeXDS) MovedSlots() ([]string, uint64)        { return nil, 0 }
func (fakeXDS) Secrets() *workloadpb.Secrets          { return &workloadpb.Secrets{} }
func (fakeXDS) Watch(context.Context) <-chan struct{} { return nil }

func newMonitor(admin *envoy.Admin) *Monitor {
	return New(Config{Envoy: admin, XDS: fakeXDS{}, InUse: func() (_, _ []string) { return nil, nil }, Log: slog.New(slog.DiscardHandler)})
}

func TestDrainFailsReadinessAndDrainsEnvoyOnce(t *testing.T) {
	dir := proxytest.Must(os.MkdirTemp("", "isthmus"))(t) // t.TempDir is too long for a socket
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket := filepath.Join(dir, "envoy.sock")
	l := proxytest.Must(net.Listen("unix", socket))(t)
	var drains atomic.Int64
	admin := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/drain_listeners" {
			drains.Add(1)
		}
	})}
	go admin.Serve(l)
	defer admin.Close()

	monitor, mux := newMonitor(envoy.NewAdmin(socket)), http.NewServeMux()
	monitor.Register(mux)
	check := func(method, path string, want int) {
		t.Helper()
		w := httptest.NewRecorder()
		if mux.ServeHTTP(w, httptest.NewRequest(method, path, nil)); w.Code != want {
			t.Errorf("%s %s: %d %q, want %d", method, path, w.Code, w.Body, want)
		}
	}
	check("GET", "/health", http.StatusServiceUnavailable)

	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	ended := make(chan error)
	go func() { ended <- monitor.Run(ctx) }()
	defer func() { cancel(); <-ended }()
	await := func(ready bool, message string) {
		t.Helper()
		for range monitor.changed.Watch(ctx) {
			if r := monitor.report.Load(); r != nil && r.Ready == ready && r.Message == message {
				return
			}
		}
		t.Fatalf("report %v, want ready %v and message %q", monitor.report.Load(), ready, message)
	}
	await(true, "")
	check("GET", "/health", http.StatusOK)
	check("GET", "/ready", http.StatusOK)

	check("POST", "/drain", http.StatusOK)
	check("POST", "/drain", http.StatusOK)
	await(false, "draining")
	check("POST", "/drain?crashed=true", http.StatusOK)
	await(false, "the application crashed")
	check("GET", "/ready", http.StatusServiceUnavailable)
	if n := drains.Load(); n != 1 {
		t.Errorf("Envoy was drained %d times, want once", n)
	}
}
