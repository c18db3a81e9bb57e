package proxies

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/identity"
)

func TestHealthFollowsAnAgentAcrossReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		owner, id := world.New(world.Config{}), mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "one"}
		tracker := New(Config{Snapshot: owner.Snapshot, Watch: owner.Watch, Send: owner.Send})
		go func() { _ = owner.Run(t.Context()) }()
		go func() { _ = tracker.Run(t.Context()) }()
		if err := owner.Send(t.Context(), mesh.SetWorkload{Workload: &mesh.Workload{Name: id.Workload()}}); err != nil {
			t.Fatal(err)
		}
		open := func(replica string, ready bool) Session {
			s := tracker.Sink(replica)(id, func(Order) {})
			s.Report(&workloadpb.HealthReport{Ready: ready})
			return s
		}
		expect := func(why string, after time.Duration, ready bool) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if got := owner.Snapshot().Workloads.At(id.Workload()).Ready; got != ready {
				t.Errorf("%s: ready is %v", why, got)
			}
		}
		live := open("a", true)
		stale := open("b", false)
		stale.Close(0)
		expect("a thawed replica repeated a stream that had ended", time.Minute, true)
		stale = open("b", false)
		live.Report(&workloadpb.HealthReport{Ready: true})
		expect("the stream with the latest report counts", 0, true)
		stale.Close(0)
		open("a", false).Close(0)
		expect("a copy of its machine connected to the same replica, and left", time.Minute, true)
		live.Close(time.Minute)
		expect("its replica was lost", time.Minute, true)
		expect("the agent did not return", 3*time.Second, false)

		stale, live = open("a", true), open("b", true)
		live.Close(time.Minute)
		expect("it moved to a replica that was then lost", time.Second, true)
		stale.Close(0)
		expect("the stream that it had left timed out", time.Minute, true)
		expect("the agent did not return to another replica", 2*time.Second, false)

		live, stale = open("a", true), open("b", true)
		stale.Close(time.Minute)
		live.Report(&workloadpb.HealthReport{Ready: true})
		live.Close(0)
		expect("it reported after the other replica was lost, and then died", 3*time.Second, false)
	})
}

func TestUnrecordedCertificatesAreRenewed(t *testing.T) {
	var orders []string
	s := &session{order: func(o Order) { orders = append(orders, o.Unrecorded) }, tracker: &Tracker{config: Config{
		Recorded: func(_ mesh.WorkloadName, s *Secrets) bool { return s.Serial != "unknown" && len(s.Application) == 0 },
	}}}
	for _, secrets := range []Secrets{
		{Serial: "1"}, {Serial: "2", Application: []string{"unknown"}}, {Serial: "3", Application: []string{"unknown"}}, {Serial: "unknown"},
	} {
		s.checkRecorded(&secrets)
	}
	if want := []string{"2", "unknown"}; !slices.Equal(orders, want) {
		t.Errorf("got orders %q, want %q", orders, want)
	}
}

func TestRotationWaitsForMissingReplicasAndDoubtedWorkloads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := follow(t, true)
		f.send(mesh.SetTrust{Trust: f.trust.Load()})
		for _, source := range mesh.Sources {
			f.send(mesh.Synced{Source: source})
		}
		f.expect("no workloads", time.Minute, true, 0, 0, 0)
		missing := func(messages ...string) {
			f.follower.mu.Lock()
			defer f.follower.mu.Unlock()
			f.follower.config.Missing = func([]mesh.RootID, identity.Basis) []string { return messages }
			f.follower.Recheck()
		}
		missing("a is silent")
		id := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "new"}
		f.send(mesh.SetWorkload{Workload: &mesh.Workload{Name: id.Workload(), Address: netip.MustParseAddr("10.0.0.1")}})
		f.expect("the replica counts", time.Minute, true, 1, 0, 0)
		f.follower.Doubt()
		missing()
		f.expect("it may have served the new workload", time.Minute, true, 1, 0, 1)
		f.given(id)
		f.says(id)
		f.expect("whose certificate is recorded now", time.Minute, true, 1, 1, 0)
	})
}

func TestRotationWaitsForAConnectedGatewayThatIsNotInTheLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := follow(t, true)
		f.send(mesh.SetTrust{Trust: f.trust.Load()})
		for _, source := range mesh.Sources {
			f.send(mesh.Synced{Source: source})
		}
		f.expect("no proxies", time.Minute, true, 0, 0, 0)
		id := mesh.ProxyID{Kind: mesh.EastWest, Namespace: mesh.SystemNamespace, Instance: "gateway"}
		f.says(id)
		f.expect("a lost replica issued its certificate", 10*time.Second, true, 1, 0, 0)
		f.given(id)
		f.expect("it has renewed", 10*time.Second, true, 1, 1, 0)
	})
}

// idleAgent is a health stream without reports.
type idleAgent struct {
	workloadrpc.Health_ReportServer
	ctx context.Context
}

func (a idleAgent) Context() context.Context       { return a.ctx }
func (idleAgent) Send(*workloadpb.HealthAck) error { return nil }

func (a idleAgent) Recv() (*workloadpb.HealthReport, error) {
	<-a.ctx.Done()
	return nil, io.EOF
}

func TestNewLeaderGetsStreamsInTheOrderOfTheirStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var started, got []string
		s := NewStreams(StreamsConfig{
			Basis: func() identity.Basis { return identity.Basis{} }, Reissue: new(bell.Bell).Watch,
			Identify: func(context.Context) (mesh.ProxyID, error) {
				return mesh.ProxyID{Instance: started[len(started)-1]}, nil
			},
		})
		for i := range 32 {
			started = append(started, fmt.Sprint(i))
			go func() { _ = s.Report(idleAgent{ctx: t.Context()}) }()
			synctest.Wait()
		}
		s.Attach(func(id mesh.ProxyID, _ func(Order)) Session { got = append(got, id.Instance); return nil })
		if !slices.Equal(got, started) {
			t.Errorf("got the order %v", got)
		}
	})
}
