package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/untrusted"
	"isthmus.dev/isthmus/mesh"
)

// Catalogues a second that a subscriber takes from one member; beyond them it stops reading, and the publisher sends
// only the newest when it reads again.
const cataloguesPerSecond, cataloguesAtOnce = 20, 40

// touchEvery is how exactly a catalogue's age survives a restart.
const touchEvery = 30 * time.Second

// subscription is one other member. Its fields are owned by the goroutine of run (before it, of LoadAll) unless said
// otherwise.
type subscription struct {
	subscriber *Subscriber
	name       mesh.ClusterName
	nudged     chan struct{}
	recheck    chan struct{}
	reports    chan struct{} // there may be another report for it

	held      *catalog.Holding
	former    former
	verdict   verdict
	heard     time.Time // last sign of life while reachable, by this cluster's clock, restarts included; zero if none
	reachable bool
	idle      bool      // see PeerStatus.Idle
	lost      bool      // see mesh.Catalogue.Lost
	stale     bool      // as last published
	touched   time.Time // when the file was last told that the member lives
	limit     *rate.Limiter
	messages  *rate.Limiter // see pace; reconnecting does not reset it

	mu     sync.Mutex // guards status and shown
	status PeerStatus
	shown  *catalog.Holding // is held, for others
}

func (p *subscription) snapshot() PeerStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status
}

func (p *subscription) change(f func(*PeerStatus)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f(&p.status)
}

// errSuperseded ends an indirect stream when there is a better route.
var errSuperseded = errors.New("a better route exists")

// run connects again and again until ctx ends.
func (p *subscription) run(ctx context.Context) {
	p.limit = rate.NewLimiter(cataloguesPerSecond, cataloguesAtOnce)
	p.messages = rate.NewLimiter(tokensPerSecond, tokensAtOnce)
	c := &p.subscriber.config
	retry := backoff.Backoff{Min: c.BackoffMin, Max: c.BackoffMax}
	for {
		t, ok := p.awaitTurn(ctx)
		if !ok {
			return
		}
		began := p.snapshot().LastSeen
		c.Plan.Dialling(p.name)
		err := p.session(ctx, t)
		t.done()
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, errSuperseded) || errors.Is(err, errFinished) {
			continue
		}
		if p.snapshot().LastSeen != began {
			retry.Reset() // it did answer
		}
		p.failed(ctx, t, err)
		if c.Plan.Failed(p.name); !p.idle && p.wait(ctx, retry.Next()+c.Plan.RedialDelay()) {
			backoff.Sleep(ctx, c.Plan.RedialDelay()) // other members have had the same hint
			retry.Reset()
		}
	}
}

// wait pauses; true if it was cut short by a hint that the member is back.
func (p *subscription) wait(ctx context.Context, d time.Duration) bool {
	pause := time.NewTimer(d)
	defer pause.Stop()
	for {
		var grows <-chan time.Time // stale, later
		if p.held != nil && !p.stale {
			// One function decides both: were they to disagree, this would spin.
			if left := p.seen().UntilStale(time.Now()); left <= 0 {
				p.hand(ctx)
			} else {
				grows = time.After(left)
			}
		}
		select {
		case <-pause.C:
			return false
		case <-grows:
		case <-p.nudged:
			return true
		case <-p.recheck:
			p.verifyAgain(ctx)
		case <-ctx.Done():
			return false
		}
	}
}

// session is one stream, from dialling to its end. The error says why it ended: a fault in what reads a member's words
// is one more reason.
func (p *subscription) session(ctx context.Context, t turn) (err error) {
	defer untrusted.Guard(p.subscriber.config.Log, "stream", string(p.name), &err)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	dial, fetch := p.subscriber.config.Dial, !t.want.Stream
	if fetch {
		dial = p.subscriber.config.Idle.Dial
	}
	conn, err := dial(ctx, p.name)
	if err != nil {
		return err
	}
	defer conn.Close()
	p.subscriber.config.Plan.Dialled(p.name, tunnel.DialedConnOf(conn.RemoteAddr()).Via)
	client, err := overConn(conn, codec{CodecV2: encoding.GetCodecV2("proto"), log: p.subscriber.config.Log, peer: p.name})
	if err != nil {
		return err
	}
	defer client.Close()
	stream, err := peerrpc.NewSyncClient(client).Subscribe(ctx)
	if err != nil {
		return fmt.Errorf("subscribe to cluster %q: %w", p.name, err)
	}
	greeted := time.Now()
	hello := &cataloguepb.Hello{
		Have: catalog.VersionToWire(p.held.Version()), Document: documentToWire(p.subscriber.config.Document()), WireVersion: document.WireVersion,
		Interest:         interestOf(t.want),
		PartialManifests: true, FetchesDocuments: true, // until: 10, for publishers of 0.8.0
	}
	if keep := p.subscriber.config.Keep; keep != nil {
		hello.Audit = headToWire(keep.Head())
	}
	for _, mark := range p.subscriber.config.Marks() {
		hello.Documents = append(hello.Documents, mark[:])
	}
	err = stream.Send(&cataloguepb.SubscribeRequest{Kind: &cataloguepb.SubscribeRequest_Hello{Hello: hello}})
	if err != nil {
		return fmt.Errorf("send hello to cluster %q: %w", p.name, err)
	}
	if beside := p.subscriber.config.Beside; beside != nil && !fetch {
		var others sync.WaitGroup
		others.Go(func() { beside(ctx, p.name, client) })
		defer others.Wait()
		defer cancel()
	}
	s := &session{subscription: p, stream: stream, greeted: greeted, questions: rate.NewLimiter(answersPerSecond, answersAtOnce)}
	s.conn, s.turn, s.once = tunnel.DialedConnOf(conn.RemoteAddr()), t, fetch
	if err = s.run(ctx, cancel); s.conn.Superseded() {
		return errSuperseded
	}
	return err
}

// overConn makes the client of one connection: when it ends, a new one is dialled by the caller.
func overConn(conn net.Conn, c codec) (*grpc.ClientConn, error) {
	// With a dynamic window, gRPC responds to each heartbeat with a ping, which triples the cost of an idle stream.
	const window = 1 << 20
	return tunnel.Client(conn, rpcerror.SendRelease(), grpc.WithStaticStreamWindowSize(window), grpc.WithStaticConnWindowSize(window),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(catalog.MaxBytes), grpc.ForceCodecV2(c)))
}

// exporter is what the document says of the member now.
func (p *subscription) exporter() (catalog.Exporter, error) {
	from, pending, ok := p.subscriber.exporter(p.name)
	p.verdict.pending = pending
	if !ok {
		return from, fmt.Errorf("cluster %q is not a member any more", p.name)
	}
	return from, nil
}

// verifyAgain checks what is held by the present document and anchors: grants may have been added or taken away.
// It gives what is held then.
func (p *subscription) verifyAgain(ctx context.Context) *catalog.Holding {
	if p.held == nil {
		if p.former.holding != nil {
			p.reviewFormer()
			p.hand(ctx)
		}
		return nil
	}
	from, err := p.exporter()
	if err == nil && p.verdict.stands(p.held) {
		return p.held
	}
	var again *catalog.Holding
	if err == nil {
		again, err = catalog.Again(p.held, from)
	}
	if err != nil {
		p.retire(err)
		if err := p.subscriber.disk.remove(string(p.name)); err != nil {
			p.subscriber.config.Log.Error("cannot delete a stored catalogue", "peer", p.name, "err", err)
		}
		p.hand(ctx)
		return nil
	}
	p.verdict.accept()
	if !maps.Equal(again.Catalogue.Services, p.held.Catalogue.Services) {
		p.hold(again)
		p.hand(ctx)
	}
	return p.held
}

// hold takes a verified catalogue over; nil holds nothing.
func (p *subscription) hold(h *catalog.Holding) {
	p.held = h
	p.former.drop()
	p.verdict.accept()
	var c *mesh.Catalogue
	if h != nil {
		c = h.Catalogue
	}
	p.subscriber.config.Plan.Holding(p.name, c)
	p.change(func(s *PeerStatus) {
		p.shown = h
		s.Version, s.Services, s.Findings = h.Version(), 0, nil
		if h != nil {
			s.Services, s.Findings, s.Work = len(h.Catalogue.Services), h.Findings, s.Work.Add(h.Work)
		}
	})
}

// observe gives a catalogue as it is to be seen now.
func (p *subscription) observe(h *catalog.Holding) *mesh.Catalogue {
	c := catalog.Observe(h, p.seen(), time.Now())
	c.Lost, c.Stale = p.lost, c.Stale && (p.lost || !p.idle)
	return c
}

func (p *subscription) seen() catalog.Heard {
	return catalog.Heard{At: p.heard, Reachable: p.reachable, StaleAfter: p.subscriber.config.StaleAfter}
}

// publish hands out what is held.
func (p *subscription) publish(ctx context.Context) error {
	update := mesh.SetRemote{Cluster: p.name}
	if h := cmp.Or(p.held, p.former.holding); h != nil {
		update.Catalogue = p.observe(h)
		p.stale = update.Catalogue.Stale
	}
	if err := p.subscriber.config.Send(ctx, update); err != nil {
		return fmt.Errorf("import catalogue of cluster %q: %w", p.name, err)
	}
	return nil
}

// hand is publish where nobody is left to tell: the owner of the state refuses only when the process ends.
func (p *subscription) hand(ctx context.Context) {
	if err := p.publish(ctx); err != nil && ctx.Err() == nil {
		p.subscriber.config.Log.Error("cannot import a catalogue", "peer", p.name, "err", err)
	}
}
