package health

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"isthmus.dev/isthmus/internal/connlimit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/httpserver"
	"isthmus.dev/isthmus/mesh"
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
}

// HTTPProbe is answered by a status from 200 to 399.
type HTTPProbe struct {
	Host    string       `json:"host,omitempty"` // empty: the pod's address
	Port    uint16       `json:"port"`
	Path    string       `json:"path,omitempty"`
	TLS     bool         `json:"tls,omitempty"` // no certificate is looked at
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
	Log     *slog.Logger
}

// Listen opens the server's port.
func (s KubeletServer) Listen() (net.Listener, error) {
	l, err := net.Listen("tcp", s.Address)
	if err != nil {
		return nil, hint.Wrap(hint.Code(fmt.Errorf("listen for kubelet probes: %w", err), "port_in_use"), "the sidecar needs this port; move the container that listens on it to another port")
	}
	return connlimit.Listen(l, maxKubelets), nil
}

// Serve answers until ctx ends.
func (s KubeletServer) Serve(ctx context.Context, l net.Listener) error {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+ReadyPath, func(w http.ResponseWriter, r *http.Request) { answer(w, s.Ready(r.Context())) })
	mux.HandleFunc("GET "+ProbesPath, func(w http.ResponseWriter, r *http.Request) {
		probe, ok := s.Probes[strings.TrimPrefix(r.URL.Path, ProbesPath)]
		if !ok {
			http.NotFound(w, r)
			return
		}
		answer(w, probe.make(r.Context(), podAddress(r)))
	})
	if err := httpserver.Serve(ctx, l, httpserver.Config{Handler: mux, IdleTimeout: time.Minute, Tune: connlimit.Track, Log: s.Log}); err != nil {
		return fmt.Errorf("serve kubelet probes at %s: %w", s.Address, err)
	}
	return nil
}

// podAddress is where the kubelet has asked, and would have found the application.
func podAddress(r *http.Request) string {
	if at, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr); ok {
		return at.IP.String()
	}
	return "127.0.0.1"
}

// toApplication dials from the address by which the redirect knows connections to the application.
var toApplication = net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(mesh.ApplicationSource)}}

// make asks the application; nil: it has answered as it should.
func (p Probe) make(ctx context.Context, pod string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(cmp.Or(p.Seconds, 1))*time.Second)
	defer cancel()
	at := func(host string, port uint16) string { return net.JoinHostPort(cmp.Or(host, pod), fmt.Sprint(port)) }
	switch {
	case p.HTTP != nil:
		return p.HTTP.get(ctx, at(p.HTTP.Host, p.HTTP.Port))
	case p.TCP != nil:
		conn, err := toApplication.DialContext(ctx, "tcp", at(p.TCP.Host, p.TCP.Port))
		if err != nil {
			return err
		}
		return conn.Close()
	case p.GRPC != nil:
		return p.GRPC.check(ctx, at("", p.GRPC.Port))
	}
	return errors.New("the probe has no handler")
}

func (p *HTTPProbe) get(ctx context.Context, at string) error {
	scheme := "http://"
	if p.TLS {
		scheme = "https://"
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+at+"/"+strings.TrimPrefix(p.Path, "/"), nil)
	if err != nil {
		return err
	}
	request.Header.Set("User-Agent", "kube-probe/isthmus")
	for _, h := range p.Headers {
		if strings.EqualFold(h.Name, "Host") {
			request.Host = h.Value
			continue
		}
		request.Header.Add(h.Name, h.Value)
	}
	client := http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true, DialContext: toApplication.DialContext, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}, // as the kubelet does
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	response.Body.Close()
	if response.StatusCode < 200 || response.StatusCode >= 400 {
		return fmt.Errorf("the application returned HTTP %d", response.StatusCode)
	}
	return nil
}

func (p *GRPCProbe) check(ctx context.Context, at string) error {
	conn, err := grpc.NewClient("passthrough:///"+at, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy(),
		grpc.WithContextDialer(func(ctx context.Context, at string) (net.Conn, error) {
			return toApplication.DialContext(ctx, "tcp", at)
		}))
	if err != nil {
		return err
	}
	defer conn.Close()
	answer, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{Service: p.Service})
	if err != nil {
		return err
	}
	if answer.Status != healthpb.HealthCheckResponse_SERVING {
		return fmt.Errorf("the application returned %s", answer.Status)
	}
	return nil
}
