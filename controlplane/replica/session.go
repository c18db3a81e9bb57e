package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/mesh"
)

const (
	// statusEvery and countsEvery are the intervals at which a follower reports xDS status and metrics.
	statusEvery, countsEvery = 200 * time.Millisecond, time.Second
	// goodbyeTimeout limits the wait for the leader at shutdown.
	goodbyeTimeout = time.Second
	// maxTap limits the tap messages that wait.
	maxTap = 256
)

// session is a follower's end of its stream to one leader.
type session struct {
	*Follower
	leader Announcement
	stream *stream[update, report]
	calls  *grpc.ClientConn
	start  time.Time       // precedes the first message
	alive  context.Context // ends with the stream

	mu      sync.Mutex // guards the following
	events  []healthEvent
	waiting map[uint64]int // the index in events of each stream's report, which a newer one replaces
	orders  map[uint64]func(proxies.Order)
	streams uint64
	tapped  [][]byte
}

// follow exchanges messages with a leader until ctx ends or the stream breaks. It says goodbye once stopping is closed.
func (f *Follower) follow(ctx context.Context, leader Announcement, stopping <-chan struct{}) error {
	conn, err := leader.Dial(ctx, protocolStream)
	if err != nil {
		return err
	}
	defer conn.Close()
	s := &session{Follower: f, leader: leader, stream: newStream[update, report](conn), waiting: map[uint64]int{}, orders: map[uint64]func(proxies.Order){}}
	s.start = time.Now()
	if s.calls, err = dialRelay(leader); err != nil {
		return err
	}
	defer s.calls.Close()
	if err := s.stream.send(&report{Hello: &f.self}); err != nil {
		return err
	}
	server := f.config.Server
	f.backend.restart()
	server.Health.Attach(s.openHealth)
	defer server.Health.Attach(nil)
	defer server.XDS.StopChanges()
	if hub := server.Tap(); hub != nil {
		defer hub.Follow(nil, nil)
	}
	defer f.setSession(nil)
	defer server.Port.SetShare(0) // the leader's proxies may come here, and no new share follows
	group, ctx := errgroup.WithContext(ctx)
	s.alive = ctx
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	group.Go(func() error { return s.receive(ctx, group) })
	group.Go(func() error { return s.report(ctx, stopping) })
	return group.Wait()
}

// receive applies updates until the stream ends.
func (s *session) receive(ctx context.Context, group *errgroup.Group) error {
	// Contact dates from the report that the leader confirms, because a process that was frozen reads old messages.
	var confirmed time.Duration
	for complete := false; ; {
		u, err := s.stream.receive()
		if err != nil {
			return err
		}
		if err := s.apply(ctx, u); err != nil {
			return err
		}
		confirmed = max(confirmed, u.Confirmed)
		if u.Confirmed != 0 {
			s.backend.nearLimit.Store(u.LedgerNearLimit)
		}
		// Until the leader has sent its state, it has replaced nothing that this replica has from an earlier one.
		if complete = complete || u.Complete; complete {
			s.backend.heard.Store(new(s.start.Add(confirmed)))
		}
		if u.Complete {
			s.config.Log.Info("following the leader", "leader", s.leader.Name)
			s.setSession(s)
		}
		if u.Question != nil {
			group.Go(func() error { return s.answer(ctx, u.Question) })
		}
	}
}

func (s *session) apply(ctx context.Context, u *update) error {
	server := s.config.Server
	if len(u.Authority) > 0 {
		a, err := decodeAuthority(u.Authority)
		if err != nil {
			return fmt.Errorf("decode the leader's CA: %w", err)
		}
		s.backend.setAuthority(a)
		server.XDS.SetFederation(a.data.Federation)
		server.Reissue()
	}
	if u.Complete || len(u.Changes) > 0 {
		if err := s.config.State.Apply(ctx, u.Changes, u.Complete); err != nil {
			return err
		}
	}
	if u.Share > 0 {
		server.Port.SetShare(u.Share)
		server.XDS.SetSiblings(u.Siblings, u.Complete)
	}
	s.mu.Lock()
	for _, o := range u.Orders {
		if order := s.orders[o.Stream]; order != nil {
			order(o.Order)
		}
	}
	s.mu.Unlock()
	if hub := server.Tap(); hub != nil && u.HasWishes {
		wishes := &tappb.Wishes{}
		if err := proto.Unmarshal(u.Wishes, wishes); err != nil {
			return err
		}
		hub.Follow(wishes, s.tap)
	}
	return nil
}

func (s *session) answer(ctx context.Context, q *question) error {
	a, asked := &answer{ID: q.ID}, &workloadpb.Question{}
	err := proto.Unmarshal(q.Question, asked)
	if err == nil {
		err = s.config.Server.Inspector.Ask(ctx, q.Proxy, asked, func(part []byte) error { a.Parts = append(a.Parts, part); return nil })
	}
	if err != nil {
		if a.Error, err = proto.Marshal(status.Convert(rpcerror.Status(err)).Proto()); err != nil {
			return err
		}
	}
	return s.stream.send(&report{Answer: a})
}

// report sends certificates and health events at once, and the rest periodically. The metrics are also the heartbeat.
func (s *session) report(ctx context.Context, stopping <-chan struct{}) error {
	server, statusTicks, countsTicks := s.config.Server, time.Tick(statusEvery), time.Tick(countsEvery)
	for r := (&report{XDS: server.XDS.Changes(true)}); ; {
		s.backend.fill(r)
		s.mu.Lock()
		r.Health, r.Tap, s.events, s.tapped = s.events, s.tapped, nil, nil
		clear(s.waiting)
		s.mu.Unlock()
		r.Clock, r.Serving, r.Draining = time.Since(s.start), s.serving.Load(), s.draining.Load()
		if r.Applied != nil || r.Counts != nil || len(r.Issued)+len(r.Health)+len(r.XDS)+len(r.Tap) > 0 {
			if err := s.stream.send(r); err != nil {
				return err
			}
		}
		if r.Goodbye {
			return nil // receive ends when the leader has closed the stream
		}
		r = &report{}
		select {
		case <-ctx.Done():
			return errors.New("the leader was replaced")
		case <-s.backend.pending:
		case <-statusTicks:
			r.XDS = server.XDS.Changes(false)
		case <-countsTicks:
			r.Counts = s.takeCounts()
		case <-stopping:
			r.Counts, r.Goodbye = s.takeCounts(), true
		}
	}
}

func (s *session) takeCounts() *counts {
	c, lost := s.backend.takeCounts(), s.config.Server.Intake.Lost()
	c.Lost, s.lost = c.Lost+lost-s.lost, lost
	return c
}

func (s *session) tap(told *tappb.Told) {
	encoded, err := proto.Marshal(told)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && len(s.tapped) < maxTap {
		s.tapped = append(s.tapped, encoded)
	}
}

// openHealth is a proxies.Sink.
func (s *session) openHealth(proxy mesh.ProxyID, order func(proxies.Order)) proxies.Session {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.streams++
	s.orders[s.streams] = order
	s.queue(healthEvent{Stream: s.streams, Proxy: &proxy})
	return healthStream{session: s, id: s.streams}
}

// queue needs mu.
func (s *session) queue(e healthEvent) {
	s.events = append(s.events, e)
	wake(s.backend.pending)
}

// healthStream implements proxies.Session.
type healthStream struct {
	session *session
	id      uint64
}

func (h healthStream) Report(r *workloadpb.HealthReport) {
	encoded, err := proto.Marshal(r)
	if err != nil {
		return // it was decoded a moment ago
	}
	s := h.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if i, queued := s.waiting[h.id]; queued {
		s.events[i].Report = encoded
		return
	}
	s.waiting[h.id] = len(s.events)
	s.queue(healthEvent{Stream: h.id, Report: encoded})
}

func (h healthStream) Close(time.Duration) {
	s := h.session
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.orders, h.id)
	s.queue(healthEvent{Stream: h.id, Closed: true})
}
