package health

import (
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/envoy"
	"isthmus.dev/isthmus/proxy/proxytest"
)

func TestDrainKeepsListenersOpenUntilTold(t *testing.T) {
	dir := proxytest.Must(os.MkdirTemp("", "isthmus"))(t) // t.TempDir is too long for a socket
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket, requests := filepath.Join(dir, "envoy.sock"), make(chan string, 8)
	admin := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { requests <- r.RequestURI })}
	go admin.Serve(proxytest.Must(net.Listen("unix", socket))(t))
	defer admin.Close()

	for kind, want := range map[mesh.ProxyKind][]string{
		mesh.Sidecar:  {"/drain_listeners?graceful&skip_exit&inboundonly"},
		mesh.Ingress:  {"/drain_listeners?graceful&skip_exit"},
		mesh.Edge:     {"/drain_listeners?graceful&skip_exit"},
		mesh.EastWest: {"/drain_listeners"},
	} {
		monitor := newMonitor(envoy.NewAdmin(socket))
		monitor.cfg.Kind = kind
		monitor.stopAccepting(t.Context()) // ignored before the drain
		monitor.Drain(t.Context())
		if kind == mesh.EastWest {
			monitor.stopAccepting(t.Context())
		}
		var got []string
		for len(requests) > 0 {
			got = append(got, <-requests)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: Envoy received %q, want %q", kind, got, want)
		}
	}
}

// Each missed check takes 2 s, so a pause of 5 s misses at most three.
func TestPausedGatewayStaysReady(t *testing.T) {
	monitor := newMonitor(nil)
	for silences, want := range map[int]bool{3: true, silencesDown: false} {
		monitor.silences = silences
		if got := monitor.compose(nil).Ready; got != want {
			t.Errorf("after %d missed checks: ready %v, want %v", silences, got, want)
		}
	}
}
