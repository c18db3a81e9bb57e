package loadgen

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

// messageInterval is the time between two messages of a busy session.
const messageInterval = 50 * time.Millisecond

// padding is the body of a POST and the bulk of a message.
var padding = strings.Repeat("x", 256)

// writeMessages writes numbered, timestamped lines until a write fails or done is closed.
// The first one is written when start is closed.
func writeMessages(w io.Writer, start, done <-chan struct{}) {
	select {
	case <-start:
	case <-done:
		return
	}
	tick := time.NewTicker(messageInterval)
	defer tick.Stop()
	for n := 0; ; n++ {
		if _, err := fmt.Fprintln(w, n, time.Now().UnixNano(), padding); err != nil {
			return // the reader reports the cause
		}
		select {
		case <-tick.C:
		case <-done:
			return
		}
	}
}

// readMessages checks that messages arrive complete and in order. It returns nil at the first one that was written
// after end was closed: data that a proxy had buffered does not prove that the session still works.
func readMessages(r *bufio.Reader, end <-chan struct{}) error {
	var ended time.Time
	for want := 0; ; want++ {
		line, err := r.ReadString('\n')
		if err != nil {
			return fmt.Errorf("read message %d: %w", want, err)
		}
		var n int
		var written int64
		var body string
		if _, err := fmt.Sscanln(line, &n, &written, &body); err != nil || n != want || body != padding {
			return fmt.Errorf("read message %d: got %q", want, line)
		}
		select {
		case <-end:
			if ended.IsZero() {
				ended = time.Now()
			}
			if written > ended.UnixNano() {
				return nil
			}
		default:
		}
	}
}

// hold uses a session until end is closed, checks it once more and closes it. The error is why it counts as cut.
func hold(c channel, idle bool, end <-chan struct{}) error {
	var workers sync.WaitGroup
	defer workers.Wait()
	defer c.close()
	done := make(chan struct{})
	defer close(done)
	if c.out != nil {
		start := end
		if !idle {
			start = immediately()
		}
		workers.Go(func() { writeMessages(c.out, start, done) })
	}
	read := make(chan error, 1)
	workers.Go(func() { read <- readMessages(c.in, end) })
	select {
	case err := <-read:
		return err
	case <-end:
	}
	select {
	case err := <-read:
		return err
	case <-time.After(patience):
		return fmt.Errorf("no data within %v of the final check", patience)
	}
}

// immediately returns a closed channel.
func immediately() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}
