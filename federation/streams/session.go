package streams

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
)

// session is a stream that is open. It is owned by run.
type session struct {
	*subscription
	stream  grpc.BidiStreamingClient[cataloguepb.SubscribeRequest, cataloguepb.SubscribeResponse]
	conn    *tunnel.DialedConn // carries stream
	greeted time.Time
	fetcher *fetcher
	// answered is set with the first message.
	answered  bool
	connected bool // as shown in the status
	// testified is set once evidence was given: once a stream is enough.
	testified bool
	reported  *cataloguepb.SignedReport // the last one sent
	questions *rate.Limiter             // that are answered

	turn // its want is the one that the publisher was last told
	expected
	// once is set if the session ends as soon as it has the current catalogue.
	once      bool
	replanned <-chan struct{}
}

// report tells the member how far this cluster is, if it is to know and does not.
func (s *session) report() error {
	r := s.subscriber.config.Report(s.name)
	if r == nil || r == s.reported {
		return nil
	}
	s.reported = r
	return s.stream.Send(&cataloguepb.SubscribeRequest{Kind: &cataloguepb.SubscribeRequest_Report{Report: r}})
}

// run takes messages until the stream ends, falls silent or misbehaves.
func (s *session) run(ctx context.Context, cancel context.CancelFunc) error {
	messages, ended := make(chan *cataloguepb.SubscribeResponse), make(chan error, 1)
	var receiving sync.WaitGroup
	receiving.Go(func() {
		for {
			m, err := s.stream.Recv()
			if err != nil {
				ended <- err
				return
			}
			select {
			case messages <- m:
			case <-ctx.Done():
				return
			}
		}
	})
	defer receiving.Wait()
	defer cancel() // ends Recv
	return s.take(ctx, messages, ended)
}

func (s *session) take(ctx context.Context, messages <-chan *cataloguepb.SubscribeResponse, ended <-chan error) error {
	silence := time.NewTimer(Lost)
	defer silence.Stop()
	transit := progress{s.conn.Received(), time.Now()}
	defer s.startFetcher()()
	poke(s.reports) // the first one of this stream
	for replan := true; ; {
		if replan {
			if err := s.replan(); err != nil {
				return fmt.Errorf("stream of cluster %q: %w", s.name, err)
			}
		}
		if s.superfluous() {
			return s.finish(ctx, messages, ended)
		}
		replan = false
		select {
		case <-s.replanned:
			replan = true
		case <-s.reports:
			if err := s.report(); err != nil {
				return fmt.Errorf("report to cluster %q: %w", s.name, err)
			}
		case <-s.fetcher.wake:
			if err := s.followDocuments(ctx); err != nil {
				return err
			}
		case m := <-messages:
			if err := s.handle(ctx, m); err != nil {
				return err
			}
			transit, s.progressed = progress{s.conn.Received(), time.Now()}, time.Now()
			silence.Reset(Lost)
		case <-s.recheck:
			replan = true
			if had := s.held != nil; s.verifyAgain(ctx) == nil && had {
				return fmt.Errorf("stream of cluster %q: its catalogue was withdrawn, requesting it again", s.name)
			}
		case err := <-ended:
			return fmt.Errorf("stream of cluster %q: %w", s.name, err)
		case <-silence.C:
			if !transit.arriving(s.conn.Received(), time.Now()) {
				left := s.patience() - time.Since(s.progressed)
				if left <= 0 {
					return fmt.Errorf("stream of cluster %q: no message for %v", s.name, s.patience())
				}
				silence.Reset(min(left, Lost))
				continue
			}
			s.progressed = time.Now()
			// The publisher's keepalive ping is queued behind the message, so it needs another sign of life.
			if err := s.ack(s.held.Version()); err != nil {
				return fmt.Errorf("stream of cluster %q: %w", s.name, err)
			}
			s.change(func(st *PeerStatus) { st.LastSeen = time.Now() })
			silence.Reset(Lost)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// handle takes one message over. An error ends the stream.
func (s *session) handle(ctx context.Context, m *cataloguepb.SubscribeResponse) error {
	s.alive()
	if err := pace(ctx, s.messages, m); err != nil {
		return err
	}
	if taken, err := s.documents(ctx, m); taken {
		return err
	}
	if taken, err := s.keep(m); taken {
		return err
	}
	var err error
	switch k := m.GetKind().(type) {
	case *cataloguepb.SubscribeResponse_Snapshot:
		err = s.catalogue(ctx, func(from catalog.Exporter) (*catalog.Holding, error) {
			return catalog.Verify(k.Snapshot, from, s.held)
		})
	case *cataloguepb.SubscribeResponse_Delta:
		err = s.catalogue(ctx, func(from catalog.Exporter) (*catalog.Holding, error) {
			return catalog.Apply(k.Delta, from, s.held)
		})
	case *cataloguepb.SubscribeResponse_Heartbeat:
		err = s.heartbeat(s.complete(k.Heartbeat))
	case *cataloguepb.SubscribeResponse_Notices:
		err = s.subscriber.config.Plan.TakeNotices(k.Notices)
	case *cataloguepb.SubscribeResponse_Question:
		err = s.reply(k.Question)
	}
	if err == nil && s.up() && s.held != nil {
		return s.publish(ctx)
	}
	return err
}

// up notes that the stream works, and reports whether the catalogue has to be published again because of that.
//
// An indirect stream says nothing about the member's gateway. If the member exports services to this cluster, it therefore
// stays lost, and its catalogue grows stale, as if there were no stream.
func (s *session) up() bool {
	if s.once {
		return false
	}
	config, reachable := &s.subscriber.config, s.conn.Via == "" || !s.exportsHere()
	changed := reachable != s.reachable || reachable == s.lost
	if changed {
		s.reachable, s.lost = reachable, !reachable
		config.Reachable(s.name, reachable)
	}
	if changed || !s.connected {
		s.change(func(st *PeerStatus) {
			st.Connected, st.Via, st.Unreachable, st.LastError, st.Failed = true, s.conn.Via, !reachable, "", time.Time{}
			st.Idle = false
		})
	}
	if !s.connected {
		s.connected, s.idle = true, false
		s.done()
		config.Plan.Connected(s.name)
		config.Log.Info("catalogue stream of a member is up", "peer", s.name, "via", s.conn.Via)
	}
	return changed || !reachable && !s.stale && s.seen().UntilStale(time.Now()) <= 0
}

// exportsHere reports whether the member's catalogue has a service that this cluster may call.
func (s *session) exportsHere() bool {
	trust := s.subscriber.config.Trust()
	if s.held == nil || trust == nil {
		return false
	}
	for _, service := range s.held.Catalogue.Services {
		if mesh.Admits(service.To, trust.Self) {
			return true
		}
	}
	return false
}

// alive notes a sign of life.
func (s *session) alive() {
	now := time.Now()
	if s.conn.Via == "" || s.heard.IsZero() || !s.exportsHere() {
		s.heard = now
	}
	if s.held != nil && s.heard.Sub(s.touched) > touchEvery {
		s.touched = s.heard
		if err := s.subscriber.disk.touch(string(s.name), s.heard); err != nil {
			s.subscriber.config.Log.Warn("cannot update the timestamp of a stored catalogue", "peer", s.name, "err", err)
		}
	}
	first := !s.answered
	s.answered = true
	s.change(func(st *PeerStatus) {
		st.LastSeen = now
		if first {
			st.RoundTrip = now.Sub(s.greeted)
		}
	})
}

func (s *session) heartbeat(b *cataloguepb.Heartbeat) error {
	now, own, theirs := time.Now(), s.subscriber.config.Document(), documentFromWire(b.GetDocument())
	s.change(func(st *PeerStatus) {
		if theirs.Term == own.Term && theirs.Seq == own.Seq {
			st.Differs = time.Time{}
		} else if st.Differs.IsZero() || theirs != st.Document {
			st.Differs = now
		}
		st.Document, st.Told, st.Ahead = theirs, now, 0
		if told := b.GetTimeUnixMs(); told != 0 {
			st.Ahead = time.UnixMilli(told).Sub(now)
		}
	})
	if plan := s.subscriber.config.Plan; s.once && own.Needs(theirs) && plan.Adrift() {
		plan.Hold(s.name) // a fetch ends before the documents arrive
	}
	current := catalog.VersionFromWire(b.GetCurrent())
	held := s.held.Version()
	if s.testified || s.held == nil || current.Revision == 0 || current.Incarnation != held.Incarnation || current.Compare(held) >= 0 {
		return nil
	}
	s.testified = true
	return s.stream.Send(&cataloguepb.SubscribeRequest{Kind: &cataloguepb.SubscribeRequest_Evidence{Evidence: s.held.Manifest}})
}

// catalogue takes over what read makes of a message.
func (s *session) catalogue(ctx context.Context, read func(catalog.Exporter) (*catalog.Holding, error)) error {
	if err := s.limit.Wait(ctx); err != nil {
		return err
	}
	from, err := s.exporter()
	if err != nil {
		return err
	}
	h, err := read(from)
	switch {
	case errors.Is(err, catalog.ErrMismatch):
		mismatch := &cataloguepb.Mismatch{Reason: err.Error()}
		return s.stream.Send(&cataloguepb.SubscribeRequest{Kind: &cataloguepb.SubscribeRequest_Mismatch{Mismatch: mismatch}})
	case errors.Is(err, catalog.ErrOld):
		return nil // heartbeats tell whether the exporter forgot
	case errors.Is(err, catalog.ErrConflict):
		s.subscriber.config.Log.Error("a member signed two different catalogues with the same version, keeping the first",
			"peer", s.name, "err", err)
		return err
	case err != nil:
		s.subscriber.config.Log.Warn("rejected the catalogue of a member", "peer", s.name, "err", err)
		return err
	}
	if h.Version() != s.held.Version() {
		// First the disk: what was used once is used again after a restart.
		if err := s.subscriber.disk.write(string(s.name), h, false); err != nil {
			return err
		}
		s.hold(h)
		s.up()
		if err := s.publish(ctx); err != nil {
			return err
		}
	}
	return s.ack(h.Version())
}

func (s *session) ack(v mesh.CatalogueVersion) error {
	return s.stream.Send(&cataloguepb.SubscribeRequest{Kind: &cataloguepb.SubscribeRequest_Ack{Ack: catalog.VersionToWire(v)}})
}
