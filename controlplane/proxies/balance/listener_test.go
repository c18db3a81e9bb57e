package balance

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

var hello = []byte{recordHandshake, 3, 1, 0, 2, 'h', 'i'}

// port is an in-memory listener behind a Balancer. Its server echoes the hello after work, and then reads.
type port struct {
	net.Listener
	balancer *Balancer
	conns    chan net.Conn
	closed   chan struct{}
	dialed   atomic.Int64
	cpu      chan struct{} // one handshake is computed at a time
	slowest  atomic.Int64  // the longest time from Accept to the echo
}

func (p *port) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *port) Close() error { close(p.closed); return nil }

type fromConn struct {
	net.Conn
	remote address
}

func (c fromConn) RemoteAddr() net.Addr { return c.remote }

func newPort(t *testing.T, work time.Duration) *port {
	p := &port{conns: make(chan net.Conn), closed: make(chan struct{}), cpu: make(chan struct{}, 1)}
	p.balancer = New(slog.New(slog.DiscardHandler))
	l := p.balancer.Listener(p)
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer c.Close()
				start, got := time.Now(), make([]byte, len(hello))
				io.ReadFull(c, got)
				p.cpu <- struct{}{}
				time.Sleep(work)
				p.slowest.Store(max(p.slowest.Load(), int64(time.Since(start))))
				<-p.cpu
				c.Write(got)
				c.Read(got)
			}()
		}
	}()
	return p
}

func (p *port) dial(t *testing.T, source string) net.Conn {
	client, server := net.Pipe()
	t.Cleanup(func() { client.Close() })
	p.conns <- fromConn{server, address(fmt.Sprint(source, ":", p.dialed.Add(1)))}
	return client
}

// handshake connects n clients at once, and returns the fake time until all are served.
func (p *port) handshake(t *testing.T, source string, n int) time.Duration {
	start := time.Now()
	var clients sync.WaitGroup
	for range n {
		c := p.dial(t, source)
		clients.Go(func() {
			got := make([]byte, len(hello))
			c.Write(hello)
			if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, hello) {
				t.Errorf("the server read %q, %v", got, err)
			}
			c.Write([]byte("done"))
		})
	}
	clients.Wait()
	return time.Since(start)
}

func TestIdleReplicaAdmitsStormAtTheRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if took := newPort(t, 0).handshake(t, "192.0.2.1", 2000); took < 500*time.Millisecond || took > time.Second {
			t.Errorf("2,000 connections took %v of fake time, want 0.75s", took)
		}
	})
}

func TestBusyReplicaCompletesEachHandshakeInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const work = 20 * time.Millisecond
		p := newPort(t, work)
		if took := p.handshake(t, "192.0.2.1", 1000); took != 1000*work || time.Duration(p.slowest.Load()) > maxHandshakes*work {
			t.Errorf("all took %v of fake time, and the slowest handshake %v", took, time.Duration(p.slowest.Load()))
		}
	})
}

func TestYieldWaitsOnlyForACrowd(t *testing.T) {
	for proxies, want := range map[int]time.Duration{crowd - 1: 0, 1000: maxYield} {
		synctest.Test(t, func(t *testing.T) {
			p, done := newPort(t, 20*time.Millisecond), make(chan time.Duration)
			go func() { done <- p.handshake(t, "192.0.2.1", proxies) }()
			synctest.Wait()
			start := time.Now()
			if p.balancer.Yield(t.Context()); time.Since(start) != want {
				t.Errorf("beside %d handshakes it waited %v of fake time, want %v", proxies, time.Since(start), want)
			}
			<-done
		})
	}
}

func TestSilentClientsDelayNoProxyAndAreClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, start := newPort(t, 0), time.Now()
		var silent []net.Conn
		for i := range maxSilent + 100 {
			silent = append(silent, p.dial(t, "192.0.2.1"))
			if i%2 == 0 {
				silent[i].Write(hello[:recordHeader+1])
			}
		}
		p.handshake(t, "192.0.2.1", 10)
		if _, err := silent[0].Read(make([]byte, 1)); err != io.EOF || time.Since(start) > 0 {
			t.Errorf("after %v: the oldest silent client reads %v; want it closed and the proxies served at once", time.Since(start), err)
		}
		if _, err := silent[maxSilent].Read(make([]byte, 1)); err != io.EOF || time.Since(start) != helloTimeout {
			t.Errorf("after %v: a recent silent client reads %v", time.Since(start), err)
		}
	})
}

func TestStalledHandshakesOfOneSourceDoNotStarveOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPort(t, 0)
		for range 10 * maxHandshakes {
			c := p.dial(t, "192.0.2.66")
			c.Write(hello)
			go io.Copy(io.Discard, c)
		}
		synctest.Wait()
		if took := p.handshake(t, "192.0.2.1", 10); took > replyWait {
			t.Errorf("proxies waited for %v of fake time", took)
		}
	})
}

func TestFullQueueKeepsPlacesForOtherSources(t *testing.T) {
	q := newQueue()
	for range maxQueued + 1 {
		q.push(&conn{remote: "192.0.2.66:1"})
	}
	if !q.push(&conn{remote: "192.0.2.1:1"}) || len(q.clear()) != maxQueued+1 {
		t.Error("want the flooding source's last connection rejected, and the other's queued")
	}
}

func TestAbandonedConnectionIsSkippedAndDrainRefusesNewOnes(t *testing.T) {
	raw, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b, q := New(slog.New(slog.DiscardHandler)), newQueue()
	for _, abandon := range []bool{true, false} {
		client, err := net.Dial("tcp", raw.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		server, err := raw.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		if abandon {
			client.Close()
			io.Copy(io.Discard, server) // until the FIN has arrived
		}
		q.push(&conn{Conn: server, balancer: b, remote: fmt.Sprint("abandoned=", abandon)})
	}
	if got := q.next(t.Context()).remote; got != "abandoned=false" {
		t.Errorf("admitted the connection with %s", got)
	}
	l := b.Listener(raw)
	b.Drain(t.Context())
	if _, err := net.Dial("tcp", raw.Addr().String()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("connecting after Drain: %v", err)
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept after Close: %v", err)
	}
}
