// Package stream carries what federation/observe decides between control planes: one stream each way beside that of the
// catalogue, on the same connection.
package stream

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
)

// Questions that a viewer may ask: one that keeps to the protocol asks every 15 s, and when somebody begins to look.
const questionsPerSecond, questionsAtOnce = 1, 10

// pastSlices are those of the last minute that a viewer gets at first, see [observe.Tally.Before].
var pastSlices = []int64{7, 5, 3, 1}

// pulsesHeader is the header by which a viewer says that it takes pulses. It is no message: an exporter of a version before them takes each
// for a question for digests.
const pulsesHeader = "isthmus-pulses"

// ExporterConfig configures an Exporter. All functions have to be set.
type ExporterConfig struct {
	Tally *observe.Tally
	// Exporter is what says now who may see what; nil while in no federation.
	Exporter func() *observe.Exporter
	// Pulse is how this cluster is now; nil: it does not know yet. It may take its time.
	Pulse func() *observe.Pulse
	// Member tells whether a cluster is another member.
	Member func(mesh.ClusterName) bool
	// Peer tells who calls; nil means [tunnel.PeerCluster].
	Peer func(context.Context) (mesh.ClusterName, bool)
}

// Exporter tells other clusters what was counted here.
type Exporter struct {
	config  ExporterConfig
	asked   chan question
	stopped chan struct{}
	// Owned by Run.
	leases  observe.Leases
	viewers map[mesh.ClusterName]*viewing
	beat    beat
}

// viewing is the stream of one viewer.
type viewing struct {
	peer mesh.ClusterName
	// box has what is to be sent next. While it is full nothing more is made: all counts are in what comes after it.
	box chan []*observepb.ObserveResponse
	// pulses has the newest that was not sent yet; nil: the viewer takes none.
	pulses chan *observepb.ObserveResponse
	cancel context.CancelCauseFunc
}

// question of a viewer. Without a period it asks for no digests: its stream has begun, or ended, or nobody looks any more.
type question struct {
	from   *viewing
	period time.Duration
	ended  bool
	enough bool
}

// NewExporter makes an exporter; Run makes it answer.
func NewExporter(c ExporterConfig) *Exporter {
	if c.Peer == nil {
		c.Peer = tunnel.PeerCluster
	}
	return &Exporter{config: c, asked: make(chan question), stopped: make(chan struct{}), viewers: map[mesh.ClusterName]*viewing{}}
}

// Observe implements that method of peerrpc.SyncServer.
func (e *Exporter) Observe(g grpc.BidiStreamingServer[observepb.ObserveRequest, observepb.ObserveResponse]) error {
	peer, ok := e.config.Peer(g.Context())
	if !ok {
		return status.Error(codes.Unauthenticated, "a member certificate is required")
	}
	if !e.config.Member(peer) {
		return status.Errorf(codes.PermissionDenied, "cluster %q is not another member", peer)
	}
	ctx, cancel := context.WithCancelCause(g.Context())
	defer cancel(nil)
	v := &viewing{peer: peer, box: make(chan []*observepb.ObserveResponse, 1), cancel: cancel}
	if len(metadata.ValueFromIncomingContext(g.Context(), pulsesHeader)) > 0 {
		v.pulses = make(chan *observepb.ObserveResponse, 1)
	}
	e.ask(ctx, question{from: v})
	defer e.ask(context.Background(), question{from: v, ended: true})
	// It ends after Observe has returned, because gRPC only then ends Recv.
	go e.receive(ctx, v, g)
	for {
		select {
		case messages := <-v.box:
			for _, m := range messages {
				if err := g.Send(m); err != nil {
					return err
				}
			}
		case m := <-v.pulses:
			if err := g.Send(m); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-e.stopped:
			return status.Error(codes.Unavailable, "the control plane is stopping")
		}
	}
}

// receive passes the viewer's questions on.
func (e *Exporter) receive(ctx context.Context, v *viewing, g grpc.BidiStreamingServer[observepb.ObserveRequest, observepb.ObserveResponse]) {
	limit := rate.NewLimiter(questionsPerSecond, questionsAtOnce)
	for {
		r, err := g.Recv()
		if err == nil && !limit.Allow() {
			err = status.Error(codes.ResourceExhausted, "too many requests")
		}
		if err != nil {
			v.cancel(err)
			return
		}
		if r.GetEnd() {
			e.ask(ctx, question{from: v, enough: true})
			continue
		}
		e.ask(ctx, question{from: v, period: max(time.Duration(r.GetPeriodMs())*time.Millisecond, observe.Shortest)})
	}
}

// ask hands a question to Run.
func (e *Exporter) ask(ctx context.Context, q question) {
	select {
	case e.asked <- q:
	case <-e.stopped:
	case <-ctx.Done():
	}
}

// Run answers until ctx ends. It is called once.
func (e *Exporter) Run(ctx context.Context) error {
	defer close(e.stopped)
	tick := time.NewTicker(observe.Tick)
	defer tick.Stop()
	made := make(chan *observe.Pulse, 1)
	var making sync.WaitGroup
	defer making.Wait()
	for {
		select {
		case q := <-e.asked:
			e.take(time.Now(), q)
		case now := <-tick.C:
			e.turn(now)
			if e.beat.due(now, len(e.viewers)) {
				making.Go(func() { made <- e.config.Pulse() }) // digests do not wait for it
			}
		case p := <-made:
			if e.beat.made(time.Now(), p) {
				for _, v := range e.viewers {
					v.pulse(e.beat.message(time.Now()))
				}
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// take answers a question. A newer stream of a cluster replaces an older one, which a lost connection left behind.
func (e *Exporter) take(now time.Time, q question) {
	peer := q.from.peer
	old := e.viewers[peer]
	if q.ended {
		if old == q.from {
			e.end(old)
		}
		return
	}
	if old != q.from {
		if old != nil {
			e.end(old)
			old.cancel(status.Error(codes.Aborted, "the same cluster opened a newer stream, which replaces this stream"))
		}
		e.viewers[peer] = q.from
		q.from.pulse(e.beat.message(now))
	}
	if q.enough {
		e.leases.End(peer)
	}
	if q.period == 0 {
		return
	}
	if !e.leases.Ask(now, peer, q.period) {
		q.from.put([]*observepb.ObserveResponse{{Refused: true}})
		return
	}
	e.turn(now) // who begins to look is told at once
}

func (e *Exporter) end(v *viewing) {
	e.leases.End(v.peer)
	delete(e.viewers, v.peer)
}

// put gives false while the viewer has not taken what came before.
func (v *viewing) put(messages []*observepb.ObserveResponse) bool {
	select {
	case v.box <- messages:
		return true
	default:
		return false
	}
}

// turn sends digests to those who are due.
func (e *Exporter) turn(now time.Time) {
	for peer, v := range e.viewers {
		if !e.config.Member(peer) {
			e.end(v)
			v.cancel(status.Errorf(codes.PermissionDenied, "cluster %q is not a member any more", peer))
		}
	}
	t := e.leases.Turn(now)
	exporter := e.config.Exporter()
	if exporter == nil || len(t.First)+len(t.Next) == 0 {
		return
	}
	counted, number := e.config.Tally.Look(now)
	present := &observe.Moment{Exporter: exporter, Incarnation: e.config.Tally.Incarnation, Number: number, Counted: counted, Room: t.Room}
	var past []*observe.Moment
	if len(t.First) > 0 {
		for _, slices := range pastSlices {
			m := *present
			m.Counted, m.Ago = e.config.Tally.Before(now, slices)
			past = append(past, &m)
		}
	}
	for _, peer := range slices.Concat(t.First, t.Next) {
		v := e.viewers[peer]
		digest, whole := present.For(peer)
		digest.PeriodMs = uint32(e.leases.Period(peer, t).Milliseconds())
		var messages []*observepb.ObserveResponse
		if slices.Contains(t.First, peer) {
			for _, m := range past {
				before, _ := m.For(peer)
				messages = append(messages, before)
			}
		}
		if v.put(append(messages, digest)) {
			e.leases.Sent(now, peer, whole)
		}
	}
}
