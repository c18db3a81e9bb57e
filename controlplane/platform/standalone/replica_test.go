//go:build integration

package standalone

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/discovery/etcd"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/test/kit/etcdtest"
	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/trust/store"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// replicaOf returns the configuration of a replica with an empty data directory.
func replicaOf(t *testing.T, members *etcdtest.Cluster) Config {
	c := shortConfig(t)
	c.Etcd = etcd.ExternalConfig{Endpoints: members.Endpoints, Cert: members.Cert, Key: members.Key, CA: members.CA, DialTimeout: time.Minute}
	c.ReplicaListen, c.FederationListen = testport.Reserve(t), testport.Reserve(t)
	return c
}

func single(c Config) Config {
	c.ReplicaListen = netip.AddrPort{}
	return c
}

// process is a platform that is connected and campaigns.
type process struct {
	platform.Replica
	opened chan platform.Cluster
	stop   func() error
}

func start(t *testing.T, c Config) *process {
	t.Helper()
	replica, err := New(c).Connect(t.Context(), world.New(world.Config{}))
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	p, ended := &process{Replica: replica, opened: make(chan platform.Cluster, 1)}, make(chan error, 1)
	go func() {
		defer close(p.opened)
		ended <- replica.Lead(ctx, func(ctx context.Context) error {
			cluster, err := replica.Open(ctx)
			if err == nil {
				p.opened <- cluster
				<-ctx.Done()
			}
			return err
		})
	}()
	p.stop = sync.OnceValue(func() error { cancel(); return errors.Join(<-ended, replica.Close()) })
	t.Cleanup(func() { _ = p.stop() })
	return p
}

func (p *process) leading(t *testing.T) platform.Cluster {
	t.Helper()
	cluster := <-p.opened
	if cluster == nil {
		t.Fatalf("the replica did not lead: %v", p.stop())
	}
	return cluster
}

func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
}

func expectFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, want := range files {
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(got) != want {
			t.Errorf("%s: got %.40q (%d bytes, %v), want %.40q (%d bytes)", name, got, len(got), err, want, len(want))
		}
	}
}

func expectAbsent(t *testing.T, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := os.Stat(filepath.Join(dir, name)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s exists in %s (%v)", name, dir, err)
		}
	}
}

func expectRejected(t *testing.T, c Config, code string) {
	t.Helper()
	replica, err := New(c).Connect(t.Context(), nil)
	if err == nil {
		replica.Close()
	}
	if hint.CodeOf(err) != code || hint.Of(err) == "" {
		t.Errorf("got %v with code %q and hint %q, want code %q", err, hint.CodeOf(err), hint.Of(err), code)
	}
}

var entry = mesh.ObjectName{Kind: "ServiceEntry", Namespace: "shop", Name: "cart"}

func apply(t *testing.T, c platform.Cluster) {
	t.Helper()
	_, err := c.Settings().Objects.Commit(t.Context(), config.Change{Name: entry, JSON: []byte("{}"), Expect: config.AnyVersion})
	must(t, err)
}

// state has a file of each kind of directory.
func state() map[string]string {
	return map[string]string{
		"trust/intermediate.key": "key", "trust/tokens/one": "token", "federation/documents/1.document": "document", "federation/dropped/2.document": "",
		"audit/log": strings.Repeat("entry\n", 400_000), "admins/ca.key": "admins", "observers/ca.key": "observers", "spire/socket": "/run/spire.sock",
		"machines/machines.json": "{}", "proxies/leaves": "ledger", "federation/peers/west": "catalogue",
	}
}

func TestStateMovesIntoEtcdAndOnToTheNextLeader(t *testing.T) {
	t.Parallel()
	members := etcdtest.StartCluster(t)
	a, b, files := replicaOf(t, members), replicaOf(t, members), state()
	alone := start(t, single(a))
	apply(t, alone.leading(t))
	writeFiles(t, a.Dir, files)
	writeFiles(t, a.Dir, map[string]string{"pki/etcd.key": "the user's"})
	expectRejected(t, a, "running")
	must(t, alone.stop())
	expectRejected(t, b, "not_migrated")

	first := start(t, a)
	settings := first.leading(t).Settings()
	expectFiles(t, a.Dir, files)
	expectFiles(t, a.Dir, map[string]string{"pki/etcd.key": "the user's", "audit-log.before-replicas": files["audit/log"]})
	if _, err := store.OpenKept(filepath.Join(a.Dir, "pki"), settings.Keeper); err == nil {
		t.Error("opened a directory that was not moved into etcd")
	}
	must(t, settings.Announce(t.Context(), []byte("a leads")))
	second := start(t, b)
	if got, err := second.Serving().Replicas.Announcement(t.Context()); err != nil || string(got) != "a leads" {
		t.Errorf("announcement: %q, %v", got, err)
	}
	must(t, first.stop())
	next := second.leading(t)
	expectFiles(t, b.Dir, files)
	expectAbsent(t, b.Dir, "pki")
	if before, now := settings.Revision, next.Settings().Revision; now != before+1 || before < uint64(time.Now().Add(-time.Hour).Unix()) {
		t.Errorf("the leaders have revisions %d and %d", before, now)
	}
	if check := next.CheckStorage(t.Context()); check.ID != "disk" || check.Status != health.OK || !strings.Contains(check.Message, "3 of 3 etcd endpoints are healthy (voting members: 3, quorum: 2)") {
		t.Errorf("storage: %+v", check)
	}

	admins, err := store.OpenKept(filepath.Join(b.Dir, "admins"), next.Settings().Keeper)
	must(t, err)
	must(t, errors.Join(admins.Remove("ca.key"), admins.Write("list", []byte("new")), second.stop()))
	start(t, a).leading(t)
	expectFiles(t, a.Dir, map[string]string{"admins/list": "new"})
	expectAbsent(t, a.Dir, "admins/ca.key")

	other := replicaOf(t, members)
	writeFiles(t, other.Dir, map[string]string{"trust/intermediate.key": "of another federation"})
	expectRejected(t, other, "state_mismatch")
	expectRejected(t, single(other), "replicated")
	expectFiles(t, other.Dir, map[string]string{"trust/intermediate.key": "of another federation"})
	b.Etcd = etcd.ExternalConfig{}
	expectRejected(t, single(b), "replicated")
}

func TestInterruptedMigrationLeavesTheDirectoryUsable(t *testing.T) {
	t.Parallel()
	members := etcdtest.StartCluster(t)
	a, b, files := replicaOf(t, members), replicaOf(t, members), state()
	writeFiles(t, a.Dir, files)
	link := filepath.Join(a.Dir, "spire", "link")
	must(t, os.Symlink("socket", link))
	failing := start(t, a)
	if <-failing.opened != nil || failing.stop() == nil {
		t.Fatal("a symbolic link was moved into etcd")
	}
	expectFiles(t, a.Dir, files)
	must(t, start(t, single(a)).stop())
	expectRejected(t, b, "not_migrated")

	must(t, errors.Join(os.Remove(link), os.Remove(filepath.Join(a.Dir, "trust/tokens/one"))))
	delete(files, "trust/tokens/one")
	again := start(t, a)
	again.leading(t)
	must(t, again.stop())
	start(t, b).leading(t)
	expectFiles(t, b.Dir, files)
	expectAbsent(t, b.Dir, "trust/tokens/one")
}

func TestBackupMovesFromEmbeddedEtcdToReplicasAndBack(t *testing.T) {
	t.Parallel()
	members := etcdtest.StartCluster(t)
	embedded, a, b, last := shortConfig(t), replicaOf(t, members), replicaOf(t, members), shortConfig(t)
	files := map[string]string{"trust/intermediate.key": "key", "federation/documents/1.document": "document", "proxies/leaves": "ledger"}
	writeFiles(t, embedded.Dir, files)
	alone := start(t, embedded)
	cluster := alone.leading(t)
	apply(t, cluster)
	archive, err := cluster.Settings().Backup(t.Context())
	must(t, errors.Join(err, alone.stop()))
	inPlace := a
	inPlace.Dir = embedded.Dir
	expectRejected(t, inPlace, "registry_embedded")

	must(t, archive.Restore(a.Dir, true, time.Now()))
	first := start(t, a)
	first.leading(t)
	second := start(t, b)
	must(t, first.stop())
	archive, err = second.leading(t).Settings().Backup(t.Context())
	must(t, err)
	if archive.Objects != 1 || bytes.Contains(archive.Registry, []byte(etcd.ReplicasPrefix)) {
		t.Errorf("the backup has %d objects and the registry %s", archive.Objects, archive.Registry)
	}
	if !archive.Replicas {
		t.Error("the backup does not record that it is of replicas")
	}
	late := replicaOf(t, members)
	must(t, archive.Restore(late.Dir, true, time.Now()))
	expectRejected(t, late, "state_exists")

	must(t, archive.Restore(last.Dir, true, time.Now()))
	_, err = start(t, last).leading(t).Settings().Objects.Get(t.Context(), entry)
	must(t, err)
	expectFiles(t, last.Dir, files)
}

func TestBackupOfReplicasReplacesTheStateInEtcd(t *testing.T) {
	t.Parallel()
	members := etcdtest.StartCluster(t)
	a, b, files := replicaOf(t, members), replicaOf(t, members), state()
	delete(files, "trust/tokens/one") // a restore revokes tokens
	delete(files, "machines/machines.json")
	writeFiles(t, a.Dir, files)
	first := start(t, a)
	apply(t, first.leading(t))
	second := start(t, b)
	must(t, first.stop())
	before := second.leading(t).Settings()
	archive, err := before.Backup(t.Context())
	must(t, errors.Join(err, second.stop()))

	client, err := etcd.External(t.Context(), a.Etcd)
	must(t, err)
	_, err = client.Delete(t.Context(), "/isthmus/", clientv3.WithPrefix())
	must(t, errors.Join(err, client.Close()))
	expectRejected(t, b, "state_missing")

	restored, empty := replicaOf(t, members), replicaOf(t, members)
	must(t, archive.Restore(restored.Dir, true, time.Now()))
	third := start(t, restored)
	third.leading(t)
	expectRejected(t, b, "state_mismatch")
	fourth := start(t, empty)
	must(t, third.stop())
	after := fourth.leading(t).Settings()
	_, err = after.Objects.Get(t.Context(), entry)
	must(t, err)
	expectFiles(t, empty.Dir, files)
	if after.Revision <= before.Revision {
		t.Errorf("revision %d after the restore, %d before", after.Revision, before.Revision)
	}
}

func TestOriginOfADataDirectory(t *testing.T) {
	unused, used, replicas := etcd.Usage{}, etcd.Usage{Used: true}, etcd.Usage{Used: true, State: "x"}
	copyOf, moving := func(id string) replicaRecord { return replicaRecord{State: id} }, replicaRecord{State: "x", Moving: true}
	for name, c := range map[string]struct {
		origin
		usage etcd.Usage
		code  string
	}{
		"new cluster":                           {origin{}, unused, ""},
		"single control plane in no federation": {origin{started: true}, used, ""},
		"machine whose package started once":    {origin{started: true, embedded: true}, replicas, ""},
		"that machine before the migration":     {origin{started: true, embedded: true}, used, "not_migrated"},
		"crash before the migration's end":      {origin{hasState: true, record: moving}, used, ""},
		"crash after the migration's end":       {origin{hasState: true, record: moving}, replicas, ""},
		"another replica migrated first":        {origin{hasState: true, record: moving}, etcd.Usage{State: "y"}, "state_mismatch"},
		"former leader of other replicas":       {origin{hasState: true, record: copyOf("y")}, replicas, "state_mismatch"},
		"former follower of other replicas":     {origin{record: copyOf("y")}, replicas, ""},
		"follower after etcd lost its data":     {origin{record: copyOf("x")}, unused, "state_missing"},
		"leader after etcd lost its data":       {origin{hasState: true, record: copyOf("x")}, unused, "state_missing"},
		"restore that was interrupted":          {origin{restoring: true}, used, ""},
	} {
		if err := c.check(c.usage); hint.CodeOf(err) != c.code || (err == nil) != (c.code == "") {
			t.Errorf("%s: got %v, want code %q", name, err, c.code)
		}
	}
}

func TestReplicaAddressMustBeFree(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer taken.Close()
	if err := checkBindable("--replica-listen", netip.MustParseAddrPort(taken.Addr().String())); err == nil || !strings.Contains(err.Error(), "--replica-listen") {
		t.Errorf("got %v", err)
	}
}
