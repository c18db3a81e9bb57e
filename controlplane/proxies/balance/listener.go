package balance

import (
	"container/list"
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/mesh"
)

const (
	// A connection must send its ClientHello within helloTimeout. Beyond maxSilent connections that have not, the oldest is
	// closed, so that a flood displaces itself. Both match transport.Bounds' defaults.
	helloTimeout = 5 * time.Second
	maxSilent    = 2048
	// maxHello is how much of a ClientHello is held, in bytes. Go's has about 1,500.
	maxHello = 4 << 10

	// A TLS record starts with its type, version and length (RFC 8446, section 5.1).
	recordHeader    = 5
	recordHandshake = 22
)

// Listener returns a listener for a TLS server that accepts l's connections in the order and at the rate at which their handshakes
// should start. A handshake timeout that starts at Accept therefore excludes the wait. Close waits for the listener's goroutines.
func (b *Balancer) Listener(l net.Listener) net.Listener {
	ctx, cancel := context.WithCancel(context.Background())
	out := &listener{Listener: l, balancer: b, queue: newQueue(), admitted: make(chan *conn), failed: make(chan error), closed: make(chan struct{})}
	out.stop = sync.OnceFunc(func() {
		cancel()
		out.closeErr = l.Close()
		out.running.Wait()
		closeAll(out.queue.clear())
	})
	out.running.Go(func() { out.accept(ctx) })
	out.running.Go(func() { out.admit(ctx) })
	b.mu.Lock()
	defer b.mu.Unlock()
	b.listeners[out] = true
	return out
}

type listener struct {
	net.Listener
	balancer *Balancer
	queue    *queue
	admitted chan *conn
	failed   chan error // of the inner Accept
	running  sync.WaitGroup

	stop      func() // closes the inner listener and the connections that were not admitted
	closeErr  error  // set by stop
	closeOnce sync.Once
	closed    chan struct{}

	mu     sync.Mutex // guards silent
	silent list.List  // of *conn, oldest first
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.admitted:
		return c, nil
	case err := <-l.failed:
		return nil, err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.stop()
	l.closeOnce.Do(func() { close(l.closed) })
	l.balancer.mu.Lock()
	defer l.balancer.mu.Unlock()
	delete(l.balancer.listeners, l)
	return l.closeErr
}

// accept queues the connections that send a ClientHello. The caller of Accept decides whether an error is final.
func (l *listener) accept(ctx context.Context) {
	for ctx.Err() == nil {
		raw, err := l.Listener.Accept()
		if err != nil {
			if ctx.Err() == nil {
				select {
				case l.failed <- err:
				case <-ctx.Done():
				}
			}
			continue
		}
		c := &conn{Conn: raw, balancer: l.balancer, remote: raw.RemoteAddr().String()}
		l.mu.Lock()
		place := l.silent.PushBack(c)
		if l.silent.Len() > maxSilent {
			l.silent.Remove(l.silent.Front()).(*conn).Conn.Close()
		}
		l.mu.Unlock()
		l.running.Go(func() {
			unbind := context.AfterFunc(ctx, func() { raw.Close() })
			err := c.readHello()
			unbind()
			l.mu.Lock()
			l.silent.Remove(place)
			l.mu.Unlock()
			if err != nil || !l.queue.push(c) {
				raw.Close()
			}
		})
	}
}

// conn is a connection whose first bytes were read before it was admitted.
type conn struct {
	net.Conn
	balancer *Balancer
	remote   string
	// release ends its turn among the handshakes. It is set at admission, and may be called repeatedly.
	release func()

	// Owned by the goroutine that reads.
	hello   []byte // read, but not passed on yet
	replied bool   // the client has been waited for after its hello

	// Guarded by balancer.mu.
	proxy   mesh.ProxyID
	streams int
}

// readHello reads the first TLS record. Of anything else it reads a record's header, which the TLS server then rejects.
func (c *conn) readHello() error {
	if err := c.SetReadDeadline(time.Now().Add(helloTimeout)); err != nil {
		return err
	}
	c.hello = make([]byte, recordHeader)
	if _, err := io.ReadFull(c.Conn, c.hello); err != nil {
		return err
	}
	if c.hello[0] == recordHandshake {
		c.hello = append(c.hello, make([]byte, min(binary.BigEndian.Uint16(c.hello[3:]), maxHello))...)
		if _, err := io.ReadFull(c.Conn, c.hello[recordHeader:]); err != nil {
			return err
		}
	}
	return c.SetReadDeadline(time.Time{})
}

// Read passes on the hello first. The read after that waits for the client's half of the handshake, and ends the turn.
func (c *conn) Read(p []byte) (int, error) {
	if len(c.hello) > 0 {
		n := copy(p, c.hello)
		c.hello = c.hello[n:]
		return n, nil
	}
	if !c.replied {
		c.hello, c.replied = nil, true
		defer c.release()
		defer time.AfterFunc(replyWait, c.release).Stop()
	}
	return c.Conn.Read(p)
}

func (c *conn) Close() error {
	if c.release != nil {
		c.release()
	}
	c.balancer.remove(c)
	return c.Conn.Close()
}

// abandoned reports whether the client has closed the connection, as an agent does when another attempt has succeeded.
func (c *conn) abandoned() (closed bool) {
	socket, ok := c.Conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
			closed = err == nil && n > 0
		})
	}
	return closed || err != nil
}
