// Package loopback gives the hops within a proxy TCP sockets, which only the proxy's own user can use.
//
// A Unix socket cannot carry a reset, and neither can an internal listener of Envoy 1.40. Any process can connect to a
// loopback address, however, so each hop has a guard:
//
//   - Envoy to the agent: the listener of [Network.Listen] asks the kernel who owns the client's socket.
//   - The agent to Envoy: these listeners pass a connection on before a network filter could run, so a [Gate] has the kernel
//     keep all other clients from them.
//
// Each listener has a random address in 127.0.0.0/8, and all share one port that is reserved for the proxy anyway.
// See docs/design/routing.md#closes-and-resets.
package loopback

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"

	"isthmus.dev/isthmus/proxy/tcpconn"
)

// Network is the loopback addresses of one proxy. Envoy must run as the agent's user, in its network namespace.
type Network struct {
	// Port is that of every listener.
	Port uint16
	// User is the ID of the agent's user.
	User int
	// Workers is the number of Envoy's worker threads; 0 means 1.
	Workers int
}

// newAddress avoids 127.0.0.0/16, where other programs listen, and the broadcast address.
func (n Network) newAddress() netip.AddrPort {
	var ip [4]byte
	_, _ = rand.Read(ip[:]) // never fails
	ip[0], ip[1] = 127, 1+ip[1]%254
	return netip.AddrPortFrom(netip.AddrFrom4(ip), n.Port)
}

// Check reports why this kernel, or another process on the port, rules out loopback connections.
func (n Network) Check() error {
	gate, err := n.OpenGate()
	if err != nil {
		return err
	}
	defer gate.Close()
	l, err := n.Listen()
	if err != nil {
		return err
	}
	defer func() { _ = l.Close() }()
	c, err := gate.dial(l.Addr().String())
	if err != nil {
		return fmt.Errorf("connect over loopback: %w", err)
	}
	defer func() { _ = c.Close() }()
	if !l.(*private).isOwn(addressOf(c.LocalAddr()), addressOf(c.RemoteAddr())) {
		return errors.New("the kernel does not report the owner of a socket; it needs the module tcp_diag")
	}
	return nil
}

// Listen returns a listener that accepts only the connections of the agent's own user.
func (n Network) Listen() (net.Listener, error) {
	config := net.ListenConfig{KeepAlive: -1}
	config.SetMultipathTCP(false)
	l, err := config.Listen(context.Background(), "tcp4", n.newAddress().String())
	if err != nil {
		return nil, fmt.Errorf("listen on loopback: %w", err)
	}
	return &private{Listener: l, user: n.User}, nil
}

type private struct {
	net.Listener
	user int

	mu    sync.Mutex // guards table
	table tcpconn.Table
}

func (l *private) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.table.Close()
	return l.Listener.Close()
}

func (l *private) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil || l.isOwn(addressOf(c.RemoteAddr()), addressOf(c.LocalAddr())) {
			return c, err
		}
		reset(c)
	}
}

func reset(c net.Conn) {
	_ = c.(*net.TCPConn).SetLinger(0) // fails only if the client is gone
	_ = c.Close()
}

// isOwn reports whether the agent's user holds the client's end of a connection.
func (l *private) isOwn(client, server netip.AddrPort) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s, found := connected(&l.table, client, server)
	return found && s.Inode != 0 && int(s.User) == l.user
}

func addressOf(a net.Addr) netip.AddrPort {
	at := a.(*net.TCPAddr).AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
}

// EnvoyAddress converts an address for Envoy's configuration.
func EnvoyAddress(at netip.AddrPort) *corev3.Address {
	return &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
		Address: at.Addr().String(), PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: uint32(at.Port())},
	}}}
}
