package relay

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/proxy/proxytest"
)

func unixPair(t *testing.T) (pair [2]stream) {
	for i, fd := range proxytest.Must(unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0))(t) {
		file := os.NewFile(uintptr(fd), "socket")
		pair[i] = proxytest.Must(net.FileConn(file))(t).(stream)
		_ = file.Close()
	}
	return pair
}

func tcpPair(t *testing.T) [2]stream {
	l := proxytest.Must(net.Listen("tcp4", "127.0.0.1:0"))(t)
	defer func() { _ = l.Close() }()
	return [2]stream{proxytest.Must(net.Dial("tcp4", l.Addr().String()))(t).(stream), proxytest.Must(l.Accept())(t).(stream)}
}

// joined returns the outer ends of a relay, and a function that waits for its end.
func joined(t *testing.T, toClient, toServer func(*testing.T) [2]stream) (client, server stream, wait func()) {
	front, back, done := toClient(t), toServer(t), make(chan struct{})
	go func() {
		defer close(done)
		Join(Wrap(front[1]), Wrap(back[0]), nil)
		_, _ = front[1].Close(), back[0].Close()
	}()
	for _, c := range []stream{front[0], back[1]} {
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		t.Cleanup(func() { _ = c.Close() })
	}
	return front[0], back[1], func() {
		select {
		case <-done:
		case <-time.After(time.Minute):
			t.Error("the relay has not ended")
		}
	}
}

func abort(c stream) { _, _ = c.(*net.TCPConn).SetLinger(0), c.Close() }

func TestResponseReachesAClientThatWritesAfterTheServerClosed(t *testing.T) {
	for _, toClient := range []func(*testing.T) [2]stream{unixPair, tcpPair} {
		client, server, wait := joined(t, toClient, unixPair)
		response := bytes.Repeat([]byte("no"), 50_000)
		proxytest.Must(server.Write(response))(t)
		_ = server.Close()
		proxytest.Must(client.Write(make([]byte, 4<<20)))(t)
		if got, err := io.ReadAll(client); !bytes.Equal(got, response) {
			t.Errorf("got %d of %d bytes (%v)", len(got), len(response), err)
		}
		wait()
	}
}

func TestRelayEndsWhenEitherSideIsGone(t *testing.T) {
	client, server, wait := joined(t, unixPair, unixPair)
	_ = client.Close()
	wait()
	_ = server.Close()
	_, server, wait = joined(t, unixPair, unixPair)
	_ = server.Close()
	wait()
}

func TestEndsArriveAsWhatTheyAre(t *testing.T) {
	const message = "part"
	for name, c := range map[string]struct {
		before func(receiver stream)
		end    func(sender stream)
		want   error
	}{
		"close":                                 {func(stream) {}, func(s stream) { _ = s.Close() }, nil},
		"reset":                                 {func(stream) {}, abort, unix.ECONNRESET},
		"reset after the receiver's half-close": {func(r stream) { _ = r.CloseWrite() }, abort, unix.ECONNRESET},
	} {
		for _, fromClient := range []bool{true, false} {
			receiver, sender, wait := joined(t, tcpPair, tcpPair)
			if fromClient {
				receiver, sender = sender, receiver
			}
			c.before(receiver)
			proxytest.Must(sender.Write([]byte(message)))(t)
			c.end(sender)
			if got, err := io.ReadAll(receiver); string(got) != message || !errors.Is(err, c.want) {
				t.Errorf("%s, from the client: %t: got %q, %v; want %q, %v", name, fromClient, got, err, message, c.want)
			}
			_ = receiver.Close()
			wait()
		}
	}
}

// The kernel reports a reset only once, and protocol detection may be the one that hears of it.
func TestResetIsRememberedAfterAPeek(t *testing.T) {
	pair := tcpPair(t)
	c := Wrap(pair[1])
	defer func() { _ = c.Close() }()
	abort(pair[0])
	Readable(c)
	if reset, _ := c.seen(); !reset {
		t.Error("the reset is forgotten")
	}
}

func TestEndWaitsUntilASilentServerHasRead(t *testing.T) {
	client, server, _ := joined(t, tcpPair, tcpPair)
	proxytest.Must(client.Write([]byte("first")))(t)
	_ = client.CloseWrite()
	Readable(Wrap(server))
	_ = proxytest.Must(server.SyscallConn())(t).Control(func(fd uintptr) {
		if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 100); n > 0 {
			t.Error("the end arrived before the server read the bytes")
		}
	})
	if got, err := io.ReadAll(server); string(got) != "first" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}
