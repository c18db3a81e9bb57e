package telemetry

import (
	"context"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/envoy"
	"isthmus.dev/isthmus/xds/accesslog"
)

const (
	// tapOwner wants keys of Envoy's runtime while somebody looks.
	tapOwner = "tap"
	// tapLease is how long wishes hold that are not repeated: a control plane that stands still shows nobody anything.
	tapLease = 5 * time.Second
	// tapRoom is how many calls may wait for the control plane, and maxWishes how many viewers there may be.
	tapRoom, maxWishes = 1000, 32
	// tapPart is how many calls a message has at most.
	tapPart = 100
)

// Tap shows the control plane calls as they happen, on one stream. With its end Envoy's loggers sleep again.
func (t *Pipeline) Tap(ctx context.Context, conn *grpc.ClientConn) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := workloadrpc.NewTapClient(conn).Tap(ctx)
	if err != nil {
		return err
	}
	wishes, ended := make(chan *tappb.Wishes), make(chan error, 1)
	go func() {
		for {
			next, err := stream.Recv()
			if err != nil {
				ended <- err
				return
			}
			select {
			case wishes <- next:
			case <-ctx.Done():
				ended <- ctx.Err()
				return
			}
		}
	}()
	var (
		watching *Reader
		calls    <-chan *accesslog.Entry
		shown    showing
		lease    <-chan time.Time
	)
	want := func(w []*tappb.Wish) {
		shown.wishes = w[:min(len(w), maxWishes)]
		t.cfg.Runtime.Set(tapOwner, wakes(shown.wishes))
		switch {
		case len(w) > 0 && watching == nil:
			watching = t.Subscribe(tapRoom)
			calls = watching.C
		case len(w) == 0 && watching != nil:
			watching.Close()
			watching, calls = nil, nil
		}
	}
	defer want(nil)
	for {
		select {
		case w := <-wishes:
			want(w.GetWishes())
			lease = time.After(tapLease)
		case <-lease:
			want(nil)
		case e := <-calls:
			woken := t.cfg.Runtime.Merged()[wakeAt(e).Share]
			for shown.add(time.Now(), e, woken); len(calls) > 0 && shown.count < tapPart; {
				shown.add(time.Now(), <-calls, woken)
			}
			for _, told := range shown.take() {
				if err := stream.Send(told); err != nil {
					return <-ended
				}
			}
		case err := <-ended:
			return err
		}
	}
}

func wakeAt(e *accesslog.Entry) traffic.Wake { return traffic.WakeAt[e.Reporter] }

// wakes are the keys by which Envoy tells what is wished for. Who asks for errors alone costs the other calls nothing.
func wakes(wishes []*tappb.Wish) envoy.Switches {
	out := envoy.Switches{}
	for _, w := range wishes {
		for _, keys := range traffic.WakeAt {
			if least := w.GetFilter().GetLeastStatus(); least >= 400 {
				if now, there := out[keys.Status]; !there || least < now {
					out[keys.Status] = least
				}
			} else {
				out[keys.Share] = max(out[keys.Share], min(w.GetShare(), traffic.WholeShare))
			}
		}
	}
	return out
}

// showing is what is told of calls, by the wishes of now.
type showing struct {
	wishes []*tappb.Wish
	told   map[uint64]*tappb.Told
	count  int // of calls in told
	// sent is how many calls each wish has been told this second.
	second int64
	sent   map[uint64]uint32
	rest   float64 // of calls that Envoy has not told of, less than one
}

// add takes a call for those who want to see it. Woken is the share of calls that Envoy tells: somebody else may want more than a tap does.
func (s *showing) add(now time.Time, e *accesslog.Entry, woken uint32) {
	if second := now.Unix(); second != s.second || s.sent == nil {
		s.second, s.sent = second, map[uint64]uint32{}
	}
	if s.told == nil {
		s.told = map[uint64]*tappb.Told{}
	}
	if e.Duration >= traffic.LongConnection {
		woken = traffic.WholeShare // Envoy reports all of these
	}
	if woken > 0 { // each stands for those like it that Envoy does not tell of
		s.rest += float64(traffic.WholeShare)/float64(woken) - 1
	}
	all := 1 + uint64(s.rest)
	s.rest -= float64(all - 1)
	for _, w := range s.wishes {
		if !accesslog.Matches(w.GetFilter(), e) {
			continue
		}
		told := s.told[w.GetId()]
		if told == nil {
			told = &tappb.Told{Id: w.GetId()}
			s.told[w.GetId()] = told
		}
		told.Matched += all
		if s.sent[w.GetId()] >= w.GetMost() || woken > w.GetShare() && w.GetShare() > 0 && rand.Uint32N(woken) >= w.GetShare() {
			continue
		}
		s.sent[w.GetId()]++
		told.Calls = append(told.Calls, accesslog.Call(e, w.GetFilter().GetQuery()))
		s.count++
	}
}

// take gives what has not been told yet.
func (s *showing) take() map[uint64]*tappb.Told {
	out := s.told
	s.told, s.count = nil, 0
	return out
}
