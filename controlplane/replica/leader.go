package replica

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/proxies/proxyserver"
	"isthmus.dev/isthmus/controlplane/replica/mirror"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/identity"
)

// Config of a Leader or a Follower. Serving.Replicas must be set.
type Config struct {
	State   *mirror.State
	Server  *proxyserver.Server
	Serving platform.Serving
	Log     *slog.Logger
}

// Leader serves the other replicas.
type Leader struct {
	config Config
	server LinkServer
	gaps   gaps

	mu      sync.Mutex // guards members
	members map[string]*member
}

// NewLeader returns a Leader. Until it runs, it assumes that it lacks information.
func NewLeader(c Config) *Leader {
	return &Leader{config: c, members: map[string]*member{}, gaps: newGaps()}
}

// Listener returns a listener for the connections of [Follower.Dial].
func (l *Leader) Listener(protocol string) net.Listener { return l.server.Listener(protocol) }

// Run announces this replica as the leader and serves the others until ctx ends. It fails if a successor dismisses it.
func (l *Leader) Run(ctx context.Context, proxies *proxyserver.Leader, announce func(context.Context, []byte) error) error {
	self := NewAnnouncement(l.config.Serving.Replicas.Self())
	listener, err := transport.ListenTCP(ctx, self.Address.String())
	if err != nil {
		return fmt.Errorf("listen for the other replicas: %w", err)
	}
	streams, calls, notices := l.server.Listener(protocolStream), l.server.Listener(protocolRelay), l.server.Listener(ProtocolDismiss)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return l.server.Serve(ctx, listener, self, l.config.Log) })
	group.Go(func() error { return transport.Serve(ctx, newRelayServer(proxies.Call, l.config.Log), calls) })
	group.Go(func() error { l.gaps.run(ctx, proxies.Follower); return nil })
	group.Go(func() error { dismiss(ctx, l.announce(ctx, self, announce)); return nil })
	group.Go(func() error { return l.awaitDismissal(ctx, notices) })
	group.Go(func() error {
		l.awaitReady(ctx)
		for backoff.Sleep(ctx, heartbeat) {
			proxies.Port.SetShare(l.share())
		}
		return nil
	})
	group.Go(func() error {
		defer context.AfterFunc(ctx, func() { streams.Close() })()
		for {
			conn, err := streams.Accept()
			if err != nil {
				return nil // it fails only when closed
			}
			group.Go(func() error { l.serve(ctx, proxies, conn); return nil })
		}
	})
	return group.Wait()
}

// awaitReady marks this replica as serving once its state is complete.
func (l *Leader) awaitReady(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for range l.config.State.Watch(ctx) {
		if l.config.State.Snapshot().Ready {
			l.config.Serving.Replicas.SetServing(true)
			return
		}
	}
}

// announce retries until it succeeds, and returns the earlier leaders.
// The followers of an earlier leader may be unknown to this one, so they count as silent.
func (l *Leader) announce(ctx context.Context, self Announcement, store func(context.Context, []byte) error) (predecessors []Announcement) {
	first := true
	for wait := (backoff.Backoff{Min: 100 * time.Millisecond, Max: 2 * time.Second}); ctx.Err() == nil; wait.Wait(ctx) {
		earlier, err := l.config.Serving.Replicas.Announcement(ctx)
		first = first && len(earlier) == 0
		var encoded []byte
		if err == nil {
			encoded, predecessors, err = self.Succeed(earlier)
		}
		if err == nil {
			err = store(ctx, encoded)
		}
		if err == nil {
			l.gaps.announced(first)
			return predecessors
		} else if ctx.Err() == nil {
			l.config.Log.Warn("cannot announce this leader, so the other replicas cannot follow it", "err", err)
		}
	}
	return nil
}

// dismiss tells earlier leaders that they have been replaced. One that cannot reach the store has no other way to learn it, and would
// keep its proxies and its connections to other clusters. The announcement's write was fenced, so none of them can be the leader.
func dismiss(ctx context.Context, predecessors []Announcement) {
	ctx, cancel := context.WithTimeout(ctx, dismissFor)
	defer cancel()
	var calls sync.WaitGroup
	for _, p := range predecessors {
		calls.Go(func() { p.Dismiss(ctx) })
	}
	calls.Wait()
}

// awaitDismissal returns an error when a successor connects, and nil when ctx ends.
func (l *Leader) awaitDismissal(ctx context.Context, notices net.Listener) error {
	defer notices.Close()
	defer context.AfterFunc(ctx, func() { notices.Close() })()
	conn, err := notices.Accept()
	if err != nil {
		return nil // it fails only when closed
	}
	defer conn.Close()
	// The proxies leave first, because the shutdown waits for writes to a store that may be unreachable.
	l.config.Serving.Replicas.SetServing(false)
	l.config.Server.Port.Close(ctx)
	return hint.Wrap(hint.Code(fmt.Errorf("this replica is no longer the leader: its successor has connected from %s", conn.RemoteAddr()), "not_leader"),
		"this replica follows the new leader after a restart; if this recurs, check the connection to the registry and the machine's load")
}

// serve handles one follower's stream until it ends.
func (l *Leader) serve(ctx context.Context, proxies *proxyserver.Leader, conn net.Conn) {
	defer conn.Close()
	s := newStream[report, update](conn)
	first, err := s.receive()
	if err != nil || first.Hello == nil || first.Hello.Name == "" {
		l.config.Log.Warn("a replica did not introduce itself", "peer", conn.RemoteAddr().String(), "err", err)
		return
	}
	if err := version.Check("replica "+first.Hello.Name, cmp.Or(first.Hello.Release, version.Unannounced)); err != nil {
		l.config.Log.Error("rejected a replica", "err", err, "hint", hint.Of(err))
		return
	}
	m := newMember(l, proxies, s, *first.Hello)
	l.add(m)
	l.config.Log.Info("replica connected", "replica", m.Name)
	err = m.run(ctx)
	if ctx.Err() == nil {
		m.leave(err)
	}
	l.mu.Lock()
	delete(l.members, m.Name)
	l.mu.Unlock()
	close(m.gone)
	proxies.Follower.Recheck()
}

// add registers a member, after the previous one of its name has left.
func (l *Leader) add(m *member) {
	for {
		l.mu.Lock()
		old := l.members[m.Name]
		if old == nil {
			l.members[m.Name] = m
		}
		l.mu.Unlock()
		if old == nil {
			l.gaps.returned(m.hello)
			return
		}
		old.stream.Close()
		<-old.gone
	}
}

func (l *Leader) all() []*member {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.SortedFunc(maps.Values(l.members), func(a, b *member) int { return strings.Compare(a.Name, b.Name) })
}

// Missing is proxies.FollowerConfig.Missing.
func (l *Leader) Missing(roots []mesh.RootID, basis identity.Basis) []string {
	// A replica moves between the gaps and the members, and is added to one before it leaves the other.
	missing := l.gaps.messages()
	for _, m := range l.all() {
		if applied := m.applied.Load(); applied == nil || applied.Basis != basis || !slices.Equal(applied.Roots, roots) {
			missing = append(missing, "control plane replica "+m.Name+" has not acknowledged the root CAs")
		}
	}
	missing = append(missing, l.gaps.messages()...)
	slices.Sort(missing)
	return slices.Compact(missing)
}

// Serving returns the number of other replicas that accept proxies.
func (l *Leader) Serving() (n int) {
	for _, m := range l.all() {
		if m.serving.Load() {
			n++
		}
	}
	return n
}

// followerShares is how many of the leader's shares a follower gets. The leader also stores the metrics and traces of all proxies,
// which costs about a quarter of what serving them does.
const followerShares = 2

// share returns the number of proxies that the leader should have.
func (l *Leader) share() int {
	total, shares := 0, followerShares*l.Serving()+1
	for _, n := range l.config.Server.XDS.Connected() {
		total += n
	}
	return max((total+shares-1)/shares, 1)
}

// Ask is proxies.Inspector.Ask for the proxies of all replicas.
func (l *Leader) Ask(ctx context.Context, proxy mesh.ProxyID, q *workloadpb.Question, take func([]byte) error) error {
	local := l.config.Server.Inspector
	for _, m := range l.all() {
		if local.Connected(proxy) {
			break
		}
		if answered, err := m.ask(ctx, proxy, q, take); answered {
			return err
		}
	}
	return local.Ask(ctx, proxy, q, take)
}

// Check lists the replicas and their numbers of proxies.
func (l *Leader) Check() health.Check {
	name, _ := l.config.Serving.Replicas.Self()
	connected := l.config.Server.XDS.Connected()
	list := []string{fmt.Sprintf("%s (leader) %d", name, connected[""])}
	for _, m := range l.all() {
		list = append(list, fmt.Sprintf("%s %d", m.Name, connected[m.Name]))
	}
	return health.Check{ID: "replicas", Status: health.OK, Message: "proxies per control plane replica: " + strings.Join(list, ", ")}
}
