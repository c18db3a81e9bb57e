//go:build integration

package meshtest_test

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/test/kit/meshtest"
)

// dueForRotation returns a federation whose root CA is three hours old, with a schedule of one hour.
func dueForRotation(t *testing.T) (east, west *meshtest.Cluster, root string) {
	t.Helper()
	m := meshtest.Start(t, meshtest.Alone("east", "west"))
	east, west = m.Cluster("east"), m.Cluster("west")
	east.Reconfigure(func(c *controlplane.Config) { c.Now = func() time.Time { return time.Now().Add(-3 * time.Hour) } })
	east.Found()
	east.Reconfigure(func(c *controlplane.Config) { c.Now = nil })
	west.Join(east.Token("west"))
	before, _ := roots(t, east)
	west.Reconfigure(func(c *controlplane.Config) { c.RootRotationInterval = time.Hour })
	if s := pollTrust(t, west); !s.GetSchedule().GetOverdue() || !hasAlarm(s, "authority cluster (east)") {
		t.Errorf("west does not report that the authority cluster lacks the schedule: %v", s)
	}
	east.Reconfigure(func(c *controlplane.Config) { c.RootRotationInterval = time.Hour })
	until(t, "the scheduled rotation", func() bool { return pollTrust(t, east).GetRotation() != nil })
	return east, west, before[0]
}

func pollTrust(t *testing.T, c *meshtest.Cluster) *adminpb.TrustStatusResponse {
	t.Helper()
	time.Sleep(20 * time.Millisecond) // callers poll
	s, err := c.Trust().TrustStatus(t.Context(), &adminpb.TrustStatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func hasAlarm(s *adminpb.TrustStatusResponse, text string) bool {
	return slices.ContainsFunc(s.GetAlarms(), func(a *adminpb.TrustAlarm) bool {
		return a.GetCode() == "rotation-schedule" && strings.Contains(a.GetMessage()+a.GetHint(), text)
	})
}

func TestScheduledRotationCompletesWithoutDeadline(t *testing.T) {
	t.Parallel()
	east, west, old := dueForRotation(t)
	if r := pollTrust(t, east).GetRotation(); r.GetDeadlineUnix() != 0 || r.GetForced() {
		t.Errorf("the rotation is %v, want a planned one without a deadline", r)
	}
	east.Restart()
	for begun := time.Now(); pollTrust(t, east).GetRotation() != nil; {
		if time.Since(begun) > 3*time.Minute {
			t.Fatalf("the rotation has not ended: %v", pollTrust(t, east))
		}
	}
	until(t, "a new root CA and a new due time in west", func() bool {
		s := pollTrust(t, west)
		return len(s.GetRoots()) == 1 && s.GetRoots()[0].GetRootId() != old && s.GetSchedule().GetDueUnix() > time.Now().Unix()
	})
	if s := pollTrust(t, east); s.GetRotation() != nil || s.GetSchedule().GetOverdue() || len(s.GetAlarms()) > 0 {
		t.Errorf("after the rotation: %v", s)
	}
	log, err := east.Trust().Audit(t.Context(), &adminpb.AuditRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(log.String(), "schedule:1h"); n != 1 {
		t.Errorf("the audit log names the schedule %d times, want once: %v", n, log)
	}
}

func TestAbortedScheduledRotationIsNotRepeated(t *testing.T) {
	t.Parallel()
	east, west, old := dueForRotation(t)
	if _, err := east.Trust().AbortRotation(t.Context(), &adminpb.AbortRotationRequest{}); err != nil {
		t.Fatal(err)
	}
	heldOff := func(c *meshtest.Cluster) {
		t.Helper()
		until(t, "the alarm of the rollback", func() bool { return hasAlarm(pollTrust(t, c), "was rolled back") })
		s := pollTrust(t, c)
		wait := time.Until(time.Unix(s.GetSchedule().GetNextAttemptUnix(), 0))
		if s.GetRotation() != nil || s.GetRoots()[0].GetRootId() != old || !s.GetSchedule().GetOverdue() || wait < 50*time.Minute {
			t.Fatalf("%s: want an overdue rotation that waits for an hour: %v", c.Name, s)
		}
	}
	heldOff(east)
	east.Restart()
	heldOff(east)

	recovery, err := east.Trust().RenewRecovery(t.Context(), &adminpb.RenewRecoveryRequest{})
	if err != nil {
		t.Fatal(err)
	}
	until(t, "west holds the recovery file and the audit log", func() bool {
		log, err := west.Trust().Audit(t.Context(), &adminpb.AuditRequest{})
		return err == nil && strings.Contains(log.String(), "idle") && slices.Contains(pollTrust(t, east).GetRecovery().GetHeldBy(), "west")
	})
	east.Stop()
	until(t, "west is the authority", func() bool {
		request := &adminpb.RestoreAuthorityRequest{Passphrase: recovery.GetPassphrase(), ForwardOnly: true, TimeoutMs: 500}
		_, err := west.Trust().RestoreAuthority(t.Context(), request)
		return err == nil
	})
	heldOff(west)
}

func TestScheduleWaitsForBackupAfterEviction(t *testing.T) {
	t.Parallel()
	m := meshtest.Start(t, meshtest.Alone("east", "west", "north"))
	east, west := m.Cluster("east"), m.Cluster("west")
	east.Reconfigure(func(c *controlplane.Config) { c.Now = func() time.Time { return time.Now().Add(-3 * time.Hour) } })
	east.Found()
	east.Reconfigure(func(c *controlplane.Config) { c.Now = nil })
	west.Join(east.Token("west"))
	m.Cluster("north").Join(east.Token("north"))
	eviction := got(east.Federation().EvictCluster(t.Context(), &adminpb.EvictClusterRequest{Cluster: "north", WaitMs: 1}))(t)
	east.Reconfigure(func(c *controlplane.Config) { c.RootRotationInterval = time.Hour })
	until(t, "the alarm", func() bool { return hasAlarm(pollTrust(t, east), "has not been saved since its passphrase changed") })

	backup := got(east.Trust().BackupAuthority(t.Context(), &adminpb.BackupAuthorityRequest{}))(t)
	rehearse := func(passphrase string) error {
		request := &adminrpc.RehearseRecoveryRequest{File: backup.GetFile(), Passphrase: passphrase}
		_, err := adminrpc.NewRestoresClient(west.Admin()).RehearseRecovery(t.Context(), request)
		return err
	}
	right, wrong := rehearse(eviction.GetRecoveryPassphrase()), rehearse("earlier")
	if right != nil || hint.CodeOf(wrong) != "wrong_passphrase" {
		t.Errorf("the rehearsal with the right passphrase: %v; with another: %v", right, wrong)
	}
	if s := pollTrust(t, west); s.GetTerm() != 1 || pollTrust(t, east).GetRotation() != nil {
		t.Fatalf("before the backup is saved: %v", s)
	}
	got(east.Trust().BackupAuthority(t.Context(), &adminpb.BackupAuthorityRequest{Written: backup.GetHash()}))(t)
	until(t, "the scheduled rotation", func() bool { return pollTrust(t, east).GetRotation() != nil })
}

func TestRenewalCausesNoDisconnectedEvent(t *testing.T) {
	t.Parallel()
	east := meshtest.Start(t, meshtest.Clusters("east")).Cluster("east")
	connect := func(id *meshtest.Identity) *meshtest.Proxy {
		p, err := east.Connect(t.Context(), meshtest.ProxyConfig{Identity: id})
		if err != nil {
			t.Fatal(err)
		}
		p.Synced()
		return p
	}
	told := func(text string) bool {
		stream, err := east.Mesh().Events(t.Context(), &adminpb.EventsRequest{})
		for err == nil {
			var e *adminpb.Event
			if e, err = stream.Recv(); err == nil && e.GetType()+" "+e.GetReason()+" "+e.GetObject() == text {
				return true
			}
		}
		if !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Millisecond) // callers poll
		return false
	}
	east.Register(review("reviews-1"))
	id, err := east.Identity(t.Context(), "shop", "reviews-1")
	if err != nil {
		t.Fatal(err)
	}
	renewing, crashing := connect(id), east.Run(review("reviews-2"))
	crashing.Synced()
	until(t, "both proxies are connected", func() bool {
		return told("Normal Connected Proxy shop/reviews-1") && told("Normal Connected Proxy shop/reviews-2")
	})
	id = east.Renew(id)
	renewing.Close()
	crashing.Close()
	until(t, "the warning of the crash", func() bool { return told("Warning Disconnected Proxy shop/reviews-2") })
	renewing = connect(id)
	east.Run(review("reviews-3"))
	until(t, "a later event", func() bool { return told("Normal Connected Proxy shop/reviews-3") })
	if told("Warning Disconnected Proxy shop/reviews-1") {
		t.Error("a renewal caused a warning")
	}
	renewing.Close()
	until(t, "the warning of a crash after the renewal", func() bool { return told("Warning Disconnected Proxy shop/reviews-1") })
}
