package gossip

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/untrusted"
	"isthmus.dev/isthmus/mesh"
)

// leastGap is the least time between two frames on a link.
const leastGap = time.Second

var errNoAges = errors.New("the member closed the link before it sent ages")

// link is a connection over which both members send their ages.
type link struct {
	list *List
	peer mesh.ClusterName
	conn net.Conn
	// working is closed with the first frame of the peer, and ended when the link has ended.
	working, ended chan struct{}
}

func (l *List) newLink(peer mesh.ClusterName, c net.Conn) *link {
	return &link{list: l, peer: peer, conn: c, working: make(chan struct{}), ended: make(chan struct{})}
}

// run exchanges ages until the connection fails, the peer is no longer a member, or ctx ends. It closes the connection.
func (k *link) run(ctx context.Context, t *transport) {
	defer close(k.ended)
	ctx, cancel := context.WithCancel(ctx)
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel()
	context.AfterFunc(ctx, func() { _ = k.conn.Close() })
	sending.Go(func() {
		defer cancel()
		k.send(ctx)
	})
	t.refuse(k.peer, k.receive(ctx))
}

// period is the time between two frames. It reports false if the peer is no longer a member.
func (k *link) period() (time.Duration, bool) {
	l := k.list
	l.mu.Lock()
	defer l.mu.Unlock()
	return agesEvery(len(l.listing.ids)), l.sights[k.peer] != nil
}

func (k *link) send(ctx context.Context) {
	returned := k.list.returned.Watch(ctx)
	<-returned // the signal at the start
	var sent []memberID
	for first := true; ; first = false {
		period, member := k.period()
		var frame []byte
		if frame, sent = k.list.frame(sent, time.Now()); !member || !write(k.conn, frame) {
			return
		}
		if first {
			period = rand.N(period)
		}
		// Links that were woken together drift apart again. News travels fastest if their frames are spread out.
		due := time.NewTimer(period - rand.N(period/8+1))
		if !backoff.Sleep(ctx, leastGap) {
			return
		}
		select {
		case <-due.C:
		case <-returned:
		case <-ctx.Done():
			return
		}
	}
}

func (k *link) receive(ctx context.Context) (err error) {
	l := k.list
	defer untrusted.Guard(l.config.Log, "gossip ages", string(k.peer), &err)
	limit := rate.NewLimiter(rate.Every(leastGap/2), 4)
	var listed []memberID
	for silence, first := kindWithin, true; ; first = false {
		if err := k.conn.SetReadDeadline(time.Now().Add(silence)); err != nil {
			return err
		}
		r := untrusted.From("gossip frame", k.conn, 2+maxPacket)
		frame := r.Frame("ages", maxPacket)
		period, member := k.period()
		if r.Err() != nil || !member {
			return nil
		}
		var ages []byte
		if listed, ages, err = parseFrame(frame, listed); err != nil {
			return err
		}
		l.takeAges(listed, ages, time.Now())
		if first {
			l.countLink(k.peer, +1)
			defer l.countLink(k.peer, -1)
			close(k.working)
		}
		if err := limit.Wait(ctx); err != nil {
			return err
		}
		silence = 2*period + kindWithin
	}
}

func (l *List) countLink(peer mesh.ClusterName, n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.links[peer] += n; l.links[peer] == 0 {
		delete(l.links, peer)
	}
}

// dialLink opens a link that runs in work, and returns when the peer has sent its first frame.
func (l *List) dialLink(ctx context.Context, t *transport, peer mesh.ClusterName, work *sync.WaitGroup) (*link, error) {
	dialing, cancel := context.WithTimeout(ctx, dialWithin)
	defer cancel()
	c, err := t.connect(dialing, peer, kindAges)
	if err != nil {
		return nil, err
	}
	k := l.newLink(peer, c)
	work.Go(func() { k.run(ctx, t) })
	select {
	case <-k.working:
		return k, nil
	case <-k.ended:
		return nil, errNoAges
	}
}
