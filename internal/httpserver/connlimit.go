package httpserver

import (
	"context"
	"net"
	"net/http"
	"slices"
	"sync"
)

// This file limits the connections and requests of an HTTP port that unauthenticated clients can reach, so that
// one source address cannot lock out the others.

// LimitListener limits l to max open connections. It never stops accepting: when it is full, it closes a connection of the
// source address that has the most. Of those it picks the oldest that is not serving a request (see [TrackConns]), or else
// the oldest.
func LimitListener(l net.Listener, max int) net.Listener { return &listener{Listener: l, max: max} }

type listener struct {
	net.Listener
	max int

	mu   sync.Mutex // guards open and each conn's requests
	open []*conn    // oldest first
}

type conn struct {
	net.Conn
	listener *listener
	source   string
	requests int // running handlers
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: accepted, listener: l, source: sourceOf(accepted.RemoteAddr().String())}
	l.mu.Lock()
	var evicted *conn
	if len(l.open) >= l.max {
		evicted = victim(l.open, c.source)
	}
	l.open = append(l.open, c)
	l.mu.Unlock()
	if evicted != nil {
		evicted.Close()
	}
	return c, nil
}

// victim picks the open connection that makes room for a new one from source.
func victim(open []*conn, source string) *conn {
	counts := map[string]int{source: 1}
	for _, c := range open {
		counts[c.source]++
	}
	worst := open[0]
	for _, c := range open[1:] {
		more := counts[c.source] - counts[worst.source]
		if more > 0 || more == 0 && worst.requests > 0 && c.requests == 0 {
			worst = c
		}
	}
	return worst
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.listener.mu.Lock()
	c.listener.open = slices.DeleteFunc(c.listener.open, func(other *conn) bool { return other == c })
	c.listener.mu.Unlock()
	return c.Conn.Close()
}

func (c *conn) addRequests(n int) {
	c.listener.mu.Lock()
	defer c.listener.mu.Unlock()
	c.requests += n
}

type connKey struct{}

// TrackConns makes server report running handlers to the listener from [LimitListener]. It sets ConnContext and wraps Handler.
// http.StateActive would not do: a client can stay in that state by withholding a request body.
func TrackConns(server *http.Server) {
	server.ConnContext = func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) }
	next := server.Handler
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c, ok := r.Context().Value(connKey{}).(*conn); ok {
			c.addRequests(1)
			defer c.addRequests(-1)
		}
		next.ServeHTTP(w, r)
	})
}

// sourceOf returns the host of a host:port address.
func sourceOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}
