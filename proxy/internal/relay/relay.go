// Package relay passes a connection from one of Envoy's Unix sockets to another.
//
// Envoy discards a connection whose end arrives while a listener filter runs, together with its bytes. The relay therefore
// passes on the end only after Envoy has read everything before it.
package relay

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// maxPause is the longest time between two checks whether Envoy has read everything.
const maxPause = 50 * time.Millisecond

type buffer [64 << 10]byte

// buffers are held only while bytes move, so an idle connection has none.
var buffers = sync.Pool{New: func() any { return new(buffer) }}

// Join sends first to the server, and then copies both directions until they have ended. The caller closes the connections.
func Join(client, server *net.UnixConn, first []byte) {
	var all, directions sync.WaitGroup
	pass := func(to, from *net.UnixConn, first []byte) {
		_, err := to.Write(first)
		if err == nil {
			err = forward(to, from)
		}
		if err != nil {
			// The receiver's last bytes may still be on their way to a sender that reads only after it has written.
			all.Go(func() { _ = forward(io.Discard, from) })
			return
		}
		awaitRead(to)
		_ = to.CloseWrite() // fails only if the receiver is gone
		if hungUp(from) {
			interrupt(to)
		}
	}
	directions.Go(func() { pass(client, server, nil) })
	pass(server, client, first)
	directions.Wait()
	interrupt(client)
	interrupt(server)
	all.Wait()
}

// forward copies until from ends or fails, and returns the error of a write.
func forward(to io.Writer, from *net.UnixConn) error {
	raw, err := from.SyscallConn()
	if err != nil {
		return nil
	}
	var data *buffer
	var n int
	read := func(fd uintptr) (done bool) {
		data = buffers.Get().(*buffer)
		n, err = unix.Read(int(fd), data[:])
		if n <= 0 {
			buffers.Put(data)
		}
		return !errors.Is(err, unix.EAGAIN)
	}
	for raw.Read(read) == nil && n > 0 {
		_, err := to.Write(data[:n])
		buffers.Put(data)
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitRead waits until the peer has read all that was written to c, or either side has closed it.
func awaitRead(c *net.UnixConn) {
	raw, err := c.SyscallConn()
	for pause := time.Millisecond; err == nil; pause = min(2*pause, maxPause) {
		unread := 0
		err = raw.Control(func(fd uintptr) { unread, _ = unix.IoctlGetInt(int(fd), unix.TIOCOUTQ) })
		if unread == 0 {
			return
		}
		time.Sleep(pause)
	}
}

// hungUp reports whether both directions of c have ended.
func hungUp(c *net.UnixConn) bool {
	events := []unix.PollFd{{}}
	raw, err := c.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			events[0].Fd = int32(fd)
			_, _ = unix.Poll(events, 0) // after a failure, the other direction ends with its next write
		})
	}
	return err != nil || events[0].Revents&unix.POLLHUP != 0
}

// interrupt makes present and future reads of c fail.
func interrupt(c *net.UnixConn) { _ = c.SetReadDeadline(time.Unix(1, 0)) }

// Readable waits until c has bytes or has ended, and reads nothing. It returns false at the read deadline.
func Readable(c *net.UnixConn) bool {
	raw, err := c.SyscallConn()
	return err == nil && raw.Read(func(fd uintptr) bool {
		_, _, err := unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK)
		return !errors.Is(err, unix.EAGAIN)
	}) == nil
}

// SpeaksFirst waits until either connection is readable, and reports whether a is. It clears both read deadlines.
func SpeaksFirst(a, b *net.UnixConn) bool {
	resume := func() { _, _ = a.SetReadDeadline(time.Time{}), b.SetReadDeadline(time.Time{}) }
	resume()
	defer resume()
	var other sync.WaitGroup
	defer other.Wait()
	other.Go(func() {
		Readable(b)
		interrupt(a)
	})
	defer interrupt(b)
	return Readable(a)
}
