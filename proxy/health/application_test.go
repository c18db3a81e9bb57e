package health

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	grpchealth "google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"isthmus.dev/isthmus/proxy/envoy"
	"isthmus.dev/isthmus/proxy/proxytest"
)

func portOf(l net.Listener) uint16 { return uint16(l.Addr().(*net.TCPAddr).Port) }

func TestProbesBehaveAsTheKubelets(t *testing.T) {
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Query().Has("to"):
			http.Redirect(w, r, r.URL.Query().Get("to"), http.StatusFound)
		case r.URL.Path == "/loop":
			http.Redirect(w, r, "/loop", http.StatusFound)
		case r.URL.Path == "/ok" && r.Header.Get("Accept") == "*/*", r.URL.Path == "/h2" && r.ProtoMajor == 2, r.URL.Path == "/agent" && r.UserAgent() == "mine":
		default:
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	web.Config.Protocols = new(http.Protocols)
	web.Config.Protocols.SetHTTP1(true)
	web.Config.Protocols.SetUnencryptedHTTP2(true)
	web.Start()
	t.Cleanup(web.Close)
	secure := httptest.NewTLSServer(nil)
	t.Cleanup(secure.Close)
	l := proxytest.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	server := grpc.NewServer(grpc.Creds(credentials.NewTLS(&tls.Config{Certificates: secure.TLS.Certificates})))
	healthpb.RegisterHealthServer(server, grpchealth.NewServer())
	go server.Serve(l)
	t.Cleanup(server.Stop)

	get := func(p HTTPProbe) Probe { p.Port = portOf(web.Listener); return Probe{HTTP: &p, Seconds: 30} }
	for name, p := range map[string]Probe{
		"ok: a redirect to a healthy page": get(HTTPProbe{Path: "/?to=/ok"}),
		"no: a redirect to an error":       get(HTTPProbe{Path: "/?to=/broken"}),
		"ok: a redirect to another host":   get(HTTPProbe{Path: "/?to=http://localhost:1/"}),
		"no: endless redirects":            get(HTTPProbe{Path: "/loop"}),
		"ok: its own User-Agent":           get(HTTPProbe{Path: "/agent", Headers: []HeaderPair{{"user-agent", "mine"}}}),
		"ok: HTTP/2":                       get(HTTPProbe{Path: "/h2", HTTP2: true}),
		"no: HTTP/1.1":                     get(HTTPProbe{Path: "/h2"}),
		"ok: gRPC with TLS":                {GRPC: &GRPCProbe{Port: portOf(l), TLS: true}, Seconds: 30},
		"no: gRPC without TLS":             {GRPC: &GRPCProbe{Port: portOf(l)}},
	} {
		if err := p.make(t.Context(), "127.0.0.1"); (err == nil) != strings.HasPrefix(name, "ok") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// serveKubelet runs s until the test ends, and returns a function that requests a path. Status 0 is a broken connection.
func serveKubelet(t *testing.T, s KubeletServer) func(path string) int {
	s.Address, s.Log = "127.0.0.1:0", slog.New(slog.DiscardHandler)
	l := proxytest.Must(s.Listen())(t)
	ended := make(chan error)
	go func() { ended <- s.Serve(t.Context(), l) }()
	t.Cleanup(func() { <-ended })
	return func(path string) int {
		response, err := http.Get("http://" + l.Addr().String() + path)
		if err != nil {
			return 0
		}
		response.Body.Close()
		return response.StatusCode
	}
}

func TestHookFailsOnlyWithoutAResponse(t *testing.T) {
	var calls atomic.Int32
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "" {
			calls.Add(1)
		}
		w.WriteHeader(http.StatusInternalServerError)
	}))
	t.Cleanup(web.Close)
	get := serveKubelet(t, KubeletServer{Probes: map[string]Probe{
		"error":   {Hook: true, HTTP: &HTTPProbe{Port: portOf(web.Listener)}},
		"no-tls":  {Hook: true, HTTP: &HTTPProbe{Port: portOf(web.Listener), TLS: true, Headers: []HeaderPair{{"authorization", "secret"}}}},
		"refused": {Hook: true, HTTP: &HTTPProbe{Port: uint16(refusingPort(t))}},
	}})
	for name, want := range map[string]int{"error": http.StatusOK, "no-tls": http.StatusOK, "refused": 0} {
		if got := get(ProbesPath + name); got != want {
			t.Errorf("%s: got status %d, want %d", name, got, want)
		}
	}
	if calls.Load() != 2 {
		t.Errorf("the application got %d requests without credentials, want 2", calls.Load())
	}
}

func TestStartupProbeWaitsAndReadinessIsLenient(t *testing.T) {
	var checks atomic.Int32
	get := serveKubelet(t, KubeletServer{Serving: func(context.Context) error { return nil }, Ready: func(context.Context) error {
		if checks.Add(1) < 3 {
			return errors.New("not yet")
		}
		return nil
	}})
	if ready, serving, startup := get(ReadyPath), get(ReadyPath+"?check=serving"), get(ReadyPath+"?check=startup"); ready != 503 || serving != 200 || startup != 200 {
		t.Errorf("got %d, %d and %d, want 503, 200 and 200", ready, serving, startup)
	}
}

type rejectingXDS struct{ fakeXDS }

func (rejectingXDS) Listeners() error { return errors.New("envoy rejected listeners") }

func TestRejectedUpdateKeepsTheSidecarServing(t *testing.T) {
	dir := proxytest.Must(os.MkdirTemp("", "isthmus"))(t) // t.TempDir is too long for a socket
	t.Cleanup(func() { os.RemoveAll(dir) })
	admin := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	go admin.Serve(proxytest.Must(net.Listen("unix", dir+"/envoy.sock"))(t))
	defer admin.Close()
	monitor := New(Config{Envoy: envoy.NewAdmin(dir + "/envoy.sock"), XDS: rejectingXDS{}, Log: slog.New(slog.DiscardHandler)})
	if ready, serving := monitor.Ready(t.Context()), monitor.Serving(t.Context()); ready == nil || serving != nil {
		t.Errorf("Ready: %v, Serving: %v; want only the first to fail", ready, serving)
	}
	if monitor.Drain(t.Context()); monitor.Serving(t.Context()) == nil {
		t.Error("a draining sidecar passes its readiness probe")
	}
}
