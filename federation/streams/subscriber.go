package streams

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/streams/streamplan"
	"isthmus.dev/isthmus/internal/untrusted"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/trust/anchor"
)

// SubscriberConfig configures a Subscriber.
type SubscriberConfig struct {
	// Dir keeps the last catalogue of every member.
	Dir string
	// Trust, Verifier and Document are those of [PublisherConfig].
	Trust    func() *mesh.Trust
	Verifier func() *anchor.Verifier
	Document func() DocumentVersion
	// Keys, if not nil, returns the keys that Verifier believes. Without it, each TrustChanged verifies every catalogue.
	Keys func() map[mesh.TrustDomain][][32]byte
	// Marks, if not nil, are hashes of documents held, newest first, ever further back: where another authority's chain
	// has parted from the one held, the publisher begins there.
	Marks func() [][32]byte
	// Dial opens a verified connection for streams to a member.
	Dial func(ctx context.Context, member mesh.ClusterName) (net.Conn, error)
	// Send hands updates to the owner of the state.
	Send func(ctx context.Context, updates ...mesh.Update) error
	// Documents takes a chain of documents that a member sent, oldest first, and verifies it itself. An error ends the
	// stream.
	Documents func(from mesh.ClusterName, chain []*documentpb.Signed) error
	// Producer is [catalog.Exporter].Producer.
	Producer func(mesh.ClusterName, *mesh.ExportedService) *rule.Producer
	// Reachable, if not nil, is told when a member's stream comes up and when it is lost. It must not wait.
	Reachable func(member mesh.ClusterName, reachable bool)
	// Report, if not nil, is what a member is to know of this cluster; nil from it: nothing. See [Subscriber.Reported].
	Report func(to mesh.ClusterName) *cataloguepb.SignedReport
	// Accepted, if not nil, is what has become here of the rules that a member exports; see [Publisher.AskRules].
	Accepted func(of mesh.ClusterName) []rule.Acceptance
	// Keep takes what comes beside documents; nil: nothing is kept.
	Keep *Keep
	// Beside, if not nil, may make other calls over the connection to a member until ctx ends, and then returns. Catalogues
	// do not wait for them: each call has a stream of its own.
	Beside func(ctx context.Context, member mesh.ClusterName, conn grpc.ClientConnInterface)
	// Plan selects the members to stream with, and Run runs it; nil selects all. Idle is required with it.
	Plan *streamplan.Plan
	Idle *streamplan.Idle
	// StaleAfter is the silence after which a catalogue is marked stale; default [catalog.DefaultStaleAfter].
	StaleAfter time.Duration
	// BackoffMin and BackoffMax bound the pause before another attempt at a member: it doubles from one to the other,
	// with up to a quarter of jitter. Defaults 0.2 s and 5 s. A lower maximum finds a member that is back sooner and
	// costs more dials to those that are away.
	BackoffMin, BackoffMax time.Duration
	Log                    *slog.Logger // nil: none
}

// Validate names the field that is missing.
func (c *SubscriberConfig) Validate() error {
	switch {
	case c.Dir == "":
		return errors.New("streams.SubscriberConfig needs the field Dir")
	case c.Trust == nil || c.Verifier == nil || c.Document == nil:
		return errors.New("streams.SubscriberConfig needs the fields Trust, Verifier and Document")
	case c.Dial == nil || c.Send == nil || c.Documents == nil:
		return errors.New("streams.SubscriberConfig needs the fields Dial, Send and Documents")
	case c.Plan != nil && c.Idle == nil:
		return errors.New("streams.SubscriberConfig needs the field Idle if it has a Plan")
	}
	return nil
}

// PeerStatus is what is known of one other member's stream.
type PeerStatus struct {
	Cluster   mesh.ClusterName
	Connected bool
	// Idle is set if this cluster needs no stream to the member. LastError then is about the last fetch of its catalogue.
	Idle bool
	// Period is the time between the member's heartbeats; 0 stands for [Heartbeat].
	Period time.Duration
	// Via is the member whose connection carries the stream, which may be Cluster itself. It is empty for a direct stream.
	Via mesh.ClusterName
	// Unreachable is set if the stream is indirect and has services for this cluster, which need the member's gateway.
	Unreachable bool
	// LastSeen is when anything last came from it; zero if never since the start.
	LastSeen time.Time
	// Version held, with Services of them usable, and Findings for those left out.
	Version  mesh.CatalogueVersion
	Services int
	Findings []mesh.Finding
	// Work is what taking over its catalogues took since the start.
	Work catalog.Work
	// RoundTrip is from the stream's first message to the first answer; 0 if not known.
	RoundTrip time.Duration
	// Ahead is how far its clock was ahead of this one's when it last told, and whatever that took to arrive; 0 if it does not.
	Ahead time.Duration
	// Document is the newest one the peer says it has, Told when it last did.
	Document DocumentVersion
	Told     time.Time
	// Differs is since when the peer has held Document while this cluster held another version; zero if they agree.
	Differs time.Time
	// LastError is why the last stream ended, or did not begin, and Failed when that was; empty while connected.
	LastError string
	Failed    time.Time
}

// Subscriber keeps the catalogue of every other member, and streams to those that its plan selects.
type Subscriber struct {
	config SubscriberConfig
	disk   disk
	// again tells the owner of the peers that the trust section changed.
	again chan struct{}
	turn  fetchTurn

	directory directory

	mu sync.Mutex // guards peers, which Run and LoadAll change
	// peers are the other members.
	peers map[mesh.ClusterName]*subscription
	// sorted are the same by name, or nil after a change.
	sorted []*subscription
}

// NewSubscriber makes a subscriber. [Subscriber.LoadAll], then [Subscriber.Run] come next.
func NewSubscriber(c SubscriberConfig) (*Subscriber, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	c.StaleAfter = cmp.Or(c.StaleAfter, catalog.DefaultStaleAfter)
	c.BackoffMin, c.BackoffMax = cmp.Or(c.BackoffMin, 200*time.Millisecond), cmp.Or(c.BackoffMax, 5*time.Second)
	if c.Plan == nil {
		c.Plan = fullMesh(c.Trust)
	}
	if c.Marks == nil {
		c.Marks = func() [][32]byte { return nil }
	}
	if c.Report == nil {
		c.Report = func(mesh.ClusterName) *cataloguepb.SignedReport { return nil }
	}
	if c.Reachable == nil {
		c.Reachable = func(mesh.ClusterName, bool) {}
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return &Subscriber{config: c, disk: disk{c.Dir}, again: make(chan struct{}, 1), peers: map[mesh.ClusterName]*subscription{}}, nil
}

// LoadAll verifies what is on disk by the present document and hands it out, then reports [mesh.SourceRemote] as
// synced: with every peer dead, the last known state is the state. Call it once the document is loaded, before Run.
func (s *Subscriber) LoadAll(ctx context.Context) error {
	if err := s.disk.open(); err != nil {
		return err
	}
	names, err := s.disk.names()
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := s.load(ctx, mesh.ClusterName(name)); err != nil {
			return err
		}
	}
	return s.config.Send(ctx, mesh.Synced{Source: mesh.SourceRemote})
}

// load hands out one catalogue from disk. What does not verify is removed: it would never verify again. In no federation
// nothing can be verified, and nothing is removed.
func (s *Subscriber) load(ctx context.Context, name mesh.ClusterName) error {
	if s.config.Trust() == nil {
		return nil
	}
	from, verified, ok := s.exporter(name)
	if !ok {
		return s.disk.remove(string(name))
	}
	held, err := s.stored(name, from)
	if err != nil {
		s.config.Log.Warn("ignoring an invalid stored catalogue", "peer", name, "err", err)
		return s.disk.remove(string(name))
	}
	p := s.subscription(name)
	p.verdict.pending = verified
	p.hold(held)
	p.heard = s.disk.touched(string(name))
	return p.publish(ctx)
}

// stored reads and verifies one catalogue on disk. What a member sent once may have faults that are found now.
func (s *Subscriber) stored(name mesh.ClusterName, from catalog.Exporter) (held *catalog.Holding, err error) {
	defer untrusted.Guard(s.config.Log, "catalogue on disk", string(name), &err)
	wire, err := s.disk.read(string(name))
	if err != nil {
		return nil, err
	}
	return catalog.Verify(wire, from, nil)
}

// subscription gives the peer of that name, made if it is missing.
func (s *Subscriber) subscription(name mesh.ClusterName) *subscription {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.peers[name]
	if p == nil {
		p = &subscription{
			subscriber: s, name: name, nudged: make(chan struct{}, 1), recheck: make(chan struct{}, 1), reports: make(chan struct{}, 1),
			status: PeerStatus{Cluster: name},
		}
		s.peers[name], s.sorted = p, nil
	}
	return p
}

// Run keeps streams to the members until ctx ends.
func (s *Subscriber) Run(ctx context.Context) error {
	if err := s.disk.open(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var planning sync.WaitGroup
	defer planning.Wait()
	defer cancel()
	planning.Go(func() { s.config.Plan.Run(ctx) })
	running := map[mesh.ClusterName]*runner{}
	defer func() {
		for _, r := range running {
			r.stop()
		}
	}()
	for {
		s.config.Plan.TrustChanged()
		wanted := map[mesh.ClusterName]bool{}
		if t := s.config.Trust(); t != nil {
			for _, m := range t.Members {
				wanted[m.Name] = m.Name != t.Self && s.config.Plan.Followed(m.Name)
			}
		}
		for name, r := range running {
			if !wanted[name] {
				r.stop()
				delete(running, name)
			}
		}
		if err := s.forget(ctx, wanted); err != nil && ctx.Err() == nil {
			return err
		}
		for name, other := range wanted {
			if r := running[name]; r != nil {
				poke(r.peer.recheck)
			} else if other {
				running[name] = start(ctx, s.subscription(name))
			}
		}
		select {
		case <-s.again:
		case <-ctx.Done():
			return nil
		}
	}
}

// forget withdraws the catalogues of clusters that are no longer members.
func (s *Subscriber) forget(ctx context.Context, wanted map[mesh.ClusterName]bool) error {
	s.mu.Lock()
	var gone []mesh.ClusterName
	for name := range s.peers {
		if !wanted[name] {
			gone = append(gone, name)
			delete(s.peers, name)
			s.sorted = nil
		}
	}
	s.mu.Unlock()
	for _, name := range gone {
		if err := s.disk.remove(string(name)); err != nil {
			s.config.Log.Error("cannot delete a stored catalogue", "peer", name, "err", err)
		}
		if err := s.config.Send(ctx, mesh.SetRemote{Cluster: name}); err != nil {
			return fmt.Errorf("withdraw catalogue of cluster %q: %w", name, err)
		}
	}
	return nil
}

// runner is the goroutine of one peer.
type runner struct {
	peer   *subscription
	cancel context.CancelFunc
	ended  chan struct{}
}

func start(ctx context.Context, p *subscription) *runner {
	ctx, cancel := context.WithCancel(ctx)
	r := &runner{peer: p, cancel: cancel, ended: make(chan struct{})}
	go func() {
		defer close(r.ended)
		p.run(ctx)
	}()
	return r
}

func (r *runner) stop() {
	r.cancel()
	<-r.ended
}

// TrustChanged tells that members, grants or anchors may be others. What that affects is verified again.
func (s *Subscriber) TrustChanged() { poke(s.again) }

// Reported tells that Report gives another one.
func (s *Subscriber) Reported() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.peers {
		poke(p.reports)
	}
}

// Nudge says that a member seems to be back, so that the next attempt comes at once.
func (s *Subscriber) Nudge(name mesh.ClusterName) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.peers[name]; p != nil {
		poke(p.nudged)
	}
}

// Status of every other member, by name.
func (s *Subscriber) Status() []PeerStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := slices.Grow([]PeerStatus(nil), len(s.peers))
	if s.sorted == nil {
		s.sorted = slices.SortedFunc(maps.Values(s.peers), func(a, b *subscription) int { return cmp.Compare(a.name, b.name) })
	}
	for _, p := range s.sorted {
		out = append(out, p.snapshot())
	}
	vouchForIdle(out)
	return out
}

// Held is the catalogue held of a member; nil if there is none.
func (s *Subscriber) Held(name mesh.ClusterName) *catalog.Holding {
	s.mu.Lock()
	p := s.peers[name]
	s.mu.Unlock()
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.shown
}

// SignerKey gives the key that signed the catalogue held of a member: it also verifies what the member says of itself
// in gossip. Nil if no catalogue is held.
func (s *Subscriber) SignerKey(name mesh.ClusterName) *ecdsa.PublicKey {
	return s.Held(name).SignerKey()
}

func poke(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
