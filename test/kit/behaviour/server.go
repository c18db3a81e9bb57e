package behaviour

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

// nameID is the stream or request to which a server responds with its name. A stream gets the name for each byte that it sends.
// A request's query is a duration that the server waits first.
const nameID = "name"

// Servers are the applications behind all listeners. They hand each stream to the cell that opened it. The zero value is ready.
type Servers struct {
	mu       sync.Mutex // guards the fields below
	lastID   int
	expected map[string]chan stream
}

func (s *Servers) expect() (id string, arrival <-chan stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.expected == nil {
		s.expected = map[string]chan stream{}
	}
	s.lastID++
	id = strconv.Itoa(s.lastID)
	s.expected[id] = make(chan stream, 1)
	return id, s.expected[id]
}

// deliver aborts a stream that arrives for the second time, so that its client notices a repeated request.
func (s *Servers) deliver(id string, accepted stream) {
	s.mu.Lock()
	arrival := s.expected[id]
	delete(s.expected, id)
	s.mu.Unlock()
	if arrival == nil {
		accepted.abort()
		return
	}
	arrival <- accepted
}

// Serve runs one server, with gRPC on one listener and all other protocols on the rest. Their connections must have no TCP
// keepalive. stop closes the listeners and the connections that no cell holds, and may be repeated.
func (s *Servers) Serve(name string, grpcListener net.Listener, others ...net.Listener) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	grpcServer := s.newGRPCServer(name)
	var all sync.WaitGroup
	all.Go(func() { _ = grpcServer.Serve(grpcListener) }) // it ends with Stop
	for _, l := range others {
		all.Go(func() {
			for {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				all.Go(func() { s.serve(ctx, name, newSocket(conn)) })
			}
		})
	}
	return func() {
		for _, l := range others {
			_ = l.Close()
		}
		grpcServer.Stop()
		cancel()
		all.Wait()
	}
}

func (s *Servers) serve(ctx context.Context, name string, conn socket) {
	defer context.AfterFunc(ctx, conn.release)()
	id, accepted, err := accept(ctx, name, conn)
	switch {
	case err != nil:
		conn.release()
	case id == nameID:
		defer conn.release()
		for err == nil {
			if _, err = io.ReadFull(accepted, make([]byte, 1)); err == nil {
				_, err = fmt.Fprintln(accepted, name)
			}
		}
	default:
		s.deliver(id, accepted)
	}
}

// accept serves requests for the name until a stream begins.
func accept(ctx context.Context, name string, conn socket) (id string, accepted stream, err error) {
	first, err := conn.in.Peek(1)
	if err == nil && first[0] == streamPrefix[0] {
		line, err := conn.in.ReadString('\n')
		return strings.TrimSpace(strings.TrimPrefix(line, streamPrefix)), conn, err
	}
	for err == nil {
		var request *http.Request
		if request, err = http.ReadRequest(conn.in); err != nil {
			break
		}
		id = strings.TrimPrefix(request.URL.Path, "/")
		if request.Header.Get("Upgrade") != "" {
			_, err = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\n"+upgradeHeaders+"\r\n")
			return id, &webSocket{socket: conn}, err
		}
		if id != nameID {
			const head = "HTTP/1.1 200 OK\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n"
			return id, &chunked{socket: conn, head: head, body: func() (io.Reader, error) { return request.Body, nil }}, nil
		}
		delay, _ := time.ParseDuration(request.URL.RawQuery) // none without a query
		sleep(ctx, delay)
		_, err = fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(name), name)
	}
	return "", nil, err
}
