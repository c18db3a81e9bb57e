package replica

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/controlplane/proxies/proxyserver"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/version"
)

const (
	// A follower reads the announcement each pollLinked while it has a leader, and each pollUnlinked otherwise.
	pollLinked, pollUnlinked = 2 * time.Second, 250 * time.Millisecond
	// pollTimeout limits one read.
	pollTimeout = 5 * time.Second
	// leaderWait is how long a call waits for a leader.
	leaderWait = 20 * time.Second
)

// Follower makes a replica serve proxies while another one leads.
type Follower struct {
	config  Config
	self    hello
	backend *backend
	// serving is set while the port serves proxies, and draining once the replica shuts down.
	serving, draining atomic.Bool
	lost              uint64 // what has been reported of the intake's losses; owned by the current session

	changed  bell.Bell // rung when view or session changes
	view     atomic.Pointer[view]
	session  atomic.Pointer[session] // nil unless the leader's state has arrived on it
	promoted context.Context
	promote  context.CancelFunc
	stopped  chan struct{} // closed when Run has ended
	opened   chan struct{} // closed when the port first accepts proxies
}

// view is what the store says of the leader.
type view struct {
	leader Announcement
	// since is when the store first returned this leader without a failure in between; zero after a failure.
	since time.Time
}

// NewFollower returns a Follower, and makes it the server's backend.
func NewFollower(c Config) *Follower {
	name, _ := c.Serving.Replicas.Self()
	self := hello{Name: name, Instance: rand.Text(), Release: version.Release}
	f := &Follower{config: c, self: self, stopped: make(chan struct{}), opened: make(chan struct{})}
	f.promoted, f.promote = context.WithCancel(context.Background())
	f.view.Store(&view{})
	f.backend = newBackend(func(ctx context.Context) (*grpc.ClientConn, error) {
		s, err := f.awaitLeader(ctx)
		if err != nil {
			return nil, err
		}
		return s.calls, nil
	})
	c.Server.SetBackend(f.backend)
	return f
}

// Run follows one leader after the other, until ctx ends or Promote is called.
func (f *Follower) Run(ctx context.Context) {
	defer close(f.stopped)
	// The stream outlives ctx briefly, for the goodbye.
	linked, unlink := context.WithCancel(f.promoted)
	defer unlink()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(goodbyeTimeout, unlink) })()
	ctx, cancel := context.WithCancel(ctx)
	defer context.AfterFunc(f.promoted, cancel)()
	var parts sync.WaitGroup
	parts.Go(func() { f.poll(ctx) })
	parts.Go(func() { f.managePort(ctx) })
	f.connect(linked, ctx)
	cancel()
	parts.Wait()
}

// Promote ends Run because this replica leads. It keeps its proxies and its state.
func (f *Follower) Promote() {
	f.promote()
	<-f.stopped
	f.config.State.Promote()
}

// HandOver passes the certificates and metrics that no leader has received to this replica's own, which must be running.
func (f *Follower) HandOver(ctx context.Context, l *proxyserver.Leader) { f.backend.handOver(ctx, l) }

// Opened is closed when the follower first accepts proxies.
func (f *Follower) Opened() <-chan struct{} { return f.opened }

// Draining tells the leader that this replica shuts down. It reports whether there is a leader, to which proxies can move.
func (f *Follower) Draining() bool {
	f.draining.Store(true)
	return f.session.Load() != nil
}

// Dial connects to the leader's [Leader.Listener] for a protocol. It waits up to 20 s for a leader, and fails once this replica leads.
// The connection is closed when that leader is lost: a frozen one would leave it open.
func (f *Follower) Dial(ctx context.Context, protocol string) (net.Conn, error) {
	s, err := f.awaitLeader(ctx)
	if err != nil {
		return nil, err
	}
	conn, err := s.leader.Dial(ctx, protocol)
	if err != nil {
		return nil, err
	}
	secured := conn.(*tls.Conn)
	return sessionConn{Conn: secured, release: context.AfterFunc(s.alive, func() { secured.NetConn().Close() })}, nil
}

// sessionConn is a connection that ends with a session.
type sessionConn struct {
	*tls.Conn
	release func() bool
}

func (c sessionConn) Close() error {
	c.release()
	return c.Conn.Close()
}

func (f *Follower) awaitLeader(ctx context.Context) (*session, error) {
	if s := f.session.Load(); s != nil {
		return s, nil
	}
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	defer context.AfterFunc(f.promoted, cancel)()
	for range f.changed.Watch(ctx) {
		if s := f.session.Load(); s != nil {
			return s, nil
		}
	}
	if f.promoted.Err() != nil {
		return nil, status.Error(codes.Unavailable, "this replica has become the leader")
	}
	err := hint.Code(status.Errorf(codes.Unavailable, "control plane replica %s cannot reach a leader", f.self.Name), "no_leader")
	return nil, hint.Wrap(err, "check the replicas' logs; an election needs the registry, and takes up to 25 s")
}

func (f *Follower) setSession(s *session) {
	f.session.Store(s)
	f.changed.Ring()
}

// poll keeps the view current until ctx ends.
func (f *Follower) poll(ctx context.Context) {
	for logged := false; ctx.Err() == nil; {
		old := f.view.Load()
		next, err := f.read(ctx, old)
		if err != nil && !logged && ctx.Err() == nil {
			f.config.Log.Warn("cannot look up the leader", "err", err)
		}
		if logged = err != nil; next != *old {
			f.view.Store(&next)
			f.changed.Ring()
		}
		for waited := time.Duration(0); waited < pollLinked && backoff.Sleep(ctx, pollUnlinked); waited += pollUnlinked {
			if f.session.Load() == nil {
				break
			}
		}
	}
}

// read returns the next view. After an error it has the old leader.
func (f *Follower) read(ctx context.Context, old *view) (view, error) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	replicas, next := f.config.Serving.Replicas, view{since: old.since}
	data, err := replicas.Announcement(ctx)
	if err == nil {
		next.leader, err = ParseAnnouncement(data)
	}
	if err != nil {
		return view{leader: old.leader}, err
	}
	if next.since.IsZero() || next.leader != old.leader {
		next.since = time.Now()
	}
	return next, nil
}

// connect follows the announced leader until running ends. A stream ends with linked at the latest.
func (f *Follower) connect(linked, running context.Context) {
	var failed Announcement // the leader whose failure was logged last
	wait := backoff.Backoff{Min: 50 * time.Millisecond, Max: time.Second}
	for running.Err() == nil {
		leader := f.view.Load().leader
		ctx, cancel := context.WithCancel(linked)
		go func() {
			for range f.changed.Watch(ctx) {
				if f.view.Load().leader != leader {
					cancel()
				}
			}
		}()
		// An announcement with this replica's name is that of its previous process.
		if heard := f.backend.heard.Load(); leader.Name != "" && leader.Name != f.self.Name {
			err := f.follow(ctx, leader, running.Done())
			followed := heard != f.backend.heard.Load()
			if (followed || failed != leader) && running.Err() == nil {
				f.config.Log.Warn("no connection to the leader; this replica keeps the last imports", "leader", leader.Name, "err", err)
			}
			if failed = leader; followed {
				wait.Reset()
			}
		}
		select {
		case <-ctx.Done():
			wait.Reset()
		case <-running.Done():
		case <-time.After(wait.Next()):
		}
		cancel()
	}
}

// managePort opens the port for proxies while this replica can serve them, until ctx ends.
func (f *Follower) managePort(ctx context.Context) {
	port, markOpened := f.config.Server.Port, sync.OnceFunc(func() { close(f.opened) })
	changed, state, ticks := f.changed.Watch(ctx), f.config.State.Watch(ctx), time.Tick(heartbeat)
	for current := false; ; { // whether the state is from the latest leader that this replica can follow
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-ticks:
		case <-state:
			if !f.config.State.Snapshot().Ready {
				continue
			}
			state = nil
		}
		v, linked := f.view.Load(), f.session.Load() != nil
		if cutOff := !linked && v.cutOff(time.Now(), *f.backend.heard.Load()); current && cutOff {
			f.config.Log.Error("cut off from the leader, so this replica closes its proxies' connections", "leader", v.leader.Name, "address", v.leader.Address.String())
			current = false
		}
		current = linked || current
		serving := current && f.config.State.Snapshot().Ready
		switch {
		case f.draining.Load():
			return
		case serving:
			port.Open(ctx)
		default:
			port.Close(ctx)
		}
		if ctx.Err() != nil {
			return
		}
		f.serving.Store(serving)
		if f.config.Serving.Replicas.SetServing(serving); serving {
			markOpened()
		}
	}
}

// cutOff reports whether the leader is alive although it cannot be reached. A dead one would have been replaced by now, if only by
// this replica.
func (v *view) cutOff(now, heard time.Time) bool {
	return !v.since.IsZero() && now.Sub(v.since) > contactTimeout && now.Sub(heard) > contactTimeout
}
