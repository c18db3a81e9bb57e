package proxytest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"
)

// heldRequests are ways in which a client keeps a connection open.
var heldRequests = map[string]string{
	"idle after a response": "GET /none HTTP/1.1\r\nHost: pod\r\n\r\n",
	"body never sent":       "POST /none HTTP/1.1\r\nHost: pod\r\nContent-Length: 10\r\n\r\n",
}

// Server is an HTTP server under test.
type Server interface {
	Listen() (net.Listener, error)
	Serve(context.Context, net.Listener) error
}

// CheckDuringFlood starts the server and checks the status of a GET while another client holds n connections open.
func CheckDuringFlood(t *testing.T, server Server, n int, path string, want int) {
	for name, request := range heldRequests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, ended := Must(server.Listen())(t), make(chan error)
			go func() { ended <- server.Serve(t.Context(), l) }()
			t.Cleanup(func() { <-ended })
			dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP("127.0.0.2")}}
			for range n {
				conn := Must(dialer.DialContext(t.Context(), "tcp", l.Addr().String()))(t)
				t.Cleanup(func() { conn.Close() })
				fmt.Fprint(conn, request) // fails if the connection was already closed to make room
			}
			// The timeout is below the servers' idle timeouts.
			client := http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
			response := Must(client.Get("http://" + l.Addr().String() + path))(t)
			response.Body.Close()
			if response.StatusCode != want {
				t.Errorf("status %d, want %d", response.StatusCode, want)
			}
		})
	}
}
