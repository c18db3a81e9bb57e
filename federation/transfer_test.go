//go:build integration

package federation

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/authority/transfer"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rotation"
)

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%v (%s)", err, hint.Of(err))
	}
}

func transferTo(t *testing.T, from *cluster, to string) *adminrpc.TransferAuthorityResponse {
	t.Helper()
	got, err := from.core.Transfer().TransferAuthority(t.Context(), &adminrpc.TransferAuthorityRequest{Cluster: to})
	succeed(t, err)
	return got
}

// joinAt admits a new cluster, which has a gateway address if reachable is set.
func joinAt(t *testing.T, authority *cluster, name mesh.ClusterName, reachable bool) *cluster {
	t.Helper()
	token, _, err := authority.core.Membership().CreateToken(join.Grant{Cluster: name})
	succeed(t, err)
	c := start(t)
	request := membership.JoinRequest{Token: token}
	if reachable {
		request.Gateways = []string{c.gateway}
	}
	_, err = c.core.Membership().Join(t.Context(), request)
	succeed(t, err)
	return c
}

func TestTransferLetsTheFirstClusterLeave(t *testing.T) {
	t.Parallel()
	all, passphrase := guarded(t, "east", "west", "north", "gone")
	east, west, north := all[0], all[1], all[2]
	linked(t, east)
	_, _, err := east.core.Membership().Evict("gone", "")
	succeed(t, err)
	_, _, err = east.core.Membership().CreateToken(join.Grant{Cluster: "late"})
	succeed(t, err)
	backup, err := east.core.Backup()
	succeed(t, err)
	succeed(t, east.core.PutAway(backup.Hash[:]))
	before := east.core.Membership().Roster().Current()

	got := transferTo(t, east, "west")
	if got.GetAuthority() != "west" || got.GetTerm() != 2 || !slices.Equal(got.GetTokens(), []string{"late"}) {
		t.Errorf("got %v, want west in term 2, and the token for late revoked", got)
	}
	after := west.core.Membership().Roster().Current()
	for _, m := range before.Members {
		if now, _ := after.Member(m.Name); !slices.Equal(now.Namespaces, m.Namespaces) {
			t.Errorf("grant of %s: got %v, want %v", m.Name, now.Namespaces, m.Namespaces)
		}
	}
	if len(after.Links) != 1 || len(after.Burnt) != 1 {
		t.Errorf("got the links %v and the reserved names %v, want one each", after.Links, after.Burnt)
	}
	if keys, _ := filepath.Glob(filepath.Join(east.dir, "trust", "next.key")); len(keys)+len(rootKeys(t, east)) > 0 {
		t.Error("east still stores a root CA key")
	}
	if slices.ContainsFunc(east.core.Membership().Tokens().List(), func(i join.Info) bool { return i.State == "open" }) {
		t.Error("east still has an open token")
	}
	agree(west, east, north)
	var actions []audit.Action
	for _, e := range north.core.Audit().Since(north.core.Audit().Head().Seq - 1) {
		actions = append(actions, e.Action)
	}
	if diff := cmp.Diff([]audit.Action{transfer.Started, transfer.Completed}, actions); diff != "" {
		t.Errorf("the end of the audit log (-want +got):\n%s", diff)
	}

	_, err = east.core.Leave(t.Context(), false)
	succeed(t, err)
	admit(t, west, north)
	_, _, err = west.core.Membership().Evict("c4", "")
	succeed(t, err)
	succeed(t, west.core.Unlink("partner")) // a rotation would wait for it
	begun, err := west.core.Rotate(rotation.Rotation{})
	succeed(t, err)
	over(t, []*cluster{west, north}, begun.ID)

	// The backup and the passphrase are those of east, from before the transfer and the rotation.
	west.stop()
	_, err = north.restore(RestoreRequest{File: backup.File, Passphrase: passphrase})
	succeed(t, err)
	if me, _ := north.core.Membership().Roster().Current().Member("north"); !slices.Equal(me.Namespaces, []string{"shop"}) {
		t.Errorf("grant of north after a restore: got %v, want shop", me.Namespaces)
	}
}

func TestTransferKeepsTheRecoveryPassphrase(t *testing.T) {
	t.Parallel()
	all, passphrase := guarded(t, "east", "west")
	east, west := all[0], all[1]
	transferTo(t, east, "west")
	transferTo(t, west, "east")
	transferTo(t, east, "west")
	agree(west, east)
	west.stop()
	_, err := east.restore(RestoreRequest{Passphrase: passphrase})
	succeed(t, err)
}

func TestTransferKeepsTheReminderToSaveTheRecoveryFile(t *testing.T) {
	t.Parallel()
	east := start(t)
	request := membership.FoundRequest{Cluster: "east", Federation: "fed.test", Gateways: []string{east.gateway}, Unattended: true}
	_, err := east.core.Membership().Found(request)
	succeed(t, err)
	west := joinAt(t, east, "west", true)
	transferTo(t, east, "west")
	if west.core.Membership().Unclaimed() == nil {
		t.Error("west does not report that the recovery file was never saved")
	}
	backup, err := west.core.BackupWithPassphrase(audit.User{})
	if err != nil || backup.Passphrase == "" {
		t.Errorf("the first backup shows no passphrase: %v", err)
	}
}

func TestTransferRefusalsChangeNothing(t *testing.T) {
	t.Parallel()
	all, _ := guarded(t, "east", "west", "north")
	east, west := all[0], all[1]
	refused := func(from *cluster, request *adminrpc.TransferAuthorityRequest, code string) {
		t.Helper()
		m := east.core.Membership()
		document, head := m.Roster().Current(), east.core.Audit().Head()
		_, err := from.core.Transfer().TransferAuthority(t.Context(), request)
		if hint.CodeOf(err) != code || hint.Of(err) == "" {
			t.Errorf("%v: got %v with code %q and hint %q, want %s with a hint", request, err, hint.CodeOf(err), hint.Of(err), code)
		}
		if m.Roster().Current() != document || east.core.Audit().Head() != head || m.Suspended() != nil {
			t.Errorf("%v changed the authority's state", request)
		}
	}
	to := func(name string) *adminrpc.TransferAuthorityRequest {
		return &adminrpc.TransferAuthorityRequest{Cluster: name}
	}
	refused(west, to("north"), "not_the_authority")
	refused(west, to("east"), "not_the_authority")
	refused(start(t), to("east"), "not_a_member")
	refused(east, to("east"), "is_authority")
	refused(east, to("south"), "not_a_member")
	refused(east, to("No Name"), "invalid_name")
	refused(east, &adminrpc.TransferAuthorityRequest{Cluster: "west", Cancel: true}, "no_transfer")

	begun, _ := pause(t, all, rotation.Distribute)
	refused(east, to("west"), "rotation_running")
	succeed(t, east.core.Resume(time.Time{}))
	over(t, all, begun.ID)

	joinAt(t, east, "hidden", false)
	refused(east, to("hidden"), "successor_no_gateway")
	west.stop()
	refused(east, to("west"), "successor_unreachable")
}

// TestDelayedKeysMakeNoSecondAuthority delivers the request with the keys after the authority has asked for the outcome.
func TestDelayedKeysMakeNoSecondAuthority(t *testing.T) {
	t.Parallel()
	all := federation(t, "east", "west", "north")
	east, west := all[0].core.Membership(), all[1].core.Membership()
	if _, err := west.Transfers().Prepare("north", false); err == nil {
		t.Error("a member that is not the authority opened a transfer")
	}
	prepared, err := west.Transfers().Prepare("east", false)
	succeed(t, err)
	delayed, err := east.Transfers().Begin(audit.User{}, "west", prepared)
	succeed(t, err)
	outcome, err := west.Transfers().Finish(t.Context(), "north", delayed)
	if err != nil || outcome.GetDocument() != nil {
		t.Errorf("the keys from another member: got %v, %v; want a refusal", outcome, err)
	}
	all[0].until("the end of the transfer", func() bool { return east.Suspended() == nil })
	outcome, err = west.Transfers().Finish(t.Context(), "east", delayed)
	if err != nil || outcome.GetDocument() != nil || west.IsAuthority() || len(rootKeys(t, all[1])) > 0 {
		t.Errorf("the delayed keys: got %v, %v; want a refusal, and no key stored", outcome, err)
	}
	wantOneAuthority(t, all[0], all[1])
}
