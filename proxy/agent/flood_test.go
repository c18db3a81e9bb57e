package agent

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// holdConnections opens n connections from source, writes request on each and leaves them open.
func holdConnections(t *testing.T, source, address, request string, n int) {
	t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}}
	for range n {
		conn := must(dialer.DialContext(t.Context(), "tcp", address))(t)
		t.Cleanup(func() { conn.Close() })
		fmt.Fprint(conn, request) // fails if the connection was already closed to make room
	}
}

// statusOf returns the status of a GET on a new connection. Its timeout is below the servers' idle timeouts.
func statusOf(t *testing.T, url string) int {
	t.Helper()
	client := http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get(url)
	if err != nil {
		t.Fatalf("GET %s during the flood: %v", url, err)
	}
	response.Body.Close()
	return response.StatusCode
}

func serveUntilCleanup(t *testing.T, l net.Listener, serve func(context.Context, net.Listener) error) {
	ended := make(chan error)
	go func() { ended <- serve(t.Context(), l) }()
	t.Cleanup(func() { <-ended })
}

// heldRequests are ways in which a client keeps a connection open.
var heldRequests = map[string]string{
	"idle after a response": "GET /none HTTP/1.1\r\nHost: pod\r\n\r\n",
	"body never sent":       "POST /none HTTP/1.1\r\nHost: pod\r\nContent-Length: 10\r\n\r\n",
}

func TestKubeletProbeAnsweredDuringFlood(t *testing.T) {
	application := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(application.Close)
	live := Probe{HTTP: &HTTPProbe{Port: uint16(application.Listener.Addr().(*net.TCPAddr).Port)}, Seconds: 30}
	for name, request := range heldRequests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := &Agent{cfg: Config{Kubelet: "127.0.0.1:0", Probes: map[string]Probe{"live": live}}}
			l := must(a.listenKubelet())(t)
			serveUntilCleanup(t, l, a.serveKubelet)
			holdConnections(t, "127.0.0.2", l.Addr().String(), request, 2*maxKubelets)
			if got := statusOf(t, "http://"+l.Addr().String()+ProbesPath+"live"); got != http.StatusOK {
				t.Errorf("status %d, want 200", got)
			}
		})
	}
}

func TestMetricsPortAcceptsDuringFlood(t *testing.T) {
	for name, request := range heldRequests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := &Agent{cfg: Config{Metrics: "127.0.0.1:0"}}
			l := must(a.listenScrapes())(t)
			serveUntilCleanup(t, l, a.serveScrapes)
			holdConnections(t, "127.0.0.2", l.Addr().String(), request, 2*maxScrapers)
			if got := statusOf(t, "http://"+l.Addr().String()+"/none"); got != http.StatusNotFound {
				t.Errorf("status %d, want 404", got)
			}
		})
	}
}
