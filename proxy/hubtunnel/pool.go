package hubtunnel

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/mesh/tunnels"
)

const (
	// maxParked limits the connections that one member has parked at one replica.
	maxParked = 256
	// giveUp is how long a client waits for the member. Sidecars wait 8 s.
	giveUp = 7 * time.Second
	// patience, plus a few round trips, is how long a member may take to respond before a second connection is tried as well.
	patience = 250 * time.Millisecond
)

// parked is a member's connection that carries no client yet.
type parked struct {
	*link
	roundTrip time.Duration
	// used receives whether the member has responded with done, when the connection leaves the pool.
	used chan bool

	mu    sync.Mutex // orders frames: no pong may follow the one that takes the connection
	taken bool
}

// pool has the connections of one member at this replica.
type pool struct {
	tunnels.Carried
	// ctx ends when the hub stops carrying the member, and controlPlanes also when this replica drains.
	ctx, controlPlanes context.Context
	close, evacuate    context.CancelFunc
	// available has a value for each parked connection, and some for those that are gone. Its receivers queue in order.
	available chan struct{}
	waiting   atomic.Int32
	filled    func() // called when the first connection is parked

	mu      sync.Mutex  // guards the following
	idle    []*parked   // the last has spoken last
	emptied time.Time   // when the connection that left last could have been replaced
	refuses func() bool // whether this replica leaves the member to the others
}

func newPool(ctx context.Context, c tunnels.Carried, filled func()) *pool {
	p := &pool{Carried: c, available: make(chan struct{}, maxParked), filled: filled, refuses: func() bool { return false }}
	p.ctx, p.close = context.WithCancel(ctx)
	p.controlPlanes, p.evacuate = context.WithCancel(p.ctx)
	return p
}

// park accepts a connection, and responds to its pings until it is used or ends. trusted is checked at each.
func (p *pool) park(c *parked, trusted func() bool) error {
	c.used = make(chan bool, 1)
	c.mu.Lock() // accepted must be the first frame
	err := p.add(c)
	if err != nil {
		c.mu.Unlock()
		return err
	}
	err = c.send(frame{kind: accepted})
	c.mu.Unlock()
	defer context.AfterFunc(p.ctx, func() { reset(c.raw) })()
	var f frame
	for err == nil {
		if f, err = c.receive(pingEvery + 2*replyTimeout); err != nil || f.kind != ping || !trusted() {
			break
		}
		p.mu.Lock()
		if p.removeLocked(c) {
			p.idle = append(p.idle, c)
		}
		p.mu.Unlock()
		c.mu.Lock()
		if !c.taken {
			err = c.send(frame{kind: pong})
		}
		c.mu.Unlock()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.removeLocked(c) {
		reset(c.raw)
	}
	c.used <- err == nil && f.kind == done
	return nil
}

func (p *pool) add(c *parked) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.refuses():
		return errors.New("this replica is draining")
	case len(p.idle) >= maxParked:
		return fmt.Errorf("cluster %q has parked %d connections, which is the limit", p.Name, maxParked)
	}
	if p.idle = append(p.idle, c); len(p.idle) == 1 {
		p.filled()
	}
	select {
	case p.available <- struct{}{}:
	default:
	}
	return nil
}

func (p *pool) removeLocked(c *parked) bool {
	i := slices.Index(p.idle, c)
	if i >= 0 {
		p.idle = slices.Delete(p.idle, i, i+1)
		p.awaitLocked(4 * c.roundTrip)
	}
	return i >= 0
}

// awaitLocked allows the member this much more time to replace a connection.
func (p *pool) awaitLocked(d time.Duration) {
	if until := time.Now().Add(d); until.After(p.emptied) {
		p.emptied = until
	}
}

// silent notes a late response. If a NAT has dropped the connections, the member first has to miss a pong.
func (p *pool) silent() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.awaitLocked(pingEvery/standing + replyTimeout)
}

// take returns the connection that is most likely alive, or nil.
func (p *pool) take() *parked {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return nil
	}
	c := p.idle[len(p.idle)-1]
	p.removeLocked(c)
	return c
}

// lastParked returns when the pool last had a connection, and whether it has one now. A pool that was released never had one.
func (p *pool) lastParked(now time.Time) (time.Time, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case len(p.idle) > 0:
		return now, true
	case p.refuses():
		return time.Time{}, false
	}
	return p.emptied, false
}

// refuse makes the member park its next connections elsewhere, whenever the condition holds.
func (p *pool) refuse(while func() bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refuses = while
}

// release closes the parked connections.
func (p *pool) release() {
	for c := p.take(); c != nil; c = p.take() {
		reset(c.raw)
	}
}

// offer sends a frame over a connection that was taken. It returns the connection if the member responds, and else closes it.
func (c *parked) offer(ctx context.Context, f frame) net.Conn {
	c.mu.Lock()
	c.taken = true
	err := c.send(f)
	c.mu.Unlock()
	if err == nil {
		select {
		case used := <-c.used:
			if used {
				return c.raw
			}
		case <-ctx.Done():
		}
	}
	reset(c.raw)
	return nil
}

// deliver returns a connection on which the member has responded to a frame, or nil. It uses others, which may be nil, while
// nothing is parked here.
//
// A connection may be dead without a sign. So deliver keeps the frame, and starts another attempt whenever the last one fails or
// is late. The member may then get a ClientHello twice, but only one handshake completes.
func (p *pool) deliver(ctx context.Context, f frame, others *replicas) net.Conn {
	ctx, cancel := context.WithTimeout(ctx, giveUp)
	defer cancel()
	p.waiting.Add(1)
	defer p.waiting.Add(-1)
	results := make(chan net.Conn)
	var late <-chan time.Time // nil if the next attempt is due
	attempt := func(expected time.Duration, offer func() net.Conn) {
		late = time.After(expected)
		go func() {
			conn := offer()
			select {
			case results <- conn:
			case <-ctx.Done():
				if conn != nil {
					reset(conn)
				}
			}
		}()
	}
	var news <-chan struct{}
	var asked []string
	for {
		var available <-chan struct{}
		var recheck <-chan time.Time
		if _, has := p.lastParked(time.Time{}); late == nil && has {
			recheck = time.After(patience) // earlier clients may take them all, and the member may park the next ones elsewhere
		} else if late == nil && others != nil {
			if news == nil {
				news = others.changed.Watch(ctx)
			}
			if address := others.holder(p.Port, asked); address != "" {
				asked = append(asked, address)
				attempt(4*patience, func() net.Conn { return others.offer(ctx, address, frame{f.kind, p.Port, f.payload}) })
			}
		}
		if late == nil {
			available = p.available
		}
		select {
		case <-available:
			if c := p.take(); c != nil {
				counted := frame{f.kind, uint16(min(p.waiting.Load()-1, maxParked)), f.payload}
				attempt(patience+2*c.roundTrip, func() net.Conn { return c.offer(ctx, counted) })
			}
		case conn := <-results:
			if late = nil; conn != nil {
				return conn
			}
		case <-late:
			late = nil
			p.silent()
		case <-news:
		case <-recheck:
		case <-ctx.Done():
			return nil
		}
	}
}
