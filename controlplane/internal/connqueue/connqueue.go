// Package connqueue passes connections that were accepted elsewhere to a server that needs a net.Listener.
package connqueue

import (
	"context"
	"net"
	"sync"
)

// Listener accepts the connections that are offered to it.
type Listener struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// New returns a Listener whose Addr is addr.
func New(addr net.Addr) *Listener {
	return &Listener{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// Offer waits until the server accepts conn. It returns false, and leaves conn open, if ctx ends or the listener is closed first.
func (l *Listener) Offer(ctx context.Context, conn net.Conn) bool {
	select {
	case l.conns <- conn:
		return true
	case <-l.closed:
	case <-ctx.Done():
	}
	return false
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return l.addr }

// Name is the address of a Listener that has no socket.
type Name string

// Network implements net.Addr.
func (Name) Network() string { return "queue" }

// String implements net.Addr.
func (n Name) String() string { return string(n) }
