package proxies

import (
	"context"
	"iter"
	"reflect"
	"sync"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/trust/rotation"
)

const (
	// pace is the shortest time between two looks of a Follower: many changes at once are seen together.
	pace = 50 * time.Millisecond
	// pacePerProxy lengthens it in a large cluster, because a look visits every proxy.
	pacePerProxy = 200 * time.Microsecond
	// askEvery is how often the registry is asked for gateways that are away.
	askEvery = 5 * time.Second
	// askFor bounds one of these questions.
	askFor = time.Second
)

// FollowerConfig says where a Follower's facts come from.
type FollowerConfig struct {
	Tracker *Tracker
	Ledger  *Ledger
	// Inherited says that the ledger began as a copy, which may lack what a predecessor issued last.
	Inherited bool
	// Trust has the roots of the present document; nil while this cluster is in no federation.
	Trust func() *mesh.Trust
	// Registered says why a proxy may not have an identity any more, as for an identity.Issuer. It is asked for gateways that
	// are away: the state does not know them.
	Registered func(context.Context, identity.Record) error
	// Handshake is how long a listener waits for the end of a handshake.
	Handshake time.Duration
	// Missing returns a message for each replica whose certificates may be missing from the ledger, given the roots and the basis
	// that proxies are to have. Call [Follower.Recheck] when the result changes. Nil: there is one replica.
	Missing func([]mesh.RootID, identity.Basis) []string
}

// Follower tells how far the proxies of this cluster are with the roots of the federation, for whoever changes these. It is
// the clock and the ears of an uptake. Use NewFollower.
type Follower struct {
	config  FollowerConfig
	changed bell.Bell
	recheck bell.Bell

	mu     sync.Mutex // guards below
	uptake uptake
	state  *world.Snapshot // that was looked at last
	trust  *mesh.Trust     // whose anchors were noted last
	news   bool            // state has something for Run
	given  rotation.Proxies
	about  goal // of given
	// inherited is made of the first complete state, if config.Inherited or after a rejoin without state.
	inherited *inheritance
	// connects are the connect time-outs of objects that ask for more than config.Handshake: there are few, if any.
	connects map[mesh.ObjectName]time.Duration
	// away are gateways that hold a certificate and are not connected; the registry is asked for them. Gone are those that it
	// does not know, until they connect.
	away  []identity.Record
	asked time.Time
	gone  map[mesh.ProxyID]bool
}

// NewFollower makes a follower; Run must be called once.
func NewFollower(c FollowerConfig) *Follower {
	return &Follower{
		config: c, uptake: uptake{reconnect: c.Tracker.config.Reconnect}, state: &world.Snapshot{},
		connects: map[mesh.ObjectName]time.Duration{}, gone: map[mesh.ProxyID]bool{},
	}
}

// Progress is how far the proxies are now. It is about the document and the issuing root that are the present ones when it
// is called, or about later ones: who reports it reads those first. It is zero while this cluster is in no federation.
func (f *Follower) Progress() rotation.Proxies {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := f.look()
	// Compared with what was given last, to whomever: one who has seen it must hear that it is over, even if all is as before.
	if !reflect.DeepEqual(f.given, now) || f.about != f.uptake.goal {
		f.given, f.about = now, f.uptake.goal
		f.changed.Ring()
	}
	return now
}

// look is Progress. Called with mu held.
func (f *Follower) look() rotation.Proxies {
	f.follow()
	trust := f.config.Trust()
	if trust == nil {
		f.uptake.due, f.away = time.Time{}, nil
		return rotation.Proxies{}
	}
	f.gives(trust)
	f.uptake.aims(trust.Roots, f.config.Tracker.config.Basis())
	var missing []string
	if f.config.Missing != nil { // before the ledger is read: a replica's certificates are recorded before it stops being missing
		missing = f.config.Missing(trust.Roots, f.uptake.goal.basis)
	}
	if f.config.Inherited && f.inherited == nil {
		missing = append(missing, "the control plane has not loaded its list of proxies yet")
	}
	now, leaves := time.Now(), f.config.Ledger.present.Load()
	out := f.uptake.look(now, f.state.Ready && f.state.Trust != nil, f.handshake(), f.holders(now, leaves))
	for _, message := range missing {
		out.Total++
		out.Laggards = sorted(append(out.Laggards, rotation.Laggard{Reason: rotation.NotAcked, Message: message}))
	}
	if now.Before(leaves.unknown) {
		lose(&out, leaves.unknown)
		f.uptake.wake(leaves.unknown)
	}
	return out
}

// Recheck makes Run compute the progress again.
func (f *Follower) Recheck() { f.recheck.Ring() }

// Doubt reports that certificates may have been issued that the ledger lacks. Each workload that is registered now counts as
// their holder until its agent reports only recorded ones.
func (f *Follower) Doubt() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.follow(); f.state.Ready {
		f.inherited = inherit(f.state, time.Now())
	}
	f.recheck.Ring()
}

// Watch gives a value at the start and whenever Progress is another, until ctx ends.
func (f *Follower) Watch(ctx context.Context) <-chan struct{} { return f.changed.Watch(ctx) }

// Run rings for who watches, until ctx ends; its error is then nil.
func (f *Follower) Run(ctx context.Context) error {
	t := f.config.Tracker
	said, kept, reissue, state := t.facts.moved.Watch(ctx), f.config.Ledger.kept.Watch(ctx), t.config.Reissue(ctx), t.config.Watch(ctx)
	recheck := f.recheck.Watch(ctx)
	var soon time.Time
	timer := time.NewTimer(0)
	defer timer.Stop()
	for at := time.Now(); ; timer.Reset(time.Until(at)) {
		select {
		case <-ctx.Done():
			return nil
		case <-said:
		case <-kept:
		case <-reissue:
		case <-recheck:
		case <-state:
			if !f.stirred() {
				continue
			}
		case <-timer.C:
			f.askGateways(ctx)
			pause := max(pace, time.Duration(f.Progress().Total)*pacePerProxy)
			at, soon = f.due(time.Now()), time.Now().Add(pause)
			if pause > pace { // each proxy has its own deadlines
				at = latest(at, soon)
			}
			continue
		}
		if soon.Before(at) {
			at = soon
		}
	}
}

// due is when time alone may change something.
func (f *Follower) due(now time.Time) time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	at := now.Add(time.Hour)
	if due := f.uptake.due; !due.IsZero() && due.Before(at) {
		at = due
	}
	if ask := f.asked.Add(askEvery); len(f.away) > 0 && ask.Before(at) {
		at = ask
	}
	return at
}

// stirred tells whether the state has changed in a way that matters here.
func (f *Follower) stirred() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.follow()
	news := f.news
	f.news = false
	return news
}

// follow takes what is new in the state, at the cost of the change. Called with mu held.
func (f *Follower) follow() {
	old, now := f.state, f.config.Tracker.config.Snapshot()
	if old == now {
		return
	}
	f.state = now
	rebuilt := now.Trust != nil && now.Trust.Rebuilt != 0 // the ledger was lost with the key, and its proxies may still run
	if (f.config.Inherited || rebuilt) && f.inherited == nil && now.Ready {
		f.inherited = inherit(now, time.Now())
	}
	if now.Trust != nil {
		f.gives(now.Trust)
	}
	f.news = f.news || old.Trust != now.Trust || old.Ready != now.Ready
	for name := range immutable.Diff(old.Workloads, now.Workloads) {
		if (old.Workloads.At(name) == nil) != (now.Workloads.At(name) == nil) {
			f.news = true // who is registered
			break
		}
	}
	for name := range immutable.Diff(old.Objects, now.Objects) {
		var connect time.Duration
		if o := now.Objects.At(name); o != nil {
			connect = connectOf(*o)
		}
		if before := f.connects[name]; connect <= f.config.Handshake && before == 0 || connect == before {
			continue
		}
		f.news = true
		if delete(f.connects, name); connect > f.config.Handshake {
			f.connects[name] = connect
		}
	}
}

// gives notes the anchors of trust. Called with mu held.
func (f *Follower) gives(trust *mesh.Trust) {
	if trust != f.trust {
		f.trust = trust
		f.uptake.gives(trust)
	}
}

// connectOf is the longest connect time-out that an object asks for. Rules of other clusters ask for no more than a listener
// waits (config.Producer).
func connectOf(object any) (longest time.Duration) {
	o, ok := object.(*rule.Object)
	if !ok || o.Policy == nil {
		return 0
	}
	of := func(s rule.Settings) {
		if s.Pool == nil {
			return
		}
		for _, part := range []rule.Fragment{s.Pool.HTTP, s.Pool.TCP} {
			var c clusterv3.Cluster
			if proto.Unmarshal(part, &c) == nil { // it was encoded by package config
				longest = max(longest, c.GetConnectTimeout().AsDuration())
			}
		}
	}
	all := o.Policy.All()
	for _, s := range o.Policy.Subsets {
		all = append(all, s.All()...)
	}
	for _, s := range all {
		of(s)
	}
	return longest
}

// handshake is how long a handshake may take, at its client or at its server. Called with mu held.
func (f *Follower) handshake() time.Duration {
	longest := f.config.Handshake
	for _, connect := range f.connects {
		longest = max(longest, connect)
	}
	return longest
}

// holders are the proxies that hold a certificate and are still registered. Before the state is complete nobody is missing
// from it. Called with mu held.
func (f *Follower) holders(now time.Time, l *leaves) iter.Seq[holder] {
	all := f.config.Tracker.facts.all()
	f.away, l = nil, f.inherited.beside(l, f.state, all, now)
	if f.config.Inherited {
		l = withConnected(l, all, now)
	}
	return func(yield func(holder) bool) {
		for id, of := range l.of.All() {
			said, connected := all[id.Workload()]
			h := holder{leaves: *of, connected: connected, secrets: said.secrets()}
			switch {
			case now.After(h.end()):
				continue
			case id.Kind == mesh.EastWest && connected:
				delete(f.gone, id)
			case id.Kind == mesh.EastWest && f.gone[id]:
				continue
			case id.Kind == mesh.EastWest:
				f.away = append(f.away, h.leaves[0].Record)
			case f.state.Ready && f.state.Workloads.At(id.Workload()) == nil:
				continue
			}
			if !yield(h) {
				return
			}
		}
	}
}

// askGateways asks the registry which of the gateways that are away are none any more.
func (f *Follower) askGateways(ctx context.Context) {
	f.mu.Lock()
	away := f.away
	if time.Since(f.asked) < askEvery {
		away = nil
	}
	if len(away) > 0 {
		f.asked = time.Now()
	}
	f.mu.Unlock()
	for _, r := range away {
		asking, cancel := context.WithTimeout(ctx, askFor)
		err := f.config.Registered(asking, r)
		cancel()
		if status.Code(err) == codes.PermissionDenied {
			f.mu.Lock()
			f.gone[r.ProxyID] = true
			f.mu.Unlock()
		}
	}
}
