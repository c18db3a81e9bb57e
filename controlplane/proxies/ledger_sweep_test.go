package proxies

import (
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

func TestShortLivedPodsDoNotFillTheLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, err := OpenLedger(t.TempDir(), slog.New(slog.DiscardHandler), nil)
		if err != nil {
			t.Fatal(err)
		}
		var state atomic.Pointer[world.Snapshot]
		state.Store(&world.Snapshot{})
		l.ForgetDeleted(state.Load)
		go l.Run(t.Context())
		issue := func(name string, kind mesh.ProxyKind) { // without the disk, which would take most of the test's time
			e := issued(name, time.Now().Add(ca.WorkloadLeafLife+time.Hour).Unix())
			e.Kind = kind
			next, err := l.present.Load().add(Leaf{Issued: e}, time.Now())
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			l.present.Store(&next)
		}
		issue("server", mesh.Sidecar)
		issue("gateway", mesh.EastWest)
		if time.Sleep(2 * sweepEvery); len(l.Leaves()) != 2 {
			t.Fatalf("the ledger has %v before the state is loaded, want both certificates", l.Leaves())
		}
		server, loaded := issued("server", 0).Workload(), &world.Snapshot{Ready: true}
		loaded.Workloads = loaded.Workloads.With(map[mesh.WorkloadName]*mesh.Workload{server: {Name: server}})
		state.Store(loaded)
		issue("deleted-edge", mesh.Edge)

		for minute := range 12 * 60 {
			synctest.Wait() // for the sweep
			for i := range 100 {
				issue(fmt.Sprintf("job-%d-%d", minute, i), mesh.Sidecar)
			}
			time.Sleep(time.Minute)
		}
		if time.Sleep(2 * sweepEvery); len(l.Leaves()) != 2 {
			t.Errorf("the ledger has %d certificates, want those of the server and the gateway", len(l.Leaves()))
		}
	})
}

func TestSweepSparesWorkloadsThatOnlyAFollowerHasSeen(t *testing.T) {
	l := &Ledger{now: time.Now, state: func() *world.Snapshot { return &world.Snapshot{Ready: true} }}
	e := issued("new", time.Now().Add(time.Hour).Unix())
	e.Kind = mesh.Sidecar
	present, err := leaves{}.add(Leaf{Issued: e}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	l.present.Store(&present)
	for i, want := range []bool{true, false} {
		if l.sweep(); l.Has(e) != want {
			t.Errorf("after sweep %d: recorded is %v", i+1, !want)
		}
	}
}
