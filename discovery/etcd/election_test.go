//go:build integration

package etcd

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/test/kit/etcdtest"
)

// forever is a TTL that no test outlasts.
const forever = time.Hour

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func clientOf(t *testing.T, c *etcdtest.Cluster) *clientv3.Client {
	t.Helper()
	client, err := External(t.Context(), ExternalConfig{Endpoints: c.Endpoints, Cert: c.Cert, Key: c.Key, CA: c.CA, DialTimeout: time.Minute})
	noError(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// candidate is a replica that campaigns, and leads until it is stopped.
type candidate struct {
	elected chan *Term
	ended   chan struct{}
	err     error // of Lead; read it after ended
	stop    func()
}

func electionOf(client *clientv3.Client, name, owner string, ttl time.Duration) ElectionConfig {
	return ElectionConfig{Client: client, Name: name, Owner: owner, TTL: ttl, Log: slog.New(slog.DiscardHandler)}
}

// campaign returns when the candidate has its place in the queue.
func campaign(t *testing.T, client *clientv3.Client, name string, ttl time.Duration) *candidate {
	t.Helper()
	election, err := JoinElection(t.Context(), electionOf(client, name, name, ttl))
	noError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	before, err := get(ctx, client, electionAt)
	noError(t, err)
	c := &candidate{elected: make(chan *Term, 1), ended: make(chan struct{})}
	go func() {
		defer close(c.ended)
		c.err = election.Lead(ctx, func(ctx context.Context, term *Term) error {
			c.elected <- term
			<-ctx.Done()
			return nil
		})
	}()
	c.stop = func() { cancel(); <-c.ended }
	t.Cleanup(c.stop)
	watching, done := context.WithCancel(ctx)
	defer done()
	<-client.Watch(watching, electionAt, clientv3.WithPrefix(), clientv3.WithRev(before.Header.Revision+1), clientv3.WithFilterDelete())
	return c
}

func (c *candidate) term(t *testing.T) *Term {
	t.Helper()
	select {
	case term := <-c.elected:
		return term
	case <-c.ended:
		t.Fatalf("the campaign ended: %v", c.err)
	case <-time.After(time.Minute):
		t.Fatal("not elected")
	}
	return nil
}

func TestDeposedLeaderWritesNothing(t *testing.T) {
	t.Parallel()
	client, ctx := clientOf(t, etcdtest.StartCluster(t)), t.Context()
	a, b, c := campaign(t, client, "a", forever), campaign(t, client, "b", forever), campaign(t, client, "c", forever)
	old := a.term(t)
	state, err := old.OpenState(ctx, "/data")
	noError(t, err)
	noError(t, errors.Join(state.Keep("/data/trust", "key", []byte("a")), old.Announce(ctx, []byte("a"))))
	if len(b.elected)+len(c.elected) > 0 {
		t.Fatal("two leaders")
	}

	// b loses its key while it waits, so it must not lead when a is gone.
	queue, err := client.Get(ctx, electionAt, clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend))
	noError(t, err)
	for _, i := range []int{1, 0} {
		_, err = client.Revoke(ctx, clientv3.LeaseID(queue.Kvs[i].Lease))
		noError(t, err)
	}
	if <-a.ended; hint.CodeOf(a.err) != "not_leader" {
		t.Errorf("the deposed leader ended with %v", a.err)
	}
	c.term(t)

	store := old.Store()
	_, objectErr := put(ctx, store, object("a"), []byte("{}"), config.AnyVersion)
	_, allocatedErr := store.CommitAllocated(ctx, 0, mesh.Allocated{})
	_, loadErr := store.Load(ctx, []byte("[]"), "id", 0)
	for write, err := range map[string]error{
		"object": objectErr, "allocation": allocatedErr, "dump": loadErr, "format": store.ClaimFormat(ctx), "announcement": old.Announce(ctx, []byte("late")),
		"file": state.Keep("/data/trust", "key", []byte("late")), "removal": state.Forget("/data/trust", "key"), "state": state.Create("id", func() error { return nil }),
	} {
		if !errors.Is(err, ErrNotLeader) {
			t.Errorf("%s: got %v", write, err)
		}
	}
	if usage, err := store.Usage(ctx); err != nil || usage != (Usage{}) {
		t.Errorf("the registry was changed: %+v, %v", usage, err)
	}
	if got, err := store.Announcement(ctx); err != nil || string(got) != "a" {
		t.Errorf("announcement: %q, %v", got, err)
	}
	if len(b.elected) > 0 {
		t.Fatal("a candidate without a key was elected")
	}
	if c.stop(); c.err != nil {
		t.Errorf("a leader that was stopped ended with %v", c.err)
	}
	expectFiles(t, b.term(t), "/data/trust", map[string]string{"key": "a"})
}

func TestReplicaNameHasOneLiveOwner(t *testing.T) {
	t.Parallel()
	members := etcdtest.StartCluster(t)
	client, killed := clientOf(t, members), clientOf(t, members)
	campaign(t, killed, "a", forever).term(t)
	noError(t, killed.Close())
	campaign(t, client, "a", forever).term(t) // does not wait for the killed process's lease

	const ttl = 3 * time.Second
	_, err := JoinElection(t.Context(), electionOf(client, "dead", "dead", ttl))
	noError(t, err)
	campaign(t, client, "live", ttl)
	var both sync.WaitGroup
	for name, want := range map[string]string{"dead": "", "live": codeNameTaken} {
		both.Go(func() {
			if _, err := JoinElection(t.Context(), electionOf(client, name, "another directory", ttl)); hint.CodeOf(err) != want || (err == nil) != (want == "") {
				t.Errorf("the name of a %s replica: got %v", name, err)
			}
		})
	}
	both.Wait()
}

func TestLeaderAndWatchOutlastAMemberAndTheQuorum(t *testing.T) {
	t.Parallel()
	members, ctx := etcdtest.StartCluster(t), t.Context()
	client := clientOf(t, members)
	a, b := campaign(t, client, "a", 5*time.Second), campaign(t, clientOf(t, members), "b", 5*time.Second)
	term := a.term(t)
	store, updates := term.Store(), source(t, NewStore(clientOf(t, members)))
	state, err := term.OpenState(ctx, "/data")
	noError(t, err)
	expectWorking := func(name string, status health.Status) {
		t.Helper()
		noError(t, state.Keep("/data/trust", "key", []byte(name)))
		noError(t, retry(ctx, func(ctx context.Context) error {
			_, err := put(ctx, store, object(name), []byte("{}"), config.AnyVersion)
			return err
		}))
		for seen := false; !seen; {
			select {
			case batch := <-updates:
				seen = slices.ContainsFunc(batch, func(u mesh.Update) bool { set, _ := u.(mesh.SetObject); return set.Name == object(name) })
			case <-time.After(time.Minute):
				t.Fatalf("the watch did not report %s", name)
			}
		}
		if check := store.Health(ctx); check.Status != status {
			t.Errorf("%s: %+v", name, check)
		}
	}
	expectWorking("all", health.OK)
	first := members.Leader()
	members.Stop(first)
	expectWorking("two", health.Warn)

	members.Stop((first + 1) % etcdtest.Members)
	var outage sync.WaitGroup
	outage.Go(func() {
		if check := store.Health(ctx); check.Status != health.Fail {
			t.Errorf("without a quorum: %+v", check)
		}
	})
	outage.Go(func() {
		if _, err := store.Announcement(ctx); hint.CodeOf(err) != "registry_timeout" {
			t.Errorf("a read without a quorum: %v", err)
		}
	})
	if err := state.Keep("/data/trust", "failed", []byte("x")); hint.CodeOf(err) != "registry_timeout" { // takes longer than the TTL
		t.Errorf("a write without a quorum: %v", err)
	}
	outage.Wait()
	members.Restart(first)
	expectWorking("back", health.Warn)
	if len(b.elected) > 0 {
		t.Error("the outage changed the leader")
	}
	a.stop()
	expectFiles(t, b.term(t), "/data/trust", map[string]string{"key": "back"})
}
