//go:build integration

package meshtest_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/test/kit/meshtest"
)

// restoredTrust returns the check of that name, which is nil when nothing awaits a confirmation.
func restoredTrust(t *testing.T, c *meshtest.Cluster) *adminpb.Check {
	t.Helper()
	for _, check := range got(c.Mesh().Check(t.Context(), &adminpb.CheckRequest{}))(t).GetChecks() {
		if check.GetId() == "restored-trust" {
			return check
		}
	}
	return nil
}

func reviewRestore(t *testing.T, c *meshtest.Cluster) (members []string, digest []byte) {
	t.Helper()
	r := got(adminrpc.NewRestoresClient(c.Admin()).ReviewRestore(t.Context(), &adminrpc.ReviewRestoreRequest{}))(t)
	for _, h := range r.GetHeld() {
		if h.GetKind() == "member" {
			members = append(members, h.GetName())
		}
	}
	return members, r.GetDigest()
}

func confirmRestore(t *testing.T, c *meshtest.Cluster, digest []byte) error {
	_, err := adminrpc.NewRestoresClient(c.Admin()).ConfirmRestore(t.Context(), &adminrpc.ConfirmRestoreRequest{Digest: digest})
	return err
}

func memberState(t *testing.T, c *meshtest.Cluster, name string) string {
	t.Helper()
	for _, m := range got(c.Federation().ListClusters(t.Context(), &adminpb.ListClustersRequest{}))(t).GetClusters() {
		if m.GetName() == name {
			return m.GetState()
		}
	}
	return "absent"
}

func evictNow(t *testing.T, authority *meshtest.Cluster, name string) {
	t.Helper()
	got(authority.Federation().EvictCluster(t.Context(), &adminpb.EvictClusterRequest{Cluster: name, WaitMs: 1}))(t)
}

func TestRestoredAuthorityTrustsNoMemberUntilConfirmed(t *testing.T) {
	t.Parallel()
	m := meshtest.Start(t, meshtest.Clusters("east", "west", "north", "south"))
	east, west, north := m.Cluster("east"), m.Cluster("west"), m.Cluster("north")
	_, instance := exported("reviews")
	west.Run(instance)
	north.Run(instance)
	until(t, "the exports", func() bool { return east.Knows(reviews, "west") && east.Knows(reviews, "north") })
	old := backUp(t, east)
	evictNow(t, east, "south")
	until(t, "the eviction at north", func() bool { return memberState(t, north, "south") == "absent" })
	north.Stop()
	// Only the lost authority may know this eviction. A running west can receive it, and would pass it back.
	west.Stop()
	evictNow(t, east, "west")
	east.Stop()
	north.Start()
	west.Start()

	restoreAsIs(t, east, old, time.Now())
	east.Restart()
	until(t, "the eviction that north knows", func() bool { return memberState(t, east, "south") == "absent" })
	check := restoredTrust(t, east)
	if check.GetStatus() != "fail" || !strings.Contains(check.GetHint(), "isthmus cluster confirm") || !suspended(t, east) {
		t.Errorf("before the confirmation: %v", check)
	}
	members, outdated := reviewRestore(t, east)
	if !slices.Equal(members, []string{"west", "north"}) || memberState(t, east, "west") != "blocked" || east.Knows(reviews, "west") {
		t.Errorf("it would trust %v, and west is %s", members, memberState(t, east, "west"))
	}
	got(east.Federation().BlockCluster(t.Context(), &adminpb.BlockClusterRequest{Cluster: "west"}))(t)
	if err := confirmRestore(t, east, outdated); hint.CodeOf(err) != "conflict" {
		t.Errorf("confirming an outdated list: %v", err)
	}
	_, digest := reviewRestore(t, east)
	if err := confirmRestore(t, east, digest); err != nil {
		t.Fatal(err)
	}
	until(t, "the authority at work", func() bool { return !suspended(t, east) && east.Knows(reviews, "north") })
	if check := restoredTrust(t, east); check != nil || east.Knows(reviews, "west") {
		t.Errorf("after the confirmation: %v, and west is %s", check, memberState(t, east, "west"))
	}
	evictNow(t, east, "west")
}

func TestRestoredMemberTrustsNoOneUntilTheAuthorityResponds(t *testing.T) {
	t.Parallel()
	m := meshtest.Start(t, meshtest.Clusters("east", "west", "north"))
	east, west := m.Cluster("east"), m.Cluster("west")
	until(t, "north at west", func() bool { return memberState(t, west, "north") != "absent" })
	old := backUp(t, west)
	// A running north can receive its eviction, and would pass it to the restored west.
	m.Cluster("north").Stop()
	evictNow(t, east, "north")
	east.Stop()
	restoreAsIs(t, west, old, time.Now())
	if check := restoredTrust(t, west); check.GetStatus() != "fail" || memberState(t, west, "north") != "blocked" {
		t.Errorf("without the authority: %v, and north is %s", check, memberState(t, west, "north"))
	}
	east.Start()
	until(t, "the authority's word", func() bool { return restoredTrust(t, west) == nil && memberState(t, west, "east") != "blocked" })
	if north := memberState(t, west, "north"); north != "absent" {
		t.Errorf("north is %s", north)
	}
}

func TestPromotionDoesNotSilentlyUndoAnEviction(t *testing.T) {
	t.Parallel()
	m := meshtest.Start(t, meshtest.Clusters("east", "west", "north"))
	east, west := m.Cluster("east"), m.Cluster("west")
	recovery := got(east.Trust().RenewRecovery(t.Context(), &adminpb.RenewRecoveryRequest{}))(t)
	until(t, "the recovery file at west", func() bool { return slices.Contains(trustStatus(t, east).GetRecovery().GetHeldBy(), "west") })
	west.Stop()
	evictNow(t, east, "north")
	east.Stop()
	west.Start()
	request := &adminpb.RestoreAuthorityRequest{Passphrase: recovery.GetPassphrase(), TimeoutMs: meshtest.Patience.Milliseconds()}
	got(west.Trust().RestoreAuthority(t.Context(), request))(t)
	if check := restoredTrust(t, west); check.GetStatus() != "warn" || !strings.Contains(check.GetMessage(), "member north") {
		t.Errorf("after the promotion: %v", check)
	}
	east.Start()
	until(t, "the new term at east", func() bool { return trustStatus(t, east).GetTerm() == 2 })
	if state := memberState(t, east, "north"); state != "blocked" {
		t.Errorf("the cluster that east evicted is %s there", state)
	}
}
