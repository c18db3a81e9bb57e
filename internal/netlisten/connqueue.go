package netlisten

import (
	"context"
	"net"
	"sync"
)

// This file passes connections that were accepted elsewhere to a server that needs a net.Listener.

// Queue accepts the connections that are offered to it.
type Queue struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// NewQueue returns a Listener whose Addr is addr.
func NewQueue(addr net.Addr) *Queue {
	return &Queue{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// Offer waits until the server accepts conn. It returns false, and leaves conn open, if ctx ends or the listener is closed first.
func (l *Queue) Offer(ctx context.Context, conn net.Conn) bool {
	select {
	case l.conns <- conn:
		return true
	case <-l.closed:
	case <-ctx.Done():
	}
	return false
}

// Accept implements net.Listener.
func (l *Queue) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *Queue) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *Queue) Addr() net.Addr { return l.addr }

// QueueAddr is the address of a Listener that has no socket.
type QueueAddr string

// Network implements net.Addr.
func (QueueAddr) Network() string { return "queue" }

// String implements net.Addr.
func (n QueueAddr) String() string { return string(n) }
