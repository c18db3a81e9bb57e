//go:build integration

package loopback

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// closing closes a socket at the end of the test.
func closing[T io.Closer](t *testing.T, c T) T {
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// ownNetwork needs no free port, because its addresses are random.
func ownNetwork() Network { return Network{Port: 15054, User: os.Geteuid()} }

func TestKernelPassesTheCheck(t *testing.T) {
	if err := ownNetwork().Check(); err != nil {
		t.Error(err)
	}
}

func TestListenerResetsAnotherUsersConnection(t *testing.T) {
	n := ownNetwork()
	n.User++
	l := closing(t, must(n.Listen())(t))
	go func() {
		if c, err := l.Accept(); err == nil {
			_ = c.Close()
		}
	}()
	wantReset(t, &net.Dialer{}, l.Addr().String())
}

// The kernel lists a closed socket as root's, which the agent may be.
func TestClosedSocketIsNobodys(t *testing.T) {
	n := ownNetwork()
	c := must(net.Dial("tcp", closing(t, must(n.Listen())(t)).Addr().String()))(t)
	client, server := addressOf(c.LocalAddr()), addressOf(c.RemoteAddr())
	own, root := &private{user: n.User}, &private{user: 0}
	defer own.table.Close()
	defer root.table.Close()
	if !own.isOwn(client, server) {
		t.Error("an open socket is not its user's")
	}
	_ = c.Close()
	if own.isOwn(client, server) || root.isOwn(client, server) {
		t.Error("a closed socket has an owner")
	}
}

func TestGateAdmitsOnlyItsOwnConnections(t *testing.T) {
	gate := must(ownNetwork().OpenGate())(t)
	defer gate.Close()
	config := net.ListenConfig{Control: control(func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) })}
	config.SetMultipathTCP(false)
	envoy := closing(t, must(config.Listen(context.Background(), "tcp4", gate.Address.String()))(t))
	for range 20 { // without the program, half of them would get through
		wantReset(t, &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(Source)}}, gate.Address.String())
		sent := closing(t, must(gate.Dial())(t))
		if got := closing(t, must(envoy.Accept())(t)); got.RemoteAddr().String() != sent.LocalAddr().String() {
			t.Fatalf("accepted %s, want %s", got.RemoteAddr(), sent.LocalAddr())
		}
	}
}

func wantReset(t *testing.T, dialer *net.Dialer, address string) {
	t.Helper()
	c, err := dialer.Dial("tcp4", address)
	if err == nil {
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		_, err = closing(t, c).Read(make([]byte, 1))
	}
	if !errors.Is(err, unix.ECONNRESET) {
		t.Fatalf("got %v, want a reset", err)
	}
}
