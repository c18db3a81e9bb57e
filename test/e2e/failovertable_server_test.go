package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"time"

	authv3 "github.com/envoyproxy/go-control-plane/envoy/service/auth/v3"
	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"golang.org/x/net/websocket"
	"google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

// States of a failingServer.
const (
	appHealthy   = "healthy"
	appDead      = "dead"      // nothing listens
	appHung      = "hung"      // connections are accepted, and nothing responds
	appResetting = "resetting" // each connection is reset when a request arrives
)

// Ports of a failingServer.
const (
	failingHTTP       = 8000
	failingGRPC       = 8001
	failingTCP        = 8002
	failingUndeclared = 8003 // speaks HTTP
	failingOpaque     = 8004 // is undeclared too, and speaks like failingTCP
)

// failingServer is an application that fails on command. Every response shows its cluster: where a protocol has no room for a
// name, east denies and west allows.
type failingServer struct {
	authv3.UnimplementedAuthorizationServer
	ratelimitv3.UnimplementedRateLimitServiceServer
	cluster, dir string

	mu   sync.Mutex  // guards open
	open []io.Closer // listeners and connections
}

// playFailover runs "failover-server CLUSTER DIR" or "failover-dialer CLUSTER DIR". Each takes orders on a Unix socket in DIR.
func playFailover(role string, args []string) error {
	if role == "failover-dialer" {
		return serveLines(filepath.Join(args[1], "dialer-"+args[0]), splice)
	}
	s := &failingServer{cluster: args[0], dir: args[1]}
	if err := s.become(appHealthy); err != nil {
		return err
	}
	return serveLines(filepath.Join(s.dir, s.cluster), func(state string, c net.Conn, _ io.Reader) {
		_, _ = fmt.Fprint(c, s.become(state))
	})
}

// serveLines calls serve with the first line of each connection to a Unix socket, and with the bytes that follow.
func serveLines(socket string, serve func(line string, c net.Conn, rest io.Reader)) error {
	l, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	fmt.Println("ready")
	return acceptLines(l, serve)
}

func acceptLines(l net.Listener, serve func(line string, c net.Conn, rest io.Reader)) error {
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer c.Close()
			rest := bufio.NewReader(c)
			if line, err := rest.ReadString('\n'); err == nil {
				serve(strings.TrimSpace(line), c, rest)
			}
		}()
	}
}

// splice lets the test's clients connect from inside a pod.
func splice(address string, c net.Conn, rest io.Reader) {
	out, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer out.Close()
	go func() {
		_, _ = io.Copy(out, rest)
		_ = out.Close()
	}()
	_, _ = io.Copy(c, out)
}

// become closes all sockets, as a restart would, and listens again unless the state is appDead.
func (s *failingServer) become(state string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.open {
		_ = c.Close()
	}
	if s.open = nil; state == appDead {
		return nil
	}
	rpc, serving := grpc.NewServer(), health.NewServer()
	serving.SetServingStatus(s.cluster, healthpb.HealthCheckResponse_SERVING)
	healthpb.RegisterHealthServer(rpc, serving)
	authv3.RegisterAuthorizationServer(rpc, s)
	ratelimitv3.RegisterRateLimitServiceServer(rpc, s)
	web := func(l net.Listener) error { return http.Serve(l, s) }
	lines := func(l net.Listener) error {
		return acceptLines(l, func(_ string, c net.Conn, _ io.Reader) { _, _ = io.WriteString(c, s.cluster) })
	}
	for port, serve := range map[int]func(net.Listener) error{
		failingHTTP: web, failingGRPC: rpc.Serve, failingTCP: lines, failingUndeclared: web, failingOpaque: lines,
	} {
		l, err := net.Listen("tcp", fmt.Sprint(":", port))
		if err != nil {
			return err
		}
		s.open = append(s.open, l)
		go func() { _ = serve(failingListener{l, s, state}) }()
	}
	return nil
}

// failingListener passes connections to its server only in the state appHealthy.
type failingListener struct {
	net.Listener
	server *failingServer
	state  string
}

func (l failingListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		l.server.mu.Lock()
		l.server.open = append(l.server.open, c)
		l.server.mu.Unlock()
		switch l.state {
		case appHealthy:
			return c, nil
		case appResetting:
			go func() {
				_, _ = c.Read(make([]byte, 1))
				_ = errors.Join(c.(*net.TCPConn).SetLinger(0), c.Close())
			}()
		}
	}
}

func (s *failingServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.Header.Get("Upgrade") != "":
		websocket.Handler(func(ws *websocket.Conn) { _, _ = io.WriteString(ws, s.cluster) }).ServeHTTP(w, r)
	case strings.HasPrefix(r.URL.Path, "/mirror"):
		_ = os.Symlink(s.cluster, filepath.Join(s.dir, path.Base(r.URL.Path))) // the test misses the link if this fails
	case strings.HasPrefix(r.URL.Path, "/authz") && s.cluster == "east":
		w.WriteHeader(http.StatusTeapot)
	default:
		_, _ = io.WriteString(w, s.cluster)
	}
}

func (s *failingServer) Check(context.Context, *authv3.CheckRequest) (*authv3.CheckResponse, error) {
	time.Sleep(50 * time.Millisecond) // a retry policy must not cut a slow check short
	if s.cluster == "west" {
		return &authv3.CheckResponse{Status: &status.Status{}}, nil
	}
	return &authv3.CheckResponse{Status: &status.Status{Code: int32(codes.PermissionDenied)}}, nil
}

func (s *failingServer) ShouldRateLimit(context.Context, *ratelimitv3.RateLimitRequest) (*ratelimitv3.RateLimitResponse, error) {
	if s.cluster == "west" {
		return &ratelimitv3.RateLimitResponse{OverallCode: ratelimitv3.RateLimitResponse_OK}, nil
	}
	return &ratelimitv3.RateLimitResponse{OverallCode: ratelimitv3.RateLimitResponse_OVER_LIMIT}, nil
}
