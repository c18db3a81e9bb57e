// Package loadgen is the mixed load of the fault tests and benchmarks, and the application that serves it.
//
// Requests follow a fixed schedule whatever the responses do, and latency is counted from when a request was due.
// A gRPC stream, a download, a WebSocket and a TCP session stay open meanwhile. Both sides use net/http, grpc-go and
// x/net/websocket with TCP keepalive off, so that only the mesh keeps an idle connection alive.
package loadgen

import (
	"context"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// The ports of the application.
const (
	HTTPPort = 8080
	GRPCPort = 9090
	TCPPort  = 7000
)

// patience is how long a client waits for a response. It exceeds the mesh's own timeouts, so those end a request first.
const patience = 30 * time.Second

// Config describes a load.
type Config struct {
	// Host is the name of the service.
	Host string
	// Rate is the number of requests per second. Zero sends none.
	Rate int
	// Reconnects gives each request a new connection.
	Reconnects bool
	// Sessions are held open from before the first request until after the last response.
	Sessions []Session
	// Via names the server that must hold the sessions, so that they cross the proxy under test. Empty: any.
	Via string
	// Burst is opened before the schedule starts. Each connection is reported as a request.
	Burst Burst
}

// Event is one report of a running load. Exactly one field is set.
type Event struct {
	// Started is sent once, when all sessions are open.
	Started bool     `json:",omitempty"`
	Request *Request `json:",omitempty"`
	// Session is sent once per session: when it is cut, or when it has passed its final check.
	Session *SessionResult `json:",omitempty"`
}

// Run sends the load until ctx ends, then waits for the requests in flight and checks that each session still works.
// It calls report from several goroutines. It returns an error only if a session could not be opened.
func Run(ctx context.Context, cfg Config, report func(Event)) error {
	var sessions sync.WaitGroup
	defer sessions.Wait()
	answered := make(chan struct{})
	defer close(answered)
	for _, s := range cfg.Sessions {
		c, server, err := open(ctx, s.Protocol, cfg.Host, cfg.Via)
		if err != nil {
			return err
		}
		sessions.Go(func() {
			result := SessionResult{Session: s, Server: server}
			if err := hold(c, s.Idle, answered); err != nil {
				result.Err = err.Error()
			}
			result.Ended = time.Now()
			report(Event{Session: &result})
		})
	}
	report(Event{Started: true})
	closeBurst := cfg.Burst.open(cfg.Host, func(r Request) { report(Event{Request: &r}) })
	defer closeBurst()
	client := &http.Client{Transport: &http.Transport{DialContext: dial, MaxIdleConnsPerHost: cfg.Rate, DisableKeepAlives: cfg.Reconnects}}
	defer client.CloseIdleConnections()
	url := "http://" + address(cfg.Host, HTTPPort)
	if cfg.Rate > 0 {
		SendRequests(ctx, client, url, cfg.Rate, func(r Request) { report(Event{Request: &r}) })
	}
	<-ctx.Done()
	return nil
}

func address(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

func dial(ctx context.Context, network, address string) (net.Conn, error) {
	return (&net.Dialer{Timeout: patience, KeepAlive: -1}).DialContext(ctx, network, address)
}
