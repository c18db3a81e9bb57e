// Package observerport lets programs elsewhere read what a control plane tells on its own machine: over TCP, with a certificate that
// an operator has given them (trust/observer).
//
// Who shows none that counts is told why, in one answer, and nothing else is worked on for him. Each program has its own share
// of the server, so that one cannot keep the others waiting.
package observerport

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/httpserver"
	"isthmus.dev/isthmus/trust/observer"
)

const (
	// questions of one program are worked on at a time, and waiting of them wait; more are refused. How many are worked on in
	// all the handler says.
	questions = 2
	waiting   = 16
	// patience is how long an answer may take to be read by who asked.
	patience = time.Minute
	// maxCertificates limits the cached server certificates. There is one for each machine that forwards connections.
	maxCertificates = 64
)

// Config of a door.
type Config struct {
	Book *observer.Book
	// Host is the name or address that the listener was given; "" is every one of this machine.
	Host string
	// Forwarders may be nil if no other machine forwards connections.
	Forwarders Forwarders
	// Handler answers who may ask.
	Handler http.Handler
	Log     *slog.Logger
	// Bounds of connections; zero fields mean those of this package.
	Bounds transport.Bounds
}

// Forwarders identifies the machines that forward connections to the listener.
type Forwarders interface {
	// HostsOf returns the names of the machine that has forwarded a client's connection, or nil if none has.
	HostsOf(client net.Addr) []string
}

// server knows who has what open.
type server struct {
	Config
	mu      sync.Mutex // guards what follows
	clients map[string]*client
	open    map[*tls.Conn]string // the serial number that each connection was let in with
}

// client is a program, by its credential's name.
type client struct {
	turns chan struct{}
	here  int // questions that are worked on or wait; a client without one is forgotten
}

// Serve answers on a listener until ctx ends.
func Serve(ctx context.Context, l net.Listener, c Config) error {
	if c.Bounds == (transport.Bounds{}) {
		c.Bounds = transport.Bounds{Connections: 512, Strangers: 64, Handshake: 5 * time.Second, Visit: 5 * time.Second}
	}
	s := &server{Config: c, clients: map[string]*client{}, open: map[*tls.Conn]string{}}
	c.Book.OnRevoked(s.end)
	guard := transport.NewGuard(c.Bounds, c.Log)
	track := func(h *http.Server) {
		h.ConnContext = func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connection{}, c) }
		h.ConnState = func(c net.Conn, state http.ConnState) {
			if conn, ok := c.(*tls.Conn); ok && state == http.StateClosed {
				s.mu.Lock()
				defer s.mu.Unlock()
				delete(s.open, conn)
			}
		}
	}
	err := httpserver.Serve(ctx, tls.NewListener(guard.Listener(l), &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{"http/1.1"}, SessionTicketsDisabled: true,
		// Whatever is shown is looked at by the book: TLS itself could only say that something is wrong with it.
		ClientAuth: tls.RequestClientCert, GetCertificate: c.certificates(),
	}), httpserver.Config{Handler: s, ReadTimeout: 10 * time.Second, WriteTimeout: patience, IdleTimeout: time.Minute, Log: c.Log, Tune: track})
	if err != nil {
		return fmt.Errorf("serve observers: %w", err)
	}
	return nil
}

// certificates returns the function that picks a certificate for the machine that a client has connected to.
func (c Config) certificates() func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	own := c.Book.Server(func() []string { return Hosts(c.Host) })
	if c.Forwarders == nil {
		return own
	}
	var mu sync.Mutex // guards others
	others := map[string]func(*tls.ClientHelloInfo) (*tls.Certificate, error){}
	return func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		hosts := c.Forwarders.HostsOf(hello.Conn.RemoteAddr())
		if len(hosts) == 0 {
			return own(hello)
		}
		mu.Lock()
		defer mu.Unlock()
		key := strings.Join(hosts, " ")
		if others[key] == nil {
			if len(others) >= maxCertificates {
				clear(others)
			}
			others[key] = c.Book.Server(func() []string { return hosts })
		}
		return others[key](hello)
	}
}

// connection is the key of a request's connection in its context.
type connection struct{}

func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	conn, ok := r.Context().Value(connection{}).(*tls.Conn)
	if !ok || r.TLS == nil {
		http.Error(w, "TLS is required", http.StatusForbidden)
		return
	}
	who, err := s.letIn(conn, r.TLS)
	if err != nil {
		s.Log.Info("denied a client of the observability API", "address", r.RemoteAddr, "err", err)
		w.Header().Set("Connection", "close")
		http.Error(w, err.Error()+"\n"+hint.Of(err), http.StatusForbidden)
		return
	}
	if r.Method != http.MethodGet && r.Method != http.MethodHead && r.Method != http.MethodPost { // a long question is POSTed
		http.Error(w, "this API is read-only", http.StatusMethodNotAllowed)
		return
	}
	turns, ok := s.enter(who.Name)
	if !ok {
		http.Error(w, "too many concurrent queries: "+who.Name+" has reached its queue limit", http.StatusTooManyRequests)
		return
	}
	defer s.leave(who.Name)
	ctx, cancel := context.WithTimeout(r.Context(), patience/2)
	defer cancel()
	select {
	case turns <- struct{}{}:
		defer func() { <-turns }()
		s.Handler.ServeHTTP(w, r)
	case <-ctx.Done():
		http.Error(w, "timed out waiting for other queries of "+who.Name+" to finish", http.StatusServiceUnavailable)
	}
}

// letIn says who asks. It is looked at for each request: a connection may last longer than what it was opened with.
func (s *server) letIn(conn *tls.Conn, state *tls.ConnectionState) (observer.Credential, error) {
	s.mu.Lock() // before the book is asked: who is revoked right after it is ended by end
	defer s.mu.Unlock()
	who, err := s.Book.Admit(state.PeerCertificates)
	if err == nil && s.open[conn] == "" {
		s.open[conn] = who.Serial
		transport.Known(conn.NetConn())
	}
	return who, err
}

// end closes what was opened with a certificate that is revoked now.
func (s *server) end(serial string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for conn, of := range s.open {
		if of == serial {
			conn.NetConn().Close() // not the TLS one, which would say goodbye first and may wait for that
		}
	}
}

func (s *server) enter(name string) (turns chan struct{}, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.clients[name]
	if c == nil {
		c = &client{turns: make(chan struct{}, questions)}
		s.clients[name] = c
	}
	if c.here >= questions+waiting {
		return nil, false
	}
	c.here++
	return c.turns, true
}

func (s *server) leave(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.clients[name]; c.here > 1 {
		c.here--
	} else {
		delete(s.clients, name)
	}
}

// Hosts are the names of a server that listens at a host: itself, or all that this machine has if it is every address.
func Hosts(host string) []string {
	if ip := net.ParseIP(host); host != "" && (ip == nil || !ip.IsUnspecified()) {
		return []string{host}
	}
	out := []string{"localhost"}
	if name, err := os.Hostname(); err == nil {
		out = append(out, name)
	}
	addresses, _ := net.InterfaceAddrs() // without them clients ask for the name
	for _, a := range addresses {
		if ip, ok := a.(*net.IPNet); ok {
			out = append(out, ip.IP.String())
		}
	}
	return out
}
