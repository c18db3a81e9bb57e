package sourcelimit

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func from(source string, first, n int) []connection {
	var out []connection
	for i := range n {
		out = append(out, connection{remote: netip.AddrPortFrom(netip.MustParseAddr(source), uint16(first+i))})
	}
	return out
}

func TestSharesLimitOnlyTheSourceThatExceedsThem(t *testing.T) {
	s, start := newShares(400), time.Unix(0, 0)
	for _, step := range []struct {
		why          string
		second       int
		big, small   int
		limited      string
		surplusCount int
	}{
		{"a burst of a quarter", 0, 100, 10, "[]", 0},
		{"one more within the handshake timeout", 1, 101, 10, "[192.0.2.1]", 0},
		{"the connections have aged", 6, 101, 10, "[]", 0},
		{"slow growth to what remains free", 12, 195, 10, "[]", 0},
		{"more than remains free", 18, 196, 10, "[192.0.2.1]", 0},
		{"a full gateway does not limit a small source", 24, 296, 100, "[192.0.2.1]", 0},
		{"the connections are closed", 30, 5, 10, "[]", 0},
		{"a flood fills the gateway between two counts", 36, 390, 10, "[192.0.2.1]", 284},
	} {
		open := append(from("192.0.2.1", 1, step.big), from("192.0.2.2", 1, step.small)...)
		limited, surplus := s.update(start.Add(time.Duration(step.second)*time.Second), open)
		if fmt.Sprint(limited) != step.limited || len(surplus) != step.surplusCount {
			t.Errorf("%s: limited %v with a surplus of %d, want %s and %d", step.why, limited, len(surplus), step.limited, step.surplusCount)
		}
		for _, c := range surplus {
			if c.remote.Port() <= 5 {
				t.Errorf("%s: the surplus includes the old connection %s", step.why, c.remote)
			}
		}
	}
}

// reusePort listens like one of Envoy's workers.
func reusePort(t *testing.T, port uint16, accepted chan<- net.Conn) net.Listener {
	t.Helper()
	config := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) (failed error) {
		return errors.Join(raw.Control(func(fd uintptr) { failed = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) }), failed)
	}}
	config.SetMultipathTCP(false)
	l, err := config.Listen(t.Context(), "tcp4", fmt.Sprint(":", port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			accepted <- c
		}
	}()
	return l
}

func TestKernelDropsOnlyTheLimitedSource(t *testing.T) {
	accepted := make(chan net.Conn, 100)
	first := reusePort(t, 0, accepted)
	port := uint16(first.Addr().(*net.TCPAddr).Port)
	reusePort(t, port, accepted)
	listeners := func() []netip.AddrPort { return []netip.AddrPort{netip.AddrPortFrom(netip.IPv4Unspecified(), port)} }
	l := &limiter{config: Config{Listeners: listeners, Log: slog.New(slog.DiscardHandler)}, shares: newShares(400)}
	l.sinks = map[netip.AddrPort]*sink{}
	dial := func(source string, timeout time.Duration) error {
		c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}, Timeout: timeout}).Dial("tcp4", fmt.Sprint("127.0.0.1:", port))
		if err == nil {
			t.Cleanup(func() { c.Close() })
		}
		return err
	}
	connect := func(source string, n int) {
		t.Helper()
		for range n {
			if err := dial(source, time.Minute); err != nil {
				t.Fatal(err)
			}
			select {
			case c := <-accepted:
				t.Cleanup(func() { c.Close() })
				if got := c.RemoteAddr().(*net.TCPAddr).IP.String(); got != source {
					t.Fatalf("accepted a connection from %s, want %s", got, source)
				}
			case <-time.After(time.Minute):
				t.Fatalf("a connection from %s was not accepted", source)
			}
		}
	}
	recount := func(at time.Time) {
		t.Helper()
		if err := l.recount(at); err != nil {
			t.Fatal(err)
		}
	}
	start := time.Now()
	connect("127.0.0.2", 101)
	for _, change := range []func(){func() {}, func() { first.Close(); reusePort(t, port, accepted) }} {
		change() // the second one renumbers the group, as a restart of Envoy does
		recount(start)
		_ = dial("127.0.0.2", 100*time.Millisecond) // fills the sink's queue of one
		if err := dial("127.0.0.2", 100*time.Millisecond); !os.IsTimeout(err) {
			t.Errorf("the limited source connects: %v", err)
		}
		connect("127.0.0.3", 20)
	}
	recount(start.Add(window))
	connect("127.0.0.2", 20)
}
