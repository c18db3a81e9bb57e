package behaviour

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"time"
)

// patience is how much longer than its own waits a cell may take. After that it hangs.
const patience = 90 * time.Second

// The words with which a note describes the end of what an application read.
const (
	closed  = "a close"
	aborted = "an abort" // a reset, an error status, or a message without its end
	hung    = "a hang"
)

// step is a point at which all cells of a behaviour wait for a fault.
type step struct {
	arrived sync.WaitGroup
	done    chan struct{}
}

// cell plays one behaviour. Its outcome and steps are owned by the goroutine of run.
type cell struct {
	servers  *Servers
	path     Path
	route    Route
	protocol Protocol
	steps    []step // those that it has not reached yet

	ctx     context.Context // its end closes all the cell's connections
	workers sync.WaitGroup
	outcome Outcome
}

// run may end its goroutine, as a test's FailNow does.
func (c *cell) run(ctx context.Context, b behaviour) {
	var cancel context.CancelFunc
	c.ctx, cancel = context.WithTimeout(ctx, b.waits+patience)
	defer func() {
		for i := range c.steps {
			c.steps[i].arrived.Done()
		}
		cancel()
		c.workers.Wait()
	}()
	b.play(c)
	c.outcome.Complete = true
}

// awaitStep returns when all cells have arrived, and the behaviour's next fault has been applied.
func (c *cell) awaitStep() {
	next := &c.steps[0]
	c.steps = c.steps[1:]
	next.arrived.Done()
	<-next.done
}

func (c *cell) is(family []Protocol) bool { return slices.Contains(family, c.protocol) }

func (c *cell) sleep(d time.Duration) { sleep(c.ctx, d) }

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// observation is one note of an outcome.
type observation struct {
	note string
	err  error
	// final is set if the connection is of no further use.
	final bool
}

// record ends the cell after a final observation, so that one difference does not cause others.
func (c *cell) record(o observation) {
	c.outcome.Notes = append(c.outcome.Notes, o.note)
	if o.err != nil {
		c.outcome.Details = append(c.outcome.Details, o.err.Error())
	}
	if o.final {
		runtime.Goexit()
	}
}

func (c *cell) must(err error, note string) {
	if err != nil {
		c.record(observation{note, err, true})
	}
}

// background runs f beside the cell, and returns a function that waits for its result.
func (c *cell) background(f func() observation) func() observation {
	result := make(chan observation, 1)
	c.workers.Go(func() { result <- f() })
	return func() observation { return <-result }
}

// dial returns the client's end of a new stream, and a function that waits for the server's.
func (c *cell) dial() (client side, accept func() side) {
	id, arrivals := c.servers.expect()
	s, err := dial(c.ctx, c.protocol, c.route[c.protocol], id)
	c.must(err, "the client cannot connect")
	return c.side("client", s), func() side {
		select {
		case s := <-arrivals:
			return c.side("server", s)
		case <-c.ctx.Done():
			c.record(observation{note: "the server got no connection", final: true})
			return side{}
		}
	}
}

func (c *cell) open() (client, server side) {
	client, accept := c.dial()
	return client, accept()
}

// side is one application's end of a stream.
type side struct {
	stream
	name string
	ctx  context.Context
}

func (c *cell) side(name string, s stream) side {
	c.workers.Go(func() {
		<-c.ctx.Done()
		s.release()
	})
	return side{s, name, c.ctx}
}

// payload repeats in every transfer. Its length is prime, so that no lost or repeated buffer goes unnoticed.
var payload = func() []byte {
	b := make([]byte, 65521)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // it never fails
	return b
}()

// send ignores errors, because they depend on timing. The reader reports what is missing.
func (s side) send(size int) {
	for ; size > 0; size -= len(payload) {
		if _, err := s.Write(payload[:min(size, len(payload))]); err != nil {
			return
		}
	}
}

// end sends the last bytes of this direction.
func (s side) end(size int) {
	s.send(size)
	s.closeWrite()
}

// finish sends the last bytes, and closes without waiting for the other side.
func (s side) finish(size int) {
	s.end(size)
	s.release()
}

// receive reads one transfer.
func (s side) receive(size int) observation { return s.receiveSlowly(size, 0) }

// receiveSlowly pauses after each 64 KiB.
func (s side) receiveSlowly(size int, pause time.Duration) observation {
	buffer := make([]byte, min(size, len(payload)))
	for got := 0; got < size; got += len(buffer) {
		buffer = buffer[:min(len(buffer), size-got)]
		for filled := 0; filled < len(buffer); {
			n, err := s.Read(buffer[filled:])
			filled += n
			if err != nil && filled < len(buffer) {
				amount := "a part"
				if got+filled == 0 {
					amount = "nothing"
				}
				note := fmt.Sprintf("the %s read %s, then %s", s.name, amount, s.ending(err))
				return observation{note, fmt.Errorf("after %d of %d bytes: %w", got+filled, size, err), true}
			}
		}
		if !bytes.Equal(buffer, payload[:len(buffer)]) {
			return observation{fmt.Sprintf("the %s read other bytes", s.name), fmt.Errorf("after %d bytes", got), true}
		}
		if pause > 0 {
			sleep(s.ctx, pause)
		}
	}
	return observation{note: fmt.Sprintf("the %s read all", s.name)}
}

// receiveEnd reads what follows the last transfer.
func (s side) receiveEnd() observation {
	_, err := io.ReadFull(s, make([]byte, 1))
	if err == nil {
		return observation{note: fmt.Sprintf("the %s read too much", s.name), final: true}
	}
	ending := s.ending(err)
	return observation{fmt.Sprintf("the %s saw %s", s.name, ending), err, ending != closed}
}

func (s side) ending(err error) string {
	switch {
	case s.ctx.Err() != nil:
		return hung
	case errors.Is(err, io.EOF):
		return closed
	}
	return aborted
}

// transfer sends bytes while the other side reads them.
func (c *cell) transfer(from, to side, size int) {
	sent := c.background(func() observation {
		from.send(size)
		return observation{}
	})
	c.record(to.receive(size))
	sent()
}

// conclude ends a stream in the usual order: the client's last bytes, the server's, and its close.
func (c *cell) conclude(client, server side) {
	c.transfer(client, server, small)
	client.closeWrite()
	c.record(server.receiveEnd())
	c.reply(server, client)
}

// reply sends the last bytes of a stream. The sender keeps its socket open until they have arrived.
func (c *cell) reply(from, to side) {
	from.end(small)
	c.record(to.receive(small))
	c.record(to.receiveEnd())
}
