package replica

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	statuspb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/controlplane/proxies/proxyserver"
	"isthmus.dev/isthmus/controlplane/replica/mirror"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/identity"
)

const (
	// slowUpdates is the interval at which the leader sends what is not urgent: the share and the hosts of workloads.
	slowUpdates = 2 * time.Second
	// ledgerBatch is the number of certificates that are recorded at once, which the ledger writes together.
	ledgerBatch = 256
	// lateCounts is the period beyond which the metrics store is told when a batch began, so that its rates are not too high.
	lateCounts = 5 * time.Second
)

var errGoodbye = errors.New("the replica has shut down")

// member is the leader's end of one follower's stream.
type member struct {
	hello
	leader  *Leader
	proxies *proxyserver.Leader
	stream  *stream[report, update]
	gone    chan struct{} // closed when the leader has removed it
	applied atomic.Pointer[goal]
	serving atomic.Bool
	clock   atomic.Int64  // of the last report
	ordered chan struct{} // of capacity 1

	sessions map[uint64]healthSession // owned by receive, then by leave

	mu        sync.Mutex // guards the following
	orders    []order
	agents    map[mesh.ProxyID]int // the number of health streams of each
	questions map[uint64]chan *answer
	asked     uint64
}

type healthSession struct {
	proxies.Session
	proxy mesh.ProxyID
}

func newMember(l *Leader, p *proxyserver.Leader, s *stream[report, update], h hello) *member {
	return &member{
		hello: h, leader: l, proxies: p, stream: s, gone: make(chan struct{}), ordered: make(chan struct{}, 1),
		sessions: map[uint64]healthSession{}, agents: map[mesh.ProxyID]int{}, questions: map[uint64]chan *answer{},
	}
}

// run serves the stream and returns why it ended.
func (m *member) run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	defer context.AfterFunc(ctx, func() { m.stream.Close() })()
	var received error // takes precedence, because a follower closes the stream after its goodbye
	group.Go(func() error { received = m.receive(ctx); return received })
	group.Go(func() error { return m.feed(ctx) })
	group.Go(func() error {
		return m.stream.beat(ctx.Done(), func() *update {
			return &update{Confirmed: time.Duration(m.clock.Load()), LedgerNearLimit: m.proxies.Ledger.NearLimit() != nil}
		})
	})
	if hub := m.proxies.Tap(); hub != nil {
		group.Go(func() error {
			hub.SendWishes(ctx, func(w *tappb.Wishes) error {
				encoded, err := proto.Marshal(w)
				if err != nil {
					return err
				}
				return m.stream.send(&update{Wishes: encoded, HasWishes: true})
			})
			return nil
		})
	}
	if err := group.Wait(); !errors.Is(received, errGoodbye) {
		return err
	}
	return received
}

// leave removes what the follower has reported.
func (m *member) leave(cause error) {
	var grace time.Duration
	if log := m.leader.config.Log; errors.Is(cause, errGoodbye) {
		log.Info("replica shut down", "replica", m.Name)
	} else {
		log.Warn("lost the connection to a replica", "replica", m.Name, "err", cause)
		m.leader.gaps.lost(m.hello)
		grace = lostGrace
	}
	for _, s := range m.sessions {
		s.Close(grace)
	}
	m.proxies.XDS.Drop(m.Name)
}

// feed sends the leader's state once it is complete, and then its changes, until ctx ends.
func (m *member) feed(ctx context.Context) error {
	state := m.leader.config.State
	changed, basis, machines, ticks := state.Watch(ctx), m.proxies.WatchBasis(ctx), m.proxies.Machines.Watch(ctx), time.Tick(slowUpdates)
	var sent sentState
	for {
		authority, slow := false, false
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-m.ordered:
		case <-basis:
			authority = true
		case <-machines:
			authority = true
		case <-ticks:
			authority, slow = true, true
		}
		snapshot := state.Snapshot()
		if !snapshot.Ready {
			continue
		}
		u, err := m.next(&sent, snapshot, authority, slow)
		if err == nil && (u.Complete || slow || len(u.Authority)+len(u.Changes)+len(u.Orders) > 0) {
			err = m.stream.send(u)
		}
		if err != nil {
			return err
		}
	}
}

// sentState is what a follower has.
type sentState struct {
	snapshot  *world.Snapshot // nil before the first update
	authority []byte
	siblings  map[string][]mesh.Host
}

// next returns the next update and records it in sent.
func (m *member) next(sent *sentState, snapshot *world.Snapshot, authority, slow bool) (u *update, err error) {
	u = &update{Complete: sent.snapshot == nil}
	if u.Complete {
		sent.snapshot = &world.Snapshot{}
	}
	if authority || u.Complete || sent.snapshot.Trust != snapshot.Trust {
		encoded, err := encodeAuthority(m.proxies)
		if err != nil {
			return nil, err
		}
		if !bytes.Equal(encoded, sent.authority) {
			u.Authority, sent.authority = encoded, encoded
		}
	}
	if slow || u.Complete {
		siblings := m.proxies.XDS.Siblings()
		u.Share, u.Siblings, sent.siblings = followerShares*m.leader.share(), diffSiblings(sent.siblings, siblings), siblings
	}
	m.mu.Lock()
	u.Orders, m.orders = m.orders, nil
	m.mu.Unlock()
	u.Changes, err = mirror.Diff(sent.snapshot, snapshot, m.leader.config.Serving.KubeletHealth)
	sent.snapshot = snapshot
	return u, err
}

func diffSiblings(old, next map[string][]mesh.Host) map[string][]mesh.Host {
	changes := map[string][]mesh.Host{}
	for _, of := range []map[string][]mesh.Host{old, next} {
		for name := range of {
			if !slices.Equal(old[name], next[name]) {
				changes[name] = next[name]
			}
		}
	}
	return changes
}

// receive handles reports until the stream ends.
func (m *member) receive(ctx context.Context) error {
	for {
		r, err := m.stream.receive()
		if err != nil {
			return err
		}
		m.clock.Store(max(m.clock.Load(), int64(r.Clock)))
		record(ctx, m.proxies, r.Issued)
		if r.Applied != nil {
			m.applied.Store(r.Applied)
			m.proxies.Follower.Recheck()
		}
		for _, e := range r.Health {
			if err := m.health(e); err != nil {
				return err
			}
		}
		if len(r.XDS) > 0 {
			m.proxies.XDS.Import(m.Name, r.XDS)
		}
		m.telemetry(r)
		if r.Answer != nil {
			m.deliver(r.Answer)
		}
		if r.Serving || r.Draining {
			m.serving.Store(!r.Draining)
		}
		if r.Goodbye {
			return errGoodbye
		}
	}
}

// record adds a follower's certificates to the ledger. They are in use already, so a failure puts the workloads in doubt.
func record(ctx context.Context, l *proxyserver.Leader, issued []identity.Issued) {
	var group errgroup.Group
	group.SetLimit(ledgerBatch)
	for _, e := range issued {
		if !l.Ledger.Has(e) {
			group.Go(func() error { return l.Keep(ctx, e) })
		}
	}
	if group.Wait() != nil {
		l.Follower.Doubt()
	}
}

func (m *member) health(e healthEvent) error {
	s, open := m.sessions[e.Stream]
	switch {
	case e.Proxy != nil && !open:
		session := m.proxies.Tracker.Sink(m.Name)(*e.Proxy, func(o proxies.Order) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.orders = append(m.orders, order{Stream: e.Stream, Order: o})
			wake(m.ordered)
		})
		m.sessions[e.Stream] = healthSession{Session: session, proxy: *e.Proxy}
		m.countAgent(*e.Proxy, 1)
	case e.Proxy != nil || !open:
		return errors.New("health events are out of order")
	case e.Closed:
		s.Close(0)
		delete(m.sessions, e.Stream)
		m.countAgent(s.proxy, -1)
	default:
		r := &workloadpb.HealthReport{}
		if err := proto.Unmarshal(e.Report, r); err != nil {
			return err
		}
		s.Report(r)
	}
	return nil
}

func (m *member) countAgent(proxy mesh.ProxyID, by int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.agents[proxy] += by; m.agents[proxy] == 0 {
		delete(m.agents, proxy)
	}
}

func (m *member) telemetry(r *report) {
	if r.Counts != nil {
		r.Counts.addTo(m.proxies)
	}
	for _, encoded := range r.Tap {
		if told, hub := (&tappb.Told{}), m.proxies.Tap(); hub != nil && proto.Unmarshal(encoded, told) == nil {
			hub.Hand(told)
		}
	}
}

func (c *counts) addTo(l *proxyserver.Leader) {
	l.AddLost(c.Lost)
	if c.Cluster == "" {
		return
	}
	now := time.Now()
	if c.Period > lateCounts {
		l.Heard(now.Add(-c.Period), c.Cluster)
	}
	if c.Open != nil {
		l.SetOpen(now, *c.Open)
	}
	l.Heard(now, c.Cluster)
	for series, n := range c.Rows {
		l.Add(now, c.Cluster, series, n)
	}
}

// ask is proxies.Inspector.Ask on the follower, which limits its time. It reports false if the follower does not have the proxy.
func (m *member) ask(ctx context.Context, proxy mesh.ProxyID, q *workloadpb.Question, take func([]byte) error) (answered bool, err error) {
	encoded, err := proto.Marshal(q)
	if err != nil {
		return true, err
	}
	answers := make(chan *answer, 1)
	m.mu.Lock()
	m.asked++
	id, connected := m.asked, m.agents[proxy] > 0
	m.questions[id] = answers
	m.mu.Unlock()
	defer m.deliver(&answer{ID: id}) // removes the question
	if !connected || m.stream.send(&update{Question: &question{ID: id, Proxy: proxy, Question: encoded}}) != nil {
		return false, nil
	}
	select {
	case <-ctx.Done():
		return true, ctx.Err()
	case <-m.gone:
		return false, nil
	case a := <-answers:
		return true, a.open(take)
	}
}

func (m *member) deliver(a *answer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if waiting := m.questions[a.ID]; waiting != nil {
		waiting <- a
		delete(m.questions, a.ID)
	}
}

// open passes the answer's parts to take, or returns its error.
func (a *answer) open(take func([]byte) error) error {
	if len(a.Error) > 0 {
		failure := &statuspb.Status{}
		if err := proto.Unmarshal(a.Error, failure); err != nil {
			return err
		}
		return rpcerror.Error(status.ErrorProto(failure))
	}
	for _, part := range a.Parts {
		if err := take(part); err != nil {
			return err
		}
	}
	return nil
}
