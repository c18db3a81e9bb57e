package dashboard

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
)

// This file shares the admin API's responses between viewers. It is below their filters, so viewers with different
// permissions cost the control plane one request.

const (
	// lifetime is a little shorter than the period of a page, so a single viewer always gets a new response.
	lifetime = 1900 * time.Millisecond
	// routesLifetime is the same for the list of routes, for which the control plane queries all clusters.
	routesLifetime = 9900 * time.Millisecond
	timeout        = 10 * time.Second
)

// memoConn is a connection that repeats recent responses to read-only requests. Use [New].
type memoConn struct {
	conn grpc.ClientConnInterface

	mu      sync.Mutex // guards entries
	entries map[string]*entry
}

// entry is the outcome of one request. Its other fields are immutable once done is closed.
type entry struct {
	done     chan struct{}
	messages []proto.Message
	err      error
}

// newMemo wraps a connection.
func newMemo(conn grpc.ClientConnInterface) *memoConn {
	return &memoConn{conn: conn, entries: map[string]*entry{}}
}

// Forget discards all stored responses. It does nothing on a nil Conn.
func (c *memoConn) Forget() {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.entries)
}

// Invoke implements [grpc.ClientConnInterface].
func (c *memoConn) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	if !adminrpc.ReadOnly(method, request) {
		return c.conn.Invoke(ctx, method, request, response, options...)
	}
	fresh := response.(proto.Message).ProtoReflect().New().Interface()
	messages, err := c.get(ctx, method, request, func(ctx context.Context) ([]proto.Message, error) {
		return []proto.Message{fresh}, c.conn.Invoke(ctx, method, request, fresh, options...)
	})
	if err == nil {
		proto.Merge(response.(proto.Message), messages[0])
	}
	return err
}

type fetch func(context.Context) ([]proto.Message, error)

func (c *memoConn) get(ctx context.Context, method string, request any, fetch fetch) ([]proto.Message, error) {
	encoded, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend([]byte(method+" "), request.(proto.Message))
	if err != nil {
		return nil, err
	}
	key := string(encoded)
	c.mu.Lock()
	e := c.entries[key]
	if e == nil {
		e = &entry{done: make(chan struct{})}
		c.entries[key] = e
		go c.fill(context.WithoutCancel(ctx), method, key, e, fetch) // other viewers wait for it, even if this one leaves
	}
	c.mu.Unlock()
	select {
	case <-e.done:
		return e.messages, e.err
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	}
}

func (c *memoConn) fill(ctx context.Context, method, key string, e *entry, fetch fetch) {
	expires := time.Now().Add(lifetime)
	if method == adminrpc.Mesh_ListRoutes_FullMethodName {
		expires = time.Now().Add(routesLifetime)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	e.messages, e.err = fetch(ctx)
	forget := func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.entries[key] == e {
			delete(c.entries, key)
		}
	}
	if e.err != nil {
		forget()
	} else {
		time.AfterFunc(time.Until(expires), forget)
	}
	close(e.done)
}

// NewStream implements [grpc.ClientConnInterface]. It shares the lists that arrive in parts. Pages do not watch events.
func (c *memoConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string,
	options ...grpc.CallOption) (grpc.ClientStream, error) {
	if method != adminrpc.Mesh_Edges_FullMethodName && method != adminrpc.Mesh_Events_FullMethodName {
		return c.conn.NewStream(ctx, desc, method, options...)
	}
	return &replay{load: func(request any, like proto.Message) ([]proto.Message, error) {
		like = like.ProtoReflect().New().Interface()
		return c.get(ctx, method, request, func(ctx context.Context) ([]proto.Message, error) {
			stream, err := c.conn.NewStream(ctx, desc, method, options...)
			if err != nil {
				return nil, err
			}
			return drain(stream, request, like)
		})
	}}, nil
}

func drain(stream grpc.ClientStream, request any, like proto.Message) (all []proto.Message, err error) {
	if err := stream.SendMsg(request); err != nil && !errors.Is(err, io.EOF) { // after EOF, RecvMsg has the cause
		return nil, err
	}
	if err := stream.CloseSend(); err != nil {
		return nil, err
	}
	for {
		m := like.ProtoReflect().New().Interface()
		if err := stream.RecvMsg(m); errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
}

// replay is a stream of stored messages. It has only the methods that generated clients call.
type replay struct {
	grpc.ClientStream
	load    func(request any, like proto.Message) ([]proto.Message, error) // nil once it has run
	request any
	rest    []proto.Message
}

// SendMsg implements [grpc.ClientStream].
func (r *replay) SendMsg(request any) error {
	r.request = request
	return nil
}

// CloseSend implements [grpc.ClientStream].
func (*replay) CloseSend() error { return nil }

// RecvMsg implements [grpc.ClientStream].
func (r *replay) RecvMsg(response any) (err error) {
	if r.load != nil {
		if r.rest, err = r.load(r.request, response.(proto.Message)); err != nil {
			return err
		}
		r.load = nil
	}
	if len(r.rest) == 0 {
		return io.EOF
	}
	proto.Merge(response.(proto.Message), r.rest[0])
	r.rest = r.rest[1:]
	return nil
}
