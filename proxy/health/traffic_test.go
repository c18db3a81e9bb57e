package health

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/envoy"
	"isthmus.dev/isthmus/proxy/proxytest"
)

// countingAdmin reports one more successful request to a port whenever it is read.
func countingAdmin(t *testing.T, port uint16) *envoy.Admin {
	dir := proxytest.Must(os.MkdirTemp("", "isthmus"))(t) // t.TempDir is too long for a socket
	t.Cleanup(func() { os.RemoveAll(dir) })
	l := proxytest.Must(net.Listen("unix", filepath.Join(dir, "envoy.sock")))(t)
	var requests atomic.Int64
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"cluster_statuses": [{"host_statuses": [{"address": {"socket_address": {"port_value": %d}},
			"stats": [{"name": "rq_success", "value": "%d"}]}]}]}`, port, requests.Add(1))
	})}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { server.Close() })
	return envoy.NewAdmin(l.Addr().String())
}

func TestHTTPProbeCountsWhileRequestsSucceed(t *testing.T) {
	statuses := make(chan int, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case status := <-statuses:
			w.WriteHeader(status)
		case <-r.Context().Done():
		}
	}))
	defer server.Close()
	address := netip.MustParseAddrPort(server.Listener.Addr().String())
	h := New(Config{Probe: mesh.Probe{Kind: mesh.ProbeHTTP, Path: "/healthz"}, Envoy: countingAdmin(t, address.Port())})
	h.apps = []app{{address, mesh.HTTP}}
	h.ports.serve([]uint16{address.Port()})
	ctx, cancel := context.WithCancel(t.Context())
	defer h.prober.background.Wait()
	defer cancel()

	// After each response, the next probe stays unanswered for several checks.
	for i, step := range []struct {
		status int
		want   string
	}{{0, "up"}, {503, "up"}, {503, "up"}, {503, "down"}, {200, "up"}} {
		if step.status != 0 {
			statuses <- step.status
			h.prober.background.Wait()
		}
		for range 2 * missesDown {
			h.probe(ctx, ctx)
		}
		if got, want := proxytest.Ports(h.ports.report(false)), fmt.Sprint(address.Port(), " ", step.want); got != want {
			t.Fatalf("step %d, after status %d: %s, want %s", i, step.status, got, want)
		}
	}
}
