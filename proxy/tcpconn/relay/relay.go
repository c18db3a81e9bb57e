// Package relay passes a connection from one of Envoy's sockets to another, and ends it as its sender did.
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

	"isthmus.dev/isthmus/proxy/tcpconn"
)

// resetDelay is how long a reset waits for Envoy to read the bytes before it, which it would otherwise discard.
const resetDelay = time.Second

// maxStreak is how many reads in a row may bypass the scheduler, which must be able to preempt a bulk transfer.
const maxStreak = 4

type buffer [64 << 10]byte

// buffers are held only while bytes move, so an idle connection has none.
var buffers = sync.Pool{New: func() any { return new(buffer) }}

// Join sends first to the server, and then copies both directions until they have ended. The caller closes the connections.
// If it does so earlier, or if the process ends, they are reset.
func Join(client, server *Conn, first []byte) {
	var all, directions sync.WaitGroup
	pass := func(to, from *Conn, first []byte) {
		_, err := to.Write(first)
		if err == nil {
			err = forward(to, from)
		}
		if err != nil {
			// The receiver's last bytes may still be on their way to a sender that reads only after it has written.
			all.Go(func() { _ = forward(io.Discard, from) })
			return
		}
		passEnd(to, from)
	}
	client.resetOnClose(true)
	server.resetOnClose(true)
	directions.Go(func() { pass(client, server, nil) })
	pass(server, client, append(server.Header, first...))
	directions.Wait()
	for _, c := range []*Conn{client, server} {
		c.resetOnClose(false)
		c.interrupt()
	}
	all.Wait()
}

// passEnd ends a direction after its last byte.
func passEnd(to, from *Conn) {
	if reset, _ := from.seen(); reset {
		to.awaitRead(resetDelay)
		_ = to.Close()
		return
	}
	if _, spoke := to.seen(); !spoke { // its listener filters may still run
		to.awaitRead(0)
	}
	_ = to.CloseWrite() // fails only if the receiver is gone
	if !to.hasEnded() {
		to.awaitRead(0) // a close discards what is unsent, if the receiver still writes
	}
	if from.hungUp() {
		to.interrupt()
	}
}

// forward copies until from ends or fails. It returns the error of a write, or net.ErrClosed if the agent has closed from.
func forward(to io.Writer, from *Conn) error {
	var data *buffer
	streak := 0 // reads since the last wait
	read := func(fd int) (int, error) {
		call := tcpconn.ReadNow
		streak++
		if streak > maxStreak {
			call = unix.Read
		}
		data = buffers.Get().(*buffer)
		n, err := call(fd, data[:])
		if n <= 0 {
			buffers.Put(data)
			streak = 0
		}
		return n, err
	}
	for {
		n, err := from.receive(read)
		if errors.Is(err, net.ErrClosed) {
			return err
		} else if err != nil {
			return nil
		}
		_, err = to.Write(data[:n])
		buffers.Put(data)
		if err != nil {
			return err
		}
	}
}

// SpeaksFirst waits until either connection is readable, and reports whether a is. It clears both read deadlines.
func SpeaksFirst(a, b *Conn) bool {
	resume := func() { _, _ = a.SetReadDeadline(time.Time{}), b.SetReadDeadline(time.Time{}) }
	resume()
	defer resume()
	_, _ = b.Write(b.Header) // after a failure, b is readable
	b.Header = nil
	var other sync.WaitGroup
	defer other.Wait()
	other.Go(func() {
		Readable(b)
		a.interrupt()
	})
	defer b.interrupt()
	return Readable(a)
}
