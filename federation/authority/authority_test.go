//go:build integration

package authority

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/rotation"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// found makes m the authority, east, of a new federation.
func found(t *testing.T, m *membership.Membership) {
	t.Helper()
	_, err := m.Found(membership.FoundRequest{Cluster: "east", Federation: "fed.test", Gateways: []string{"127.0.0.1:1"}})
	must(t, err)
}

// absent fakes the streams to and from other members, none of which is connected.
type absent struct {
	heard bell.Bell
}

func (*absent) Reports() map[mesh.ClusterName]streams.Reported { return nil }
func (m *absent) Heard(ctx context.Context) <-chan struct{}    { return m.heard.Watch(ctx) }
func (*absent) Gone(mesh.ClusterName) time.Time                { return time.Time{} }
func (*absent) Contacts() []members.Contact                    { return nil }
func (*absent) HoldAll()                                       {}
func (*absent) Redial()                                        {}

func (*absent) CompareClocks(context.Context, mesh.ClusterName, bool) {}

// cluster is a Controller with real records and no network.
type cluster struct {
	*Controller
	*Records
	dir string
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	dir, log, others := t.TempDir(), slog.New(slog.DiscardHandler), &absent{}
	records, err := Open(membership.Config{Dir: dir, Log: log})
	must(t, err)
	controller := New(Config{
		Membership: records.Membership, Subscribers: others, Members: others, Reported: others.Heard, Log: log,
		Reports:  others.Reports,
		Document: func() streams.DocumentVersion { return streams.DocumentVersion{} },
	})
	return &cluster{Controller: controller, Records: records, dir: dir}
}

// newAuthority returns east, the authority of a federation whose other member, west, never connects.
func newAuthority(t *testing.T) *cluster {
	t.Helper()
	c := newCluster(t)
	found(t, c.Membership)
	key, err := ca.NewKey()
	must(t, err)
	gateways, err := document.ParseGateways([]string{"127.0.0.1:2"})
	must(t, err)
	_, err = c.Membership.Authority().Admit(t.Context(), join.Admission{Cluster: "west", Gateways: gateways, Key: key.Public()})
	must(t, err)
	return c
}

func TestCommandsRequireFederation(t *testing.T) {
	c := newCluster(t)
	_, rotate := c.Rotate(audit.User{}, rotation.Rotation{})
	_, backup := c.Backup(audit.User{})
	for name, err := range map[string]error{
		"Rotate": rotate, "Backup": backup, "Resume": c.Resume(audit.User{}, time.Time{}), "Abort": c.Abort(audit.User{}), "PutAway": c.PutAway(nil),
	} {
		if !errors.Is(err, membership.ErrAlone) {
			t.Errorf("%s = %v, want %v", name, err, membership.ErrAlone)
		}
	}
}

func TestRotationRolledBackWithoutHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newAuthority(t)
		begun, err := c.Rotate(audit.User{}, rotation.Rotation{Deadline: time.Now().Add(time.Second)})
		must(t, err)
		err = c.AwaitHolder(t.Context(), begun)
		keys, globErr := filepath.Glob(filepath.Join(c.dir, "trust", "root*.key"))
		must(t, globErr)
		if d := c.Membership.Roster().Current(); hint.CodeOf(err) != membership.CodeNotHeld || d.Rotation != nil || len(keys) != 1 {
			t.Errorf("rotated without a second place for the key: %v; left %+v, keys %v", err, d.Rotation, keys)
		}
	})
}

func TestRunHoldsRotationUntilMembersReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newAuthority(t)
		begun, err := c.Rotate(audit.User{}, rotation.Rotation{})
		must(t, err)
		go func() { _ = c.Run(t.Context()) }()
		synctest.Wait()
		if course := c.Course(); course == nil || course.ID != begun.ID || len(course.Phases) > 0 {
			t.Errorf("Course = %+v, want rotation %s in its first phase", course, begun.ID)
		}
		must(t, c.Abort(audit.User{}))
		synctest.Wait()
		if course := c.Course(); !course.Over || !course.Undone {
			t.Errorf("Course after Abort = %+v, want it over and undone", course)
		}
	})
}

func TestRestoreRejectedWhileAuthorityRuns(t *testing.T) {
	c := newAuthority(t)
	made, err := c.Membership.Authority().RenewRecovery("")
	must(t, err)
	if _, err := c.Restore(t.Context(), RestoreRequest{Passphrase: made.Passphrase}); hint.CodeOf(err) != "authority_alive" {
		t.Errorf("Restore = %v, want authority_alive", err)
	}
}

func TestOnlyAuthorityWritesFederationLog(t *testing.T) {
	c := newCluster(t)
	c.RecordAlarm("before", "west", errors.New("fork"))
	found(t, c.Membership)
	c.RecordAlarm("after", "west", errors.New("fork"))
	if own := c.OwnAudit.Since(0); len(own) != 1 || own[0].Object != "before" {
		t.Errorf("local log = %+v, want only the alarm from before the federation", own)
	}
	if shared := c.Audit.Since(0); len(shared) != 1 || shared[0].Object != "after" || shared[0].Actor != "east" {
		t.Errorf("federation log = %+v, want only the later alarm, by east", shared)
	}
}

func TestAuthorityMovesWithoutDialing(t *testing.T) {
	m := newAuthority(t).Membership
	must(t, (&Client{Membership: m}).Move(t.Context(), []string{"127.0.0.1:3"}))
	want, err := document.ParseGateways([]string{"127.0.0.1:3"})
	must(t, err)
	if east, _ := m.Trust().Member("east"); !slices.Equal(east.Gateways, want) {
		t.Errorf("gateways = %v, want %v", east.Gateways, want)
	}
}
