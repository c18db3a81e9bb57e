package health

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/httpserver"
)

// ReadyPath is asked about the proxy itself.
const ReadyPath = "/healthz/ready"

// ProbesPath is above those of the application's probes.
const ProbesPath = "/app-health/"

// maxKubelets bounds connections: anybody in the cluster may make them.
const maxKubelets = 64

// Probe is one that the kubelet would make of the application, if the application's ports did not lead to its proxy. One of HTTP,
// TCP and GRPC is set (https://kubernetes.io/docs/tasks/configure-pod-container/configure-liveness-readiness-startup-probes/).
type Probe struct {
	HTTP *HTTPProbe `json:"http,omitempty"`
	TCP  *TCPProbe  `json:"tcp,omitempty"`
	GRPC *GRPCProbe `json:"grpc,omitempty"`
	// Seconds is how long an answer may take; 0 means 1.
	Seconds int32 `json:"seconds,omitempty"`
	// Hook marks an HTTP lifecycle hook, which has no timeout and succeeds on any status.
	Hook bool `json:"hook,omitempty"`
}

// HTTPProbe is answered by a status from 200 to 399.
type HTTPProbe struct {
	Host    string       `json:"host,omitempty"` // empty: the pod's address
	Port    uint16       `json:"port"`
	Path    string       `json:"path,omitempty"`
	TLS     bool         `json:"tls,omitempty"`   // no certificate is looked at
	HTTP2   bool         `json:"http2,omitempty"` // without TLS and without an upgrade
	Headers []HeaderPair `json:"headers,omitempty"`
}

// HeaderPair is a header of a request.
type HeaderPair struct{ Name, Value string }

// TCPProbe is answered by taking the connection.
type TCPProbe struct {
	Host string `json:"host,omitempty"`
	Port uint16 `json:"port"`
}

// GRPCProbe is answered as grpc.health.v1 has it.
type GRPCProbe struct {
	Port    uint16 `json:"port"`
	Service string `json:"service,omitempty"`
	TLS     bool   `json:"tls,omitempty"` // no certificate is verified
}

// ParseProbes reads KubeletServer.Probes, as injection writes them.
func ParseProbes(text string) (map[string]Probe, error) {
	if text == "" {
		return nil, nil
	}
	var out map[string]Probe
	if err := json.Unmarshal([]byte(text), &out); err != nil {
		return nil, fmt.Errorf("read the application's probes: %w", err)
	}
	return out, nil
}

// KubeletServer serves the kubelet's probes of the proxy and of the application.
type KubeletServer struct {
	Address string
	Probes  map[string]Probe // by their path below ProbesPath
	Ready   func(context.Context) error
	// Serving is a weaker check than Ready, for a sidecar that has started.
	Serving func(context.Context) error
	// Register adds more paths. It may be nil.
	Register func(*http.ServeMux)
	Log      *slog.Logger
}

// Listen opens the server's port.
func (s KubeletServer) Listen() (net.Listener, error) {
	l, err := net.Listen("tcp", s.Address)
	if err != nil {
		return nil, hint.Wrap(hint.Code(fmt.Errorf("listen for kubelet probes: %w", err), "port_in_use"), "the sidecar needs this port; move the container that listens on it to another port")
	}
	return httpserver.LimitListener(l, maxKubelets), nil
}

// Serve answers until ctx ends.
func (s KubeletServer) Serve(ctx context.Context, l net.Listener) error {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+ReadyPath, func(w http.ResponseWriter, r *http.Request) { answer(w, s.check(r)) })
	if s.Register != nil {
		s.Register(mux)
	}
	mux.HandleFunc("GET "+ProbesPath, func(w http.ResponseWriter, r *http.Request) {
		probe, ok := s.Probes[strings.TrimPrefix(r.URL.Path, ProbesPath)]
		if !ok {
			http.NotFound(w, r)
			return
		}
		err := probe.make(r.Context(), podAddress(r))
		if probe.Hook && probe.HTTP != nil {
			w.Header().Set("Connection", "close") // the kubelet would repeat a failed request on a reused connection
			if err != nil {
				s.Log.Warn("cannot run the application's lifecycle hook", "port", probe.HTTP.Port, "err", err)
				panic(http.ErrAbortHandler) // the kubelet ignores a hook's status, so only a broken connection reports failure
			}
		}
		answer(w, err)
	})
	if err := httpserver.Serve(ctx, l, httpserver.Config{Handler: mux, IdleTimeout: time.Minute, Tune: httpserver.TrackConns, Log: s.Log}); err != nil {
		return fmt.Errorf("serve kubelet probes at %s: %w", s.Address, err)
	}
	return nil
}

// A startup probe is held for up to startupWait, which is below its timeout, and checked every startupPoll.
const startupWait, startupPoll = 2 * time.Second, 25 * time.Millisecond

// check runs the check of the proxy that a request selects.
func (s KubeletServer) check(r *http.Request) error {
	switch r.URL.Query().Get("check") {
	case "serving":
		return s.Serving(r.Context())
	case "startup":
		waiting, cancel := context.WithTimeout(r.Context(), startupWait)
		defer cancel()
		for {
			if err := s.Ready(r.Context()); err == nil || !backoff.Sleep(waiting, startupPoll) {
				return err
			}
		}
	}
	return s.Ready(r.Context())
}

// podAddress is where the kubelet has asked, and would have found the application.
func podAddress(r *http.Request) string {
	if at, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr); ok {
		return at.IP.String()
	}
	return "127.0.0.1"
}
