// Package testport reserves TCP ports for tests that must know an address before a server listens on it, that restart a
// server, or that need an address which refuses connections. Closing a listener on port 0 does not do that: the kernel may give
// the port to any socket on the machine, including the test's own next one.
package testport

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"
)

// The range is above the fixed ports of Isthmus and its tests, and below Linux's default ephemeral ports. No client gets one of
// these numbers, so a test may use the UDP port of the same number too.
const first, last = 20000, 32767

// Reserve returns an address of 127.0.0.1 whose port no other Reserve, in any process, returns until the test ends. The port
// refuses connections until a server listens on it, on any local address. That server must set SO_REUSEADDR, as Go, Envoy
// and nginx do.
func Reserve(t testing.TB) netip.AddrPort {
	t.Helper()
	for range 1000 {
		port := first + rand.N(last-first+1)
		fd, err := hold(port)
		if errors.Is(err, unix.EADDRINUSE) {
			continue
		}
		if err != nil {
			t.Fatalf("reserve port %d: %v", port, err)
		}
		t.Cleanup(func() { _ = unix.Close(fd) })
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), uint16(port))
	}
	t.Fatalf("no free port from %d to %d", first, last)
	return netip.AddrPort{}
}

// hold binds a socket to the port on all addresses, without listening. It binds without SO_REUSEADDR, which fails if any socket
// has the port, and sets the option afterwards, which lets a server share the port; see socket(7).
func hold(port int) (fd int, err error) {
	if fd, err = unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0); err != nil {
		return -1, fmt.Errorf("open a socket: %w", err)
	}
	if err = unix.Bind(fd, &unix.SockaddrInet4{Port: port}); err == nil {
		err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
	}
	if err != nil {
		return -1, errors.Join(err, unix.Close(fd))
	}
	return fd, nil
}
