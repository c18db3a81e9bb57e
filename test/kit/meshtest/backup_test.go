//go:build integration

package meshtest_test

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/platform/backup"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/xds"
)

func got[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func backUp(t *testing.T, c *meshtest.Cluster) *backup.Archive {
	t.Helper()
	stream := got(adminrpc.NewBackupsClient(c.Admin()).BackupCluster(t.Context(), &adminpb.BackupClusterRequest{}))(t)
	var plain []byte
	for part, err := stream.Recv(); err != io.EOF; part, err = stream.Recv() {
		plain = append(plain, got(part, err)(t).GetData()...)
	}
	return got(backup.Open("backup", bytes.NewReader(got(backup.Encrypt(plain, "p", 1))(t)), "p"))(t)
}

// restore destroys a cluster's data, and starts it from a backup. On the authority, the administrator confirms the members.
func restore(t *testing.T, c *meshtest.Cluster, a *backup.Archive, at time.Time) {
	t.Helper()
	a.Confirmed = a.Authority
	restoreAsIs(t, c, a, at)
}

func restoreAsIs(t *testing.T, c *meshtest.Cluster, a *backup.Archive, at time.Time) {
	t.Helper()
	c.Stop()
	if err := os.RemoveAll(c.Dir()); err != nil {
		t.Fatal(err)
	}
	if err := a.Restore(c.Dir(), false, at); err != nil {
		t.Fatal(err)
	}
	c.Start()
}

func trustStatus(t *testing.T, c *meshtest.Cluster) *adminpb.TrustStatusResponse {
	t.Helper()
	return got(c.Trust().TrustStatus(t.Context(), &adminpb.TrustStatusRequest{}))(t)
}

func suspended(t *testing.T, c *meshtest.Cluster) bool {
	t.Helper()
	checks := got(c.Mesh().Check(t.Context(), &adminpb.CheckRequest{}))(t).GetChecks()
	return slices.ContainsFunc(checks, func(c *adminpb.Check) bool { return c.GetId() == "restored-authority" && c.GetStatus() == "fail" })
}

func exported(name string) (mesh.ServiceName, meshtest.Instance) {
	return mesh.ServiceName{Namespace: "shop", Name: name}, meshtest.Instance{Namespace: "shop", Name: name + "-1", Service: name, Export: true}
}

func TestPeersFollowAMemberRestoredFromAnOldBackup(t *testing.T) {
	t.Parallel()
	m := meshtest.Start(t, meshtest.Clusters("east", "west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	_, first := exported("reviews")
	west.Run(first)
	caller := east.Proxy("shop", "caller")
	slots := func(s xds.State) []string { return meshtest.Endpoints(s, imported, 8080) }
	used := slots(caller.Wait("the first slot", func(s xds.State) bool { return len(slots(s)) == 1 }))
	held := got(west.Identity(t.Context(), "shop", "client"))(t)
	old := backUp(t, west)
	if old.Cluster != "west" || old.Authority || old.Members != 2 || old.Objects == 0 {
		t.Errorf("manifest %+v", old.Manifest)
	}
	for _, e := range got(os.ReadDir(west.Dir()))(t) {
		if !e.IsDir() && e.Name() != "format" {
			t.Errorf("a backup omits %s, because it is in no subdirectory", e.Name())
		}
	}
	// The second round restores the same file over versions that the first restore has published.
	for round, name := range []string{"lost", "lost-again"} {
		lost, instance := exported(name)
		west.Run(instance)
		until(t, "an export after the backup", func() bool { return east.Knows(lost, "west") })
		restore(t, west, old, time.Now().Add(time.Duration(round)*time.Minute))
		until(t, "the backup's exports", func() bool { return !east.Knows(lost, "west") && east.Knows(reviews, "west") })
		now := caller.Wait("a slot name that was never used", func(s xds.State) bool { return len(slots(s)) == 1 && !slices.Contains(used, slots(s)[0]) })
		used = append(used, slots(now)...)
	}
	west.Renew(held)
	later, instance := exported("later")
	west.Run(instance)
	until(t, "an export after the restore", func() bool { return east.Knows(later, "west") })
	west.Restart()
	if !west.Knows(later, "west") {
		t.Error("a restart loaded the backup again")
	}
}

func TestRestoredAuthorityCatchesUpBeforeItSigns(t *testing.T) {
	t.Parallel()
	m := meshtest.Start(t, meshtest.Clusters("east", "west"), meshtest.Alone("north", "south"))
	east, west, north := m.Cluster("east"), m.Cluster("west"), m.Cluster("north")
	token := east.Token("north")
	old := backUp(t, east)
	north.Join(token)
	seq := trustStatus(t, east).GetSeq()
	until(t, "the new member's document", func() bool { return trustStatus(t, west).GetSeq() == seq })
	west.Stop()
	north.Stop()

	restore(t, east, old, time.Now())
	east.Restart() // the wait outlasts it
	_, tokenErr := east.Federation().CreateToken(t.Context(), &adminpb.CreateTokenRequest{Cluster: "south"})
	_, evictErr := east.Federation().EvictCluster(t.Context(), &adminpb.EvictClusterRequest{Cluster: "west"})
	if hint.CodeOf(tokenErr) != "authority_unconfirmed" || hint.CodeOf(evictErr) != "authority_unconfirmed" || !suspended(t, east) {
		t.Errorf("before any member was heard: token %v, eviction %v", tokenErr, evictErr)
	}
	for _, token := range got(east.Federation().ListTokens(t.Context(), &adminpb.ListTokensRequest{}))(t).GetTokens() {
		if token.GetState() == "open" {
			t.Errorf("join token %v is open again", token)
		}
	}
	west.Start()
	until(t, "the lost document", func() bool { return trustStatus(t, east).GetSeq() == seq })
	if !suspended(t, east) {
		t.Error("the authority signs although north may hold a newer document")
	}
	north.Start()
	until(t, "a new term", func() bool { return !suspended(t, east) && trustStatus(t, north).GetTerm() == 2 })
	m.Join("south")
	for _, c := range []*meshtest.Cluster{east, west, north} {
		until(t, "one chain", func() bool { return trustStatus(t, c).GetSeq() == trustStatus(t, east).GetSeq() })
		for _, alarm := range trustStatus(t, c).GetAlarms() {
			if code := alarm.GetCode(); code == "document" || code == "dropped" {
				t.Errorf("%s: alarm %v", c.Name, alarm)
			}
		}
		got(c.Trust().Audit(t.Context(), &adminpb.AuditRequest{Verify: true}))(t)
	}
}

func TestOperatorEndsTheWaitForALostMember(t *testing.T) {
	t.Parallel()
	m := meshtest.Start(t, meshtest.Clusters("east", "west"))
	east := m.Cluster("east")
	passphrase := got(east.Trust().RenewRecovery(t.Context(), &adminpb.RenewRecoveryRequest{}))(t).GetPassphrase()
	old := backUp(t, east)
	m.Cluster("west").Stop()
	restore(t, east, old, time.Now())
	got(east.Trust().RestoreAuthority(t.Context(), &adminpb.RestoreAuthorityRequest{Passphrase: passphrase, TimeoutMs: meshtest.Patience.Milliseconds(), ForwardOnly: true}))(t)
	if east.Token("north"); suspended(t, east) || trustStatus(t, east).GetTerm() != 2 {
		t.Errorf("after the override: %v", trustStatus(t, east))
	}
}

func TestRestoreDoesNotReviveAnOldRecoveryPassphrase(t *testing.T) {
	t.Parallel()
	m := meshtest.Start(t, meshtest.Clusters("east", "west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	old := backUp(t, east)
	passphrase := got(east.Trust().RenewRecovery(t.Context(), &adminpb.RenewRecoveryRequest{}))(t).GetPassphrase()
	recovery := func(c *meshtest.Cluster) []byte {
		file, _ := os.ReadFile(filepath.Join(c.Dir(), "trust", "recovery.age"))
		return file
	}
	until(t, "the new recovery file", func() bool { return bytes.Equal(recovery(east), recovery(west)) })
	restore(t, east, old, time.Now())
	until(t, "a new term", func() bool { return trustStatus(t, west).GetTerm() == 2 })
	if recovery(east) != nil {
		t.Error("the authority retains the outdated recovery file")
	}
	east.Stop()
	got(west.Trust().RestoreAuthority(t.Context(), &adminpb.RestoreAuthorityRequest{Passphrase: passphrase, TimeoutMs: meshtest.Patience.Milliseconds()}))(t)
}

func TestAuthorityRestoredWithARetiredRootHandsOver(t *testing.T) {
	t.Parallel()
	m := meshtest.Start(t, meshtest.Clusters("east", "west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	passphrase := got(east.Trust().RenewRecovery(t.Context(), &adminpb.RenewRecoveryRequest{}))(t).GetPassphrase()
	name, instance := exported("reviews")
	old := backUp(t, east)
	after := []string{rotate(t, east, &adminpb.RotateRootRequest{})}
	trusts := func(c *meshtest.Cluster) bool { now, _ := roots(t, c); return slices.Equal(now, after) }
	until(t, "the end of the rotation", func() bool { return trusts(west) })

	restore(t, east, old, time.Now())
	until(t, "the documents of the rotation", func() bool { return trusts(east) })
	east.Restart() // without the signing key
	if _, err := east.Federation().CreateToken(t.Context(), &adminpb.CreateTokenRequest{Cluster: "north"}); hint.CodeOf(err) != "authority_unconfirmed" {
		t.Errorf("a token without the signing key: %v", err)
	}
	east.Stop()
	got(west.Trust().RestoreAuthority(t.Context(), &adminpb.RestoreAuthorityRequest{Passphrase: passphrase, TimeoutMs: meshtest.Patience.Milliseconds()}))(t)
	east.Start()
	until(t, "the new authority", func() bool { return trustStatus(t, east).GetAuthority() == "west" })
	west.Run(instance)
	until(t, "an import", func() bool { return east.Knows(name, "west") })
}

func TestRestoreLeavesAnExternalRegistryWithObjects(t *testing.T) {
	t.Parallel()
	east := meshtest.Start(t, meshtest.Clusters("east"), meshtest.Outside("east", meshtest.StartRegistry(t))).Cluster("east")
	old := backUp(t, east)
	name, instance := exported("newer")
	east.Register(instance)
	restore(t, east, old, time.Now())
	until(t, "an authority without members", func() bool { return !suspended(t, east) })
	if !old.ExternalEtcd || !east.Knows(name, "east") {
		t.Errorf("manifest %+v; the newer service is known: %v", old.Manifest, east.Knows(name, "east"))
	}
}
