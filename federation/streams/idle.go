package streams

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/streams/peering"
	"isthmus.dev/isthmus/federation/streams/streamplan"
	"isthmus.dev/isthmus/mesh"
)

// A member of a large federation is idle while the plan wants no stream to it. Its catalogue is then fetched now and
// then, by a session that ends as soon as it has the current one.

// errFinished ends a session that is not needed any more.
var errFinished = errors.New("the stream is no longer needed")

// fullMesh is the plan of a publisher or a subscriber that was given none.
func fullMesh(trust func() *mesh.Trust) *streamplan.Plan {
	return streamplan.New(peering.Options{FullMesh: math.MaxInt}, trust)
}

// vouchForIdle counts a message on any stream as a confirmation of the idle members' catalogues: it was no notice.
func vouchForIdle(all []PeerStatus) {
	var latest time.Time
	for i := range all {
		if s := &all[i]; s.Connected && s.LastSeen.After(latest) {
			latest = s.LastSeen
		}
	}
	for i := range all {
		if s := &all[i]; s.Idle && s.LastError == "" && s.Version.Revision != 0 && latest.After(s.LastSeen) {
			s.LastSeen = latest
		}
	}
}

// turn is the permission to dial a member.
type turn struct {
	want streamplan.Want
	// done ends the turn. It may be called more than once.
	done func()
}

// awaitTurn returns when the member is to be dialled, and false when ctx ends.
func (p *subscription) awaitTurn(ctx context.Context) (turn, bool) {
	plan := p.subscriber.config.Plan
	for ctx.Err() == nil {
		want, changed := plan.Want(p.name)
		if want.Stream && !want.Paced {
			return turn{want, func() {}}, true
		}
		var turns <-chan func()
		var later <-chan time.Time
		if changed != nil { // otherwise it has just ceased to be a member
			p.rest(ctx)
		}
		if due, ever := plan.Due(p.name); ever && time.Until(due) > 0 {
			later = time.After(time.Until(due))
		} else if ever {
			turns = plan.Turns()
		}
		select {
		case done := <-turns:
			return turn{want, done}, true
		case <-later:
		case <-changed:
		case <-p.nudged:
			plan.Retry(p.name)
		case <-p.recheck:
			p.verifyAgain(ctx)
		case <-ctx.Done():
		}
	}
	return turn{}, false
}

// rest makes the member idle. Its catalogue is then not Reachable, and Lost only if the last attempt to connect failed.
func (p *subscription) rest(ctx context.Context) {
	if p.idle {
		return
	}
	outdated := p.reachable || p.stale && !p.lost
	p.idle, p.reachable = true, false
	p.change(func(s *PeerStatus) { s.Idle, s.Connected, s.Differs, s.Ahead = true, false, time.Time{}, 0 })
	if idle := p.subscriber.config.Idle; idle != nil {
		idle.Reached(p.name, false, false)
	}
	if outdated && p.held != nil {
		p.hand(ctx)
	}
}

// finished records the orderly end of a session.
func (s *session) finished(ctx context.Context) {
	config, lost := &s.subscriber.config, s.conn.Via != "" && s.exportsHere()
	config.Plan.Connected(s.name)
	config.Plan.Current(s.name, lost)
	s.rest(ctx)
	if config.Idle != nil {
		config.Idle.Reached(s.name, true, s.conn.Via != "" && !lost)
	}
	s.change(func(st *PeerStatus) {
		st.Via, st.Unreachable, st.LastError, st.Failed = s.conn.Via, lost, "", time.Time{}
	})
	if lost != s.lost {
		if s.lost = lost; s.held != nil {
			s.hand(ctx)
		}
	}
}

// failed records why a session has ended, or has not begun.
func (p *subscription) failed(ctx context.Context, t turn, err error) {
	c := &p.subscriber.config
	if p.idle && !p.lost {
		p.heard = time.Now() // notices have vouched for the catalogue until now
	}
	p.idle = p.idle && (!t.want.Stream || t.want.Paced)
	p.change(func(s *PeerStatus) {
		s.Connected, s.Via, s.Unreachable, s.Differs, s.Idle = false, "", false, time.Time{}, p.idle
		s.LastError, s.Failed = trim(fmt.Sprint(err)), time.Now()
	})
	if p.reachable {
		c.Log.Info("lost the catalogue stream of a member", "peer", p.name, "err", err)
		p.reachable = false
		c.Reachable(p.name, false)
	} else if p.idle && c.Idle != nil {
		c.Idle.Reached(p.name, false, false)
	}
	if !p.lost {
		p.lost = true
		p.hand(ctx)
	}
}

func interestOf(want streamplan.Want) *cataloguepb.Interest {
	return &cataloguepb.Interest{Imports: want.Imports, Notices: want.Notices}
}

// replan tells the publisher what this cluster needs now.
func (s *session) replan() error {
	want, changed := s.subscriber.config.Plan.Want(s.name)
	before := s.want
	s.replanned = changed
	if s.once || want == before {
		return nil
	}
	if s.want = want; want.Imports == before.Imports && want.Notices == before.Notices {
		return nil
	}
	if want.Imports && !before.Imports {
		s.period, s.progressed = 0, time.Now() // the publisher responds with a heartbeat
	}
	return s.stream.Send(&cataloguepb.SubscribeRequest{Kind: &cataloguepb.SubscribeRequest_Interest{Interest: interestOf(want)}})
}

// superfluous reports whether no stream is wanted, and the catalogue of the publisher's last heartbeat is here.
func (s *session) superfluous() bool {
	return (s.once || !s.want.Stream) && s.whole != nil && s.held.Version().Compare(catalog.VersionFromWire(s.whole.GetCurrent())) >= 0
}

// finish ends the stream after the publisher has read everything, the last acknowledgement in particular.
func (s *session) finish(ctx context.Context, messages <-chan *cataloguepb.SubscribeResponse, ended <-chan error) error {
	s.finished(ctx)
	_ = s.stream.CloseSend() // it never fails
	for limit := time.After(Lost); ; {
		select {
		case <-messages:
			continue
		case <-ended:
		case <-limit:
		case <-ctx.Done():
		}
		return errFinished
	}
}
