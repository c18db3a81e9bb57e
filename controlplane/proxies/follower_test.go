package proxies

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/trust/rotation"
)

// following is a Follower with its sources, in fake time; what gRPC and the disk would bring is set by hand.
type following struct {
	t        *testing.T
	owner    *world.Owner
	follower *Follower
	tracker  *Tracker
	ledger   *Ledger
	trust    atomic.Pointer[mesh.Trust]
	reissue  bell.Bell
	news     <-chan struct{}
	away     atomic.Bool // the registry does not know gateways
}

func (f *following) send(updates ...mesh.Update) {
	f.t.Helper()
	if err := f.owner.Send(f.t.Context(), updates...); err != nil {
		f.t.Fatal(err)
	}
}

// given is a certificate that was issued to a proxy now, for an hour.
func (f *following) given(id mesh.ProxyID) {
	f.t.Helper()
	now := f.ledger.present.Load()
	next, err := now.add(Leaf{Number: now.next, Issued: identity.Issued{
		Serial: id.Instance, NotAfter: time.Now().Add(time.Hour), Record: identity.Record{ProxyID: id, Account: "a"},
	}}, time.Now())
	if err != nil {
		f.t.Fatal(err)
	}
	f.ledger.present.Store(&next)
	f.ledger.kept.Ring()
}

// says has an agent say that its Envoy has everything.
func (f *following) says(id mesh.ProxyID) {
	f.tracker.facts.open(id.Workload(), id.Kind, 1)
	f.tracker.facts.set(id.Workload(), 1, Facts{Secrets: &Secrets{Anchors: sha256.Sum256(f.trust.Load().AnchorPEM), Serial: id.Instance}})
}

// expect waits until nothing goes on, and tells whether Watch has rung and what there is then.
func (f *following) expect(why string, after time.Duration, rung bool, total, drained, away int) {
	f.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	got := false
	select {
	case <-f.news:
		got = true
	default:
	}
	p := f.follower.Progress()
	if got != rung || p.Total != total || p.Drained != drained || p.Away != away {
		f.t.Errorf("%s: rung %v, total %d, drained %d, away %d; want %v, %d, %d, %d\n%+v", why, got, p.Total, p.Drained, p.Away, rung, total, drained, away, p)
	}
}

func connecting(connect time.Duration) mesh.SetObject {
	name := mesh.ObjectName{Kind: "DestinationRule", Namespace: "shop", Name: "slow"}
	pool := &rule.Part{TCP: rule.Encode(resilience.Pool(connect, nil))}
	return mesh.SetObject{Name: name, Value: &rule.Object{Name: name, Policy: &rule.Policy{
		Origin: rule.Origin{Object: name}, Host: "reviews.shop.svc.cluster.local", Subsets: []rule.Subset{{Settings: rule.Settings{Pool: pool}}},
	}}}
}

func follow(t *testing.T, inherited bool) *following {
	ctx, cancel := context.WithCancel(t.Context())
	f := &following{t: t, owner: world.New(world.Config{})}
	f.trust.Store(&mesh.Trust{Self: "east", Federation: "fed.test", AnchorPEM: []byte("a"), Roots: []mesh.RootID{rootA}})
	f.tracker = New(Config{Snapshot: f.owner.Snapshot, Watch: f.owner.Watch, Reissue: f.reissue.Watch, Basis: func() identity.Basis { return identity.Basis{} }})
	var err error
	if f.ledger, err = OpenLedger(t.TempDir(), slog.New(slog.DiscardHandler), nil); err != nil {
		t.Fatal(err)
	}
	f.follower = NewFollower(FollowerConfig{
		Tracker: f.tracker, Ledger: f.ledger, Inherited: inherited, Trust: f.trust.Load, Handshake: 5 * time.Second,
		Registered: func(context.Context, identity.Record) error {
			if f.away.Load() {
				return status.Error(codes.PermissionDenied, "not registered")
			}
			return status.Error(codes.Unavailable, "nobody knows")
		},
	})
	var running sync.WaitGroup
	running.Go(func() { _ = f.owner.Run(ctx) })
	running.Go(func() {
		if err := f.follower.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() { cancel(); running.Wait() })
	f.news = f.follower.Watch(ctx)
	return f
}

// TestInherited: a rotation waits for a sidecar that a predecessor may have given a certificate, though the ledger has none.
func TestInherited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := follow(t, true)
		f.expect("before the state is complete anybody may be there", pace, true, 1, 0, 0)
		pod := func(name string, bare bool) mesh.Update {
			return mesh.SetWorkload{Workload: &mesh.Workload{Name: mesh.WorkloadName{Namespace: "shop", Name: name}, Bare: bare, Address: netip.MustParseAddr("10.0.0.1")}}
		}
		f.send(pod("one", false), pod("silent", false), pod("bare", true), mesh.SetTrust{Trust: f.trust.Load()}, mesh.Synced{Source: mesh.SourceRegistry},
			mesh.Synced{Source: mesh.SourceRemote}, mesh.Synced{Source: mesh.SourceTrust}, mesh.Synced{Source: mesh.SourceAllocated}, mesh.Synced{Source: mesh.SourceKeys})
		f.expect("each sidecar may hold one", time.Minute, true, 2, 0, 2)
		f.send(pod("later", false))
		one := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "one"}
		f.says(one)
		f.expect("one shows a certificate that is not recorded", time.Minute, true, 2, 0, 1)
		f.given(one)
		f.expect("now it is", time.Minute, true, 2, 1, 1)
		f.expect("the other counts until any would have ended", ca.WorkloadLeafLife, true, 0, 0, 0)
	})
}

func TestFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := follow(t, false)

		one := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "one"}
		gateway := mesh.ProxyID{Kind: mesh.EastWest, Namespace: mesh.SystemNamespace, Instance: "gateway"}
		f.expect("alone", pace, true, 0, 0, 0) // a watcher's first
		f.given(one)
		f.given(gateway)
		f.expect("the state is not complete: nobody is missing from it, and nobody away", time.Hour-time.Minute, true, 2, 0, 0)
		f.given(one)
		f.given(gateway)
		f.send(mesh.SetWorkload{Workload: &mesh.Workload{Name: one.Workload()}}, mesh.SetTrust{Trust: f.trust.Load()}, mesh.Synced{Source: mesh.SourceRegistry},
			mesh.Synced{Source: mesh.SourceRemote}, mesh.Synced{Source: mesh.SourceTrust}, mesh.Synced{Source: mesh.SourceAllocated}, mesh.Synced{Source: mesh.SourceKeys})
		f.expect("agents have their time to come back", 14*time.Second, true, 2, 0, 0)
		f.says(one)
		f.expect("the gateway does not", 2*time.Second, true, 2, 0, 1)
		f.expect("one drains", 2*time.Second, false, 2, 0, 1)
		f.expect("who waits is told when it has", 3*time.Second, true, 2, 1, 1)
		f.away.Store(true)
		f.expect("a gateway that is not registered any more is not waited for", askEvery, true, 1, 1, 0)
		f.says(gateway)
		f.expect("but when it is there it counts", 5*time.Second+pace, true, 2, 2, 0)
		f.expect("a steady mesh is silent", time.Minute, false, 2, 2, 0)

		f.send(mesh.SetHealth{Name: one.Workload(), Ready: true})
		f.expect("health is no news", time.Second, false, 2, 2, 0)
		f.send(connecting(20 * time.Minute))
		f.expect("connections of a rule may take longer", time.Second, true, 2, 0, 0)
		f.send(connecting(20 * time.Second))
		f.expect("not as long any more", time.Second, true, 2, 2, 0)
		f.trust.Store(&mesh.Trust{Self: "east", Federation: "fed.test", AnchorPEM: []byte("ab"), Roots: []mesh.RootID{rootA, rootB}})
		if p := f.follower.Progress(); p.Acked != 0 || p.Drained != 0 {
			t.Errorf("asked between a document and the news of it: %+v", p)
		}
		<-f.news // who has asked
		f.says(one)
		f.says(gateway)
		f.reissue.Ring()
		f.expect("they drain anew, for as long as the rule says", 6*time.Second, true, 2, 0, 0)
		f.send(mesh.SetObject{Name: connecting(0).Name})
		f.expect("it is gone", time.Second, true, 2, 2, 0)
		f.send(mesh.DeleteWorkload{Name: one.Workload()})
		f.expect("a workload that is not registered any more is not waited for", time.Second, true, 1, 1, 0)

		damaged := *f.ledger.present.Load()
		damaged.unknown, damaged.aside = time.Now().Add(time.Minute), "x"
		f.ledger.present.Store(&damaged)
		f.ledger.kept.Ring()
		f.expect("what a damaged ledger has lost may be in use", time.Second, true, 2, 1, 1)
		f.expect("until its time", time.Minute, true, 1, 1, 0)
		f.trust.Store(nil)
		if p := f.follower.Progress(); fmt.Sprint(p) != fmt.Sprint(rotation.Proxies{}) {
			t.Errorf("in no federation: %+v", p)
		}
	})
}
