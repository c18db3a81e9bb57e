package relay

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/proxy/rewrite/loopback"
	"isthmus.dev/isthmus/proxy/tcpconn"
)

// maxPause is the longest time between two checks whether Envoy has read everything.
const maxPause = 50 * time.Millisecond

type stream interface {
	net.Conn
	syscall.Conn
	CloseWrite() error
}

// Conn is a connection with Envoy or another agent, over TCP or a Unix socket. Only the former carries resets.
type Conn struct {
	stream
	tcp *net.TCPConn // nil for a Unix socket
	raw syscall.RawConn

	// The kernel reports a reset to one system call only, and the next read then finds an ordinary end. mu therefore guards
	// both the calls and what they have found.
	mu                  sync.Mutex
	reset, spoke, ended bool

	// Header is sent by [Join] in one write with the first bytes, or by [SpeaksFirst].
	Header []byte
}

// Wrap takes a *net.TCPConn or a *net.UnixConn.
func Wrap(conn net.Conn) *Conn {
	c := &Conn{stream: conn.(stream)}
	c.tcp, _ = conn.(*net.TCPConn)
	c.raw, _ = c.SyscallConn() // fails only for a connection that was never opened
	return c
}

// call makes a system call that does not block.
func (c *Conn) call(reads bool, f func() (int, error)) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, err := f()
	// A reset that follows an orderly end gives EPIPE.
	c.reset = c.reset || c.tcp != nil && errors.Is(err, unix.ECONNRESET)
	c.spoke = c.spoke || reads && n > 0
	c.ended = c.ended || reads && n == 0 && err == nil
	return max(n, 0), err
}

// seen reports whether the peer has reset the connection, and whether it has sent any byte.
func (c *Conn) seen() (reset, spoke bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.reset, c.spoke
}

// hasEnded reports whether the peer has sent its last byte.
func (c *Conn) hasEnded() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ended
}

// receive repeats a system call that reads until it has a result.
func (c *Conn) receive(read func(fd int) (int, error)) (n int, err error) {
	waited := c.raw.Read(func(fd uintptr) bool {
		n, err = c.call(true, func() (int, error) { return read(int(fd)) })
		return !errors.Is(err, unix.EAGAIN)
	})
	if waited != nil {
		return 0, waited
	}
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}

func (c *Conn) Read(p []byte) (int, error) {
	return c.receive(func(fd int) (int, error) { return tcpconn.ReadNow(fd, p) })
}

func (c *Conn) Write(p []byte) (sent int, err error) {
	waited := c.raw.Write(func(fd uintptr) bool {
		for err = nil; sent < len(p) && err == nil; {
			var n int
			n, err = c.call(false, func() (int, error) { return tcpconn.WriteNow(int(fd), p[sent:]) })
			sent += n
		}
		return !errors.Is(err, unix.EAGAIN)
	})
	if waited != nil {
		return sent, waited
	}
	return sent, err
}

// Readable waits until c has bytes or has ended, and reads nothing. It returns false at the read deadline.
func Readable(c *Conn) bool {
	_, err := c.receive(func(fd int) (int, error) {
		n, _, err := unix.Recvfrom(fd, make([]byte, 1), unix.MSG_PEEK)
		return n, err
	})
	return !errors.Is(err, os.ErrDeadlineExceeded) && !errors.Is(err, net.ErrClosed)
}

// resetOnClose chooses how Close, or the end of the process, ends the connection.
func (c *Conn) resetOnClose(reset bool) {
	linger := -1
	if reset {
		linger = 0
	}
	if c.tcp != nil {
		_ = c.tcp.SetLinger(linger) // fails only if c is closed
	}
}

// awaitRead waits until the peer has read all that was written to c, or either side has closed it. A limit of 0 means none.
func (c *Conn) awaitRead(limit time.Duration) {
	start := time.Now()
	for pause := time.Millisecond; c.unread() && (limit == 0 || time.Since(start) < limit); pause = min(2*pause, maxPause) {
		time.Sleep(pause)
	}
}

func (c *Conn) unread() bool {
	queued := 0 // of a Unix socket, what is unread; of a TCP socket, what has not arrived yet
	if c.raw.Control(func(fd uintptr) { queued, _ = unix.IoctlGetInt(int(fd), unix.TIOCOUTQ) }) != nil {
		return false
	}
	if c.tcp == nil {
		return queued > 0
	}
	if !c.tcp.RemoteAddr().(*net.TCPAddr).IP.IsLoopback() { // only the arrival can be known
		return queued > 0 && !c.closed()
	}
	arrived, open := loopback.PeerUnread(c.tcp)
	return open && queued+arrived > 0
}

// closed reports whether a TCP connection can send nothing any more.
func (c *Conn) closed() bool {
	const stateClose = 7 // TCP_CLOSE
	closed := true
	_ = c.raw.Control(func(fd uintptr) { // it fails if the socket is closed
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		closed = err != nil || info.State == stateClose
	})
	return closed
}

// hungUp reports whether both directions of c have ended.
func (c *Conn) hungUp() bool {
	events := []unix.PollFd{{}}
	err := c.raw.Control(func(fd uintptr) {
		events[0].Fd = int32(fd)
		_, _ = unix.Poll(events, 0) // after a failure, the other direction ends with its next write
	})
	return err != nil || events[0].Revents&unix.POLLHUP != 0
}

// interrupt makes present and future reads of c fail.
func (c *Conn) interrupt() { _ = c.SetReadDeadline(time.Unix(1, 0)) }
