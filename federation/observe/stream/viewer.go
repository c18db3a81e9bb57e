package stream

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/untrusted"
	"isthmus.dev/isthmus/mesh"
)

const (
	// pulsesEvery is the least time between two pulses that are taken of one member in the long run; after a start it may send some at once.
	pulsesEvery, pulsesAtOnce = observe.PulsePeriod / 2, 4
	// digestsPerSecond that are read of one member; beyond them it waits.
	digestsPerSecond, digestsAtOnce = 1, 16
	// again is the pause after a stream has failed while the connection has not, with up to as much of jitter.
	again = 5 * time.Second
	// catalogueWithin is how long a digest waits for the catalogue that it is about, which comes by another stream.
	catalogueWithin = time.Second
)

// ViewerConfig configures a Viewer. The functions have to be set.
type ViewerConfig struct {
	// Trust is the present trust section; nil while in no federation.
	Trust func() *mesh.Trust
	// Catalogue is what is held of a member; nil: nothing.
	Catalogue func(mesh.ClusterName) *catalog.Holding
	// Take takes what a member has told. It is told even if nothing has moved.
	Take func(from mesh.ClusterName, told observe.Reading)
	// Record keeps the history of however many members, though nobody looks.
	Record bool
	Log    *slog.Logger // nil: none
}

// Viewer asks the other clusters what was counted there.
type Viewer struct {
	config ViewerConfig
	looks  bell.Bell // rung when somebody looks
	heard  bell.Bell // rung when a Status is another

	mu      sync.Mutex // guards what follows
	looked  time.Time  // when somebody last did
	members map[mesh.ClusterName]*member
}

// member is what is known of one other cluster. Only its stream, of which there is one at a time, uses what is before status.
type member struct {
	reader observe.Reader
	held   *catalog.Holding // of which catalogue are the names
	names  observe.Names
	before observe.Names // another list than names
	pulses *rate.Limiter

	status Status // guarded by Viewer.mu
}

// Status is how one other cluster tells what was counted there.
type Status struct {
	// Connected: it can be asked. Told is when it last said something; zero: never since the start.
	Connected bool
	Told      time.Time
	// Asked is how often it is to tell; 0: it is not asked.
	Asked time.Duration
	// Period is the time between two digests, as it last said; 0: it has said nothing yet.
	Period time.Duration
	// Size of its last digest, in bytes, with what carries it.
	Size int
	// Rest is how many services it had no room for. Refused says that it tells nothing, because too many look.
	Rest    int
	Refused bool
	// Pulse is how it said last that it is; nil: it has not yet, or is of a version that does not.
	Pulse *observe.Pulse
	// Dropped counts what could not be right, and pulses that came too often, since the start.
	Dropped uint64
}

// Stale tells whether what a cluster has last told is too old to be what is: it was to tell more three times since.
func (s *Status) Stale(now time.Time) bool {
	return !s.Told.IsZero() && now.Sub(s.Told) > 3*max(s.Period, observe.Shortest)
}

// BytesPerSecond is what comes of its digests, while it is asked for them.
func (s *Status) BytesPerSecond() float64 {
	if !s.Connected || s.Asked == 0 || s.Refused {
		return 0
	}
	return float64(s.Size) / max(s.Period, observe.Shortest).Seconds()
}

// NewViewer makes a viewer.
func NewViewer(c ViewerConfig) *Viewer {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return &Viewer{config: c, members: map[mesh.ClusterName]*member{}}
}

// Look is called when somebody wants to know: for the next 30 s the others are asked often. It returns when all that are
// connected have told what is not stale, or when ctx ends.
func (v *Viewer) Look(ctx context.Context) {
	v.mu.Lock()
	v.looked = time.Now()
	v.mu.Unlock()
	v.looks.Ring()
	ctx, cancel := context.WithCancel(ctx) // ends the watch
	defer cancel()
	for range v.heard.Watch(ctx) {
		if v.fresh(time.Now()) {
			return
		}
	}
}

// fresh tells whether all who are connected have told what is not stale, or will tell nothing.
func (v *Viewer) fresh(now time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, m := range v.members {
		if s := &m.status; s.Connected && !s.Refused && (s.Told.IsZero() || s.Stale(now)) {
			return false
		}
	}
	return true
}

// Status of the members that are known.
func (v *Viewer) Status() map[mesh.ClusterName]Status {
	v.mu.Lock()
	defer v.mu.Unlock()
	out := make(map[mesh.ClusterName]Status, len(v.members))
	for name, m := range v.members {
		out[name] = m.status
	}
	return out
}

// Follow asks a member over a connection to it until ctx ends. There is one at a time of each.
func (v *Viewer) Follow(ctx context.Context, name mesh.ClusterName, conn grpc.ClientConnInterface) {
	v.mu.Lock()
	m := v.members[name]
	if m == nil {
		m = &member{
			names:  observe.NamesOf(nil), // its catalogue was empty before it exported anything
			pulses: rate.NewLimiter(rate.Every(pulsesEvery), pulsesAtOnce),
		}
		v.members[name] = m
	}
	v.mu.Unlock()
	defer v.change(m, func(s *Status) { s.Connected = false })
	for {
		v.change(m, func(s *Status) { s.Connected = true })
		err := v.ask(ctx, name, m, conn)
		if ctx.Err() == nil {
			v.config.Log.Info("not receiving metrics from a member", "peer", name, "err", err)
		}
		v.change(m, func(s *Status) { s.Connected = false })
		if !backoff.Sleep(ctx, again+rand.N(again)) {
			return
		}
	}
}

func (v *Viewer) change(m *member, f func(*Status)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f(&m.status)
	v.heard.Ring()
}

// wish is how often members are asked now; 0: not at all.
func (v *Viewer) wish(now time.Time) time.Duration {
	v.mu.Lock()
	looked := now.Sub(v.looked) < observe.LeaseTime
	v.mu.Unlock()
	t := v.config.Trust()
	if t == nil {
		return 0
	}
	return observe.Wish(len(t.Members)-1, looked, v.config.Record)
}

// ask keeps one stream: it asks for digests while there is a wish, and reads what comes. Pulses come by themselves.
func (v *Viewer) ask(ctx context.Context, name mesh.ClusterName, m *member, conn grpc.ClientConnInterface) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := peerrpc.NewSyncClient(conn).Observe(metadata.AppendToOutgoingContext(ctx, pulsesHeader, "1"), grpc.MaxCallRecvMsgSize(observe.MaxBytes))
	if err != nil {
		return fmt.Errorf("observe cluster %q: %w", name, err)
	}
	ended := make(chan error, 1)
	var reading sync.WaitGroup
	reading.Go(func() { ended <- v.read(ctx, name, m, stream) })
	defer reading.Wait()
	defer cancel()
	renew := time.NewTicker(observe.LeaseTime / 2)
	defer renew.Stop()
	left := time.NewTimer(observe.LeaseTime) // since somebody has looked
	defer left.Stop()
	const due = time.Duration(-1) // it has not been asked for so long that the lease may end
	asked, asking := due, false
	for looks := v.looks.Watch(ctx); ; {
		if wish := v.wish(time.Now()); wish != asked {
			asked = wish
			v.change(m, func(s *Status) { s.Asked = wish })
			question := &observepb.ObserveRequest{PeriodMs: uint32(wish.Milliseconds())}
			if wish == 0 {
				question = &observepb.ObserveRequest{PeriodMs: uint32(observe.Longest.Milliseconds()), End: true}
			}
			if wish > 0 || asking {
				if err := stream.Send(question); err != nil {
					return <-ended // which says why
				}
			}
			asking = wish > 0
		}
		select {
		case _, open := <-looks:
			if !open {
				return <-ended
			}
			left.Reset(observe.LeaseTime)
		case <-left.C:
		case <-renew.C:
			asked = due
		case err := <-ended:
			return err
		}
	}
}

// read takes what a member tells until the stream ends. A fault in what reads it costs the stream.
func (v *Viewer) read(ctx context.Context, name mesh.ClusterName, m *member, stream grpc.BidiStreamingClient[observepb.ObserveRequest, observepb.ObserveResponse]) (err error) {
	defer untrusted.Guard(v.config.Log, "digest", string(name), &err)
	limit := rate.NewLimiter(digestsPerSecond, digestsAtOnce)
	for {
		response, err := stream.Recv()
		if err != nil {
			return fmt.Errorf("observe cluster %q: %w", name, err)
		}
		if err := limit.Wait(ctx); err != nil {
			return err
		}
		t := v.config.Trust()
		if t == nil {
			return fmt.Errorf("observe cluster %q: this cluster has not joined a federation", name)
		}
		if _, ok := t.Member(name); !ok {
			return fmt.Errorf("observe cluster %q: it is not a member any more", name)
		}
		now := time.Now()
		if response.GetPulse() != nil {
			v.pulse(now, name, m, response.GetPulse())
			continue
		}
		if response.GetRefused() {
			v.change(m, func(s *Status) { s.Refused = true })
			continue
		}
		told, err := m.reader.Read(now, response, m.peer(name, t, v.config.Catalogue(name)))
		for begun := now; errors.Is(err, observe.ErrNumbering) && time.Since(begun) < catalogueWithin && ctx.Err() == nil; {
			time.Sleep(catalogueWithin / 20)
			told, err = m.reader.Read(now, response, m.peer(name, t, v.config.Catalogue(name)))
		}
		if errors.Is(err, observe.ErrNumbering) && !m.reader.Begun() {
			return err // the counts of the last minute come first on a stream, and never again
		}
		if err != nil {
			v.config.Log.Debug("ignored an invalid metrics summary", "peer", name, "err", err)
			v.change(m, func(s *Status) { s.Dropped++ })
			continue
		}
		v.config.Take(name, told)
		v.change(m, func(s *Status) {
			s.Size = observe.Framing + proto.Size(response)
			s.Told, s.Rest, s.Refused, s.Dropped = now, told.Rest, false, s.Dropped+uint64(told.Dropped)
			if told.Period > 0 {
				s.Period = told.Period
			}
		})
	}
}

// pulse takes how a member says that it is.
func (v *Viewer) pulse(now time.Time, name mesh.ClusterName, m *member, told *observepb.Pulse) {
	p, err := observe.ReadPulse(now, told)
	if err != nil || !m.pulses.AllowN(now, 1) {
		v.config.Log.Debug("ignored an invalid cluster health summary", "peer", name, "err", err)
		v.change(m, func(s *Status) { s.Dropped++ })
		return
	}
	v.change(m, func(s *Status) { s.Pulse = p })
}

// peer is whom the reader hears. A digest may be of the moment before the catalogue changed.
func (m *member) peer(name mesh.ClusterName, t *mesh.Trust, held *catalog.Holding) *observe.Peer {
	if held != m.held {
		if names := observe.NamesOf(held.Names()); !names.Same(m.names) {
			m.names, m.before = names, m.names
		}
		m.held = held
	}
	return &observe.Peer{
		Name: name, Self: t.Self, Catalogue: m.names, Before: m.before,
		Member: func(c mesh.ClusterName) bool { _, ok := t.Member(c); return ok },
	}
}
