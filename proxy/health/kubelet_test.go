package health

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/grpc"
	grpchealth "google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"isthmus.dev/isthmus/proxy/proxytest"
)

// TestProbes: the application is asked as the kubelet would ask it, from the address by which the redirect lets such connections through.
func TestProbes(t *testing.T) {
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !strings.HasPrefix(r.RemoteAddr, "127.0.0.6:"):
			http.Error(w, "from "+r.RemoteAddr, http.StatusForbidden)
		case r.URL.String() == "/live?deep=1" && r.Host == "shop" && r.Header.Get("X-A") == "1":
		case r.URL.Path == "/moved":
			http.Redirect(w, r, "/nowhere", http.StatusFound)
		default:
			http.Error(w, "no", http.StatusInternalServerError)
		}
	}))
	t.Cleanup(web.Close)
	secure := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(secure.Close)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	calls, state := grpc.NewServer(), grpchealth.NewServer()
	healthpb.RegisterHealthServer(calls, state)
	state.SetServingStatus("sick", healthpb.HealthCheckResponse_NOT_SERVING)
	go calls.Serve(l)
	t.Cleanup(calls.Stop)
	port := func(a net.Addr) uint16 { return uint16(a.(*net.TCPAddr).Port) }
	probes, err := ParseProbes(fmt.Sprintf(`{
		"ok/http": {"http": {"port": %[1]d, "path": "live?deep=1", "headers": [{"name": "Host", "value": "shop"}, {"name": "X-A", "value": "1"}]}},
		"no/moved": {"http": {"port": %[1]d, "path": "/moved"}}, "no/http": {"http": {"port": %[1]d, "path": "/"}},
		"ok/https": {"http": {"port": %[2]d, "tls": true}}, "no/https": {"http": {"port": %[2]d}},
		"ok/tcp": {"tcp": {"port": %[1]d}}, "no/tcp": {"tcp": {"port": %[4]d}},
		"ok/grpc": {"grpc": {"port": %[3]d}}, "no/grpc": {"grpc": {"port": %[3]d, "service": "sick"}}, "no/other": {"grpc": {"port": %[3]d, "service": "unknown"}}, "no/probe": {}
	}`, port(web.Listener.Addr()), port(secure.Listener.Addr()), port(l.Addr()), refusingPort(t)))
	if err != nil {
		t.Fatal(err)
	}
	for name, p := range probes {
		if err := p.make(t.Context(), "127.0.0.1"); (err == nil) != strings.HasPrefix(name, "ok/") {
			t.Errorf("%s: %v", name, err)
		}
	}

	s := KubeletServer{Address: "127.0.0.1:0", Probes: probes}
	kubelet, err := s.Listen()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- s.Serve(ctx, kubelet) }()
	for path, want := range map[string]int{"ok/http": http.StatusOK, "no/http": http.StatusServiceUnavailable, "none": http.StatusNotFound} {
		response, err := http.Get("http://" + kubelet.Addr().String() + ProbesPath + path)
		if err != nil || response.StatusCode != want {
			t.Errorf("%s: %v, %v; want status %d", path, response, err, want)
		}
	}
	cancel()
	<-ended
	if _, err := ParseProbes("{"); err == nil {
		t.Error("half of the probes are read")
	}
}

// refusingPort reserves a port of 127.0.0.1 without listening on it.
func refusingPort(t *testing.T) int {
	fd := proxytest.Must(syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0))(t)
	t.Cleanup(func() { syscall.Close(fd) })
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	return proxytest.Must(syscall.Getsockname(fd))(t).(*syscall.SockaddrInet4).Port
}

func TestKubeletProbeAnsweredDuringFlood(t *testing.T) {
	application := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(application.Close)
	live := Probe{HTTP: &HTTPProbe{Port: uint16(application.Listener.Addr().(*net.TCPAddr).Port)}, Seconds: 30}
	server := KubeletServer{Address: "127.0.0.1:0", Probes: map[string]Probe{"live": live}}
	proxytest.CheckDuringFlood(t, server, 2*maxKubelets, ProbesPath+"live", http.StatusOK)
}
