package streams

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/mesh"
)

// Fetches of one stream stay well below the requests that a publisher allows.
const fetchesPerSecond, fetchesAtOnce = 20, 40

// offer is an announced document, and the time from which its publisher may be asked for it.
type offer struct {
	version DocumentVersion
	due     time.Time
}

// fetcher is the part of a session that follows announcements. The session's goroutine owns it; fetchTurn uses only
// peer, received and wake.
type fetcher struct {
	peer     mesh.ClusterName
	received func() int64
	// wake makes the session call followDocuments.
	wake  chan struct{}
	timer *time.Timer
	limit *rate.Limiter

	// oldest is the first offer that is still needed. Later offers do not postpone it.
	oldest, newest offer
	// asking is the fetch in progress, if any.
	asking *attempt
	// futile is the last fetch whose documents this cluster did not adopt. Repeating it would bring the same ones.
	futile attempt
	parked parked
}

// attempt is a fetch of an announced version by a cluster that holds another.
type attempt struct{ have, want DocumentVersion }

// startFetcher prepares the session for announcements. The caller defers the result.
func (s *session) startFetcher() (stop func()) {
	f := &fetcher{peer: s.name, received: s.conn.Received, wake: make(chan struct{}, 1)}
	f.limit = rate.NewLimiter(fetchesPerSecond, fetchesAtOnce)
	f.timer = time.AfterFunc(time.Hour, func() { poke(f.wake) })
	f.timer.Stop()
	s.fetcher = f
	return func() {
		turn := &s.subscriber.turn
		f.timer.Stop()
		turn.await(f, false)
		if f.asking != nil {
			turn.finish(f, false, time.Now())
			turn.wakeAll()
		}
	}
}

// documents handles announcements and documents, and parks messages that have to wait for a document. It reports
// whether it has consumed m.
func (s *session) documents(ctx context.Context, m *cataloguepb.SubscribeResponse) (taken bool, err error) {
	switch k := m.GetKind().(type) {
	case *cataloguepb.SubscribeResponse_Announcement:
		s.announced(k.Announcement)
	case *cataloguepb.SubscribeResponse_Documents:
		if err := s.takeDocuments(k.Documents); err != nil {
			return true, err
		}
	default:
		if !s.park(m) {
			return false, nil
		}
	}
	return true, s.followDocuments(ctx)
}

func (s *session) announced(a *cataloguepb.Announcement) {
	f, now := s.fetcher, time.Now()
	wait := min(time.Duration(a.GetWaitMs())*time.Millisecond, 2*offerWait)
	next := offer{documentFromWire(a.GetDocument()), now.Add(wait)}
	if have := s.subscriber.config.Document(); !f.oldest.needed(have) || next.due.Before(f.oldest.due) {
		f.oldest = next
	}
	f.newest = next
	s.change(func(st *PeerStatus) { st.Document, st.Told, st.Differs = next.version, now, time.Time{} })
}

// needed reports whether a cluster that holds have lacks the offered document.
func (o offer) needed(have DocumentVersion) bool { return o.version.Seq != 0 && have.Needs(o.version) }

// takeDocuments stores documents, whether they were pushed or fetched.
func (s *session) takeDocuments(d *cataloguepb.Documents) error {
	f, turn := s.fetcher, &s.subscriber.turn
	defer turn.wakeAll()
	if err := s.subscriber.config.Documents(s.name, d.GetChain()); err != nil {
		return fmt.Errorf("documents of cluster %q: %w", s.name, err)
	}
	if !d.GetFetched() || f.asking == nil {
		return nil
	}
	have := s.subscriber.config.Document()
	if have == f.asking.have && len(d.GetChain()) > 0 {
		f.futile = *f.asking
	}
	turn.finish(f, !have.Needs(f.asking.want), time.Now())
	f.asking = nil
	return nil
}

// followDocuments releases parked messages, and fetches the announced document when it is this stream's turn.
func (s *session) followDocuments(ctx context.Context) error {
	f, turn := s.fetcher, &s.subscriber.turn
	turn.await(f, true) // before the version is read, so that no change is missed
	have, now := s.subscriber.config.Document(), time.Now()
	if err := s.release(ctx, have, now); err != nil {
		return err
	}
	if !f.oldest.needed(have) {
		f.oldest = f.newest
	}
	retry := f.parked.expiry()
	switch next := (attempt{have, f.newest.version}); {
	case !f.newest.needed(have):
		turn.await(f, !retry.IsZero())
	case f.asking != nil || next == f.futile:
	case now.Before(f.oldest.due):
		retry = earlier(retry, f.oldest.due)
	case f.limit.TokensAt(now) < 1:
		retry = earlier(retry, now.Add(time.Second/fetchesPerSecond))
	default:
		ok, later := turn.take(f, have, now)
		if retry = earlier(retry, later); ok {
			if err := s.fetch(next); err != nil {
				return fmt.Errorf("request documents of cluster %q: %w", s.name, err)
			}
		}
	}
	if !retry.IsZero() {
		f.timer.Reset(retry.Sub(now))
	}
	return nil
}

func (s *session) fetch(a attempt) error {
	s.fetcher.asking = &a
	s.fetcher.limit.Allow()
	request := &cataloguepb.Fetch{Have: documentToWire(a.have)}
	for _, mark := range s.subscriber.config.Marks() {
		request.Marks = append(request.Marks, mark[:]...)
	}
	return s.stream.Send(&cataloguepb.SubscribeRequest{Kind: &cataloguepb.SubscribeRequest_Fetch{Fetch: request}})
}

// earlier treats the zero time as never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
