package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/test/kit/kindexample"
)

// leader is one run of a source whose state is in the Secrets of a test server.
type leader struct {
	t      *testing.T
	source *Source
	feed   *feed
	state  *State         // nil on a follower
	sent   mesh.SetObject // the last update
}

func startLeader(t *testing.T, client *Client, objects ...any) *leader {
	t.Helper()
	l := startFollower(t, client, objects...)
	l.promote()
	return l
}

// promote begins as Source.Persist does, and stop writes.
func (l *leader) promote() {
	l.t.Helper()
	l.state = l.source.client.State("/state")
	l.must(l.source.lead(l.t.Context(), l.state, "/state/valid"))
}

// startFollower loads the state and lists objects, as Source.Run does.
func startFollower(t *testing.T, client *Client, objects ...any) *leader {
	t.Helper()
	l := &leader{t: t}
	l.source = client.NewSource(SourceConfig{
		Logger: slog.New(slog.DiscardHandler),
		Stored: func(ctx context.Context, file string) ([]byte, error) { return client.StateFile(ctx, "valid/"+file) },
		Send: func(_ context.Context, updates ...mesh.Update) error {
			l.sent = updates[len(updates)-1].(mesh.SetObject)
			return nil
		},
	})
	l.feed = l.source.connect(t.Context(), l.source.configuration(schema.GroupVersionResource{}))
	l.source.kinds.all = []*kindWatch{{feed: l.feed}}
	l.must(l.source.valid.load(t.Context()))
	l.must(l.feed.Replace(objects, ""))
	l.source.valid.prune()
	return l
}

func (l *leader) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *leader) stop() { l.must(l.source.valid.flush(l.t.Context(), l.state, "/state/valid")) }

func (l *leader) reports(code string) bool {
	return slices.ContainsFunc(l.sent.Findings, func(f mesh.Finding) bool { return f.Code == code })
}

// meaning is the last value that was sent, without the text that it was compiled from.
func (l *leader) meaning() any {
	if o, ok := l.sent.Value.(*rule.Object); ok {
		without := *o
		without.Source = nil
		return without
	}
	return l.sent.Value
}

func TestLastValidVersionOfEveryKindStaysInForce(t *testing.T) {
	for _, kind := range config.Kinds() {
		if kind.Name == config.KindService || kind.Name == config.KindWorkloadEntry || kind.Name == config.KindWorkloadGroup {
			continue // see inForce
		}
		t.Run(kind.Name, func(t *testing.T) {
			version := func(uid, spec string) any {
				return parseOne(t, fmt.Sprintf("{apiVersion: %s, kind: %s, metadata: {name: default, namespace: %s, uid: %s, creationTimestamp: '2026-01-02T03:04:05Z'}, spec: %s}",
					kind.APIVersion(), kind.Written(), mesh.SystemNamespace, uid, spec))
			}
			var example map[string]json.RawMessage
			kindexample.Of(t, kind.Name).Decode(t, kindexample.Example, &example)
			valid, invalid := version("first", cmp.Or(string(example["spec"]), "{}")), version("first", "{unknown: 1}")
			server, client, _ := withSecrets(t)
			l := startLeader(t, client, valid)
			want := l.meaning()
			if want == nil || config.HasError(l.sent.Findings) {
				t.Fatalf("the valid version has the findings %v", l.sent.Findings)
			}
			check := func(when string, inForce bool) {
				t.Helper()
				if got := reflect.DeepEqual(l.meaning(), want); got != inForce || l.reports(mesh.CodeLastValid) != inForce || inForce && l.reports(mesh.CodeClosed) || !config.HasError(l.sent.Findings) {
					t.Errorf("%s: the valid version is in force: %v, want %v; findings %v", when, got, inForce, l.sent.Findings)
				}
			}
			l.stop()
			l = startLeader(t, client, invalid)
			check("edited while no control plane ran", true)
			l.stop()
			l = startLeader(t, client, invalid)
			check("after another restart", true)

			l.must(l.feed.Update(valid))
			if config.HasError(l.sent.Findings) || l.reports(mesh.CodeLastValid) {
				t.Errorf("corrected, it has the findings %v", l.sent.Findings)
			}
			l.must(l.feed.Update(invalid))
			check("edited while it runs", true)
			l.must(l.feed.Replace([]any{version("second", "{unknown: 1}")}, ""))
			check("deleted and created again", false)

			l.must(l.feed.Delete(invalid))
			if l.stop(); len(server.all) > 0 {
				t.Errorf("deleted, it leaves %d Secrets", len(server.all))
			}
			startLeader(t, client, valid).stop()
			if startLeader(t, client).stop(); len(server.all) > 0 {
				t.Errorf("deleted while no control plane ran, it leaves %d Secrets", len(server.all))
			}
		})
	}
}

// TestInvalidMeshSettingsKeepThePlaintextDefault: pods without sidecars depend on it.
func TestInvalidMeshSettingsKeepThePlaintextDefault(t *testing.T) {
	for spec, root := range map[string]string{"{unknown: 1}": "", "{unknown: 1, rootNamespace: mesh}": "mesh"} {
		got := compiled(&config.Compiler{}, parseOne(t, "{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system}, spec: "+spec+"}"))
		if o, _ := got.Value.(*rule.Object); o == nil || !o.Mesh.Open || o.Mesh.Root != root || !config.HasError(got.Findings) {
			t.Errorf("%s: %+v with %v, want an open mesh with root %q and an error", spec, o, got.Findings, root)
		}
	}
}

// flakyKeeper stores files in memory, and fails while down is set.
type flakyKeeper struct {
	mu    sync.Mutex
	down  bool
	files map[string][]byte
}

func (k *flakyKeeper) Files(string) (map[string][]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.files), nil
}

func (k *flakyKeeper) stored(_ context.Context, file string) ([]byte, error) {
	files, err := k.Files("")
	return files[file], err
}

func (k *flakyKeeper) Forget(folder, name string) error { return k.Keep(folder, name, nil) }

func (k *flakyKeeper) Keep(_, name string, data []byte) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.down {
		return errors.New("the API server is down")
	}
	if k.files[name] = data; data == nil {
		delete(k.files, name)
	}
	return nil
}

func TestLastValidRetriesAndFlushesAtShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keeper, log := &flakyKeeper{down: true, files: map[string][]byte{}}, slog.New(slog.DiscardHandler)
		name := mesh.ObjectName{Kind: config.KindSidecar, Namespace: "shop", Name: "default"}
		stored := func() string {
			synctest.Wait()
			next := newLastValid(keeper.stored, log)
			if err := next.load(t.Context()); err != nil {
				t.Fatal(err)
			}
			return string(next.get(name, "uid"))
		}
		l := newLastValid(keeper.stored, log)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go l.run(ctx, keeper, "")
		l.put(name, "uid", 1, []byte("1"))
		synctest.Wait()
		keeper.mu.Lock()
		keeper.down = false
		keeper.mu.Unlock()
		if time.Sleep(validPause); stored() != "1" {
			t.Errorf("after a failed write %q is stored, want 1", stored())
		}
		l.put(name, "uid", 2, []byte("2"))
		if stop(); stored() != "2" {
			t.Errorf("after shutdown %q is stored, want 2", stored())
		}
		keeper.files["0.json"] = []byte(`{"format":2,"objects":{}}`)
		if err := newLastValid(keeper.stored, log).load(t.Context()); err == nil {
			t.Error("a newer format is read")
		}
	})
}

func TestPromotedFollowerWritesOnlyWhatDiffers(t *testing.T) {
	version := func(number int, spec string) any {
		return parseOne(t, fmt.Sprintf("{apiVersion: security.istio.io/v1, kind: PeerAuthentication, metadata: {name: default, namespace: shop, uid: u, resourceVersion: '%d'}, spec: %s}", number, spec))
	}
	first, second, invalid := version(1, "{mtls: {mode: PERMISSIVE}}"), version(2, "{mtls: {mode: STRICT}}"), version(3, "{unknown: 1}")
	server, client, _ := withSecrets(t)
	old, follower := startLeader(t, client, first), startFollower(t, client, first)
	old.must(old.feed.Update(second))
	old.stop()
	want, written := old.meaning(), server.version

	follower.must(follower.feed.Replace([]any{invalid}, "")) // its watch was broken during the second version
	follower.promote()
	if follower.stop(); !reflect.DeepEqual(follower.meaning(), want) || server.version != written {
		t.Errorf("in force: %+v after %d writes, want the previous leader's %+v after none", follower.meaning(), server.version-written, want)
	}

	next := startFollower(t, client, version(4, "{mtls: {mode: DISABLE}}"))
	want = next.meaning()
	next.must(next.feed.Update(version(5, "{unknown: 1}")))
	next.promote() // the leader died before it stored the fourth version
	if next.stop(); !reflect.DeepEqual(startFollower(t, client, invalid).meaning(), want) {
		t.Error("the promoted follower's newer version was not stored")
	}
}

func TestFollowerAdoptsTheLeadersNewerVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keeper, log := &flakyKeeper{files: map[string][]byte{}}, slog.New(slog.DiscardHandler)
		name := mesh.ObjectName{Kind: config.KindSidecar, Namespace: "shop", Name: "default"}
		leader, follower := newLastValid(nil, log), newLastValid(keeper.stored, log)
		go leader.run(t.Context(), keeper, "")
		var replaced atomic.Int32
		go follower.follow(t.Context(), func() { replaced.Add(1) })
		follower.put(name, "uid", 2, []byte("2"))
		follower.get(name, "uid")
		for _, c := range []struct {
			stored   int64
			want     string
			replaced int32
		}{{1, "2", 0}, {3, "3", 1}} {
			leader.put(name, "uid", c.stored, fmt.Append(nil, c.stored))
			time.Sleep(3 * validRefresh)
			if got := string(follower.get(name, "uid")); got != c.want || replaced.Load() != c.replaced {
				t.Errorf("the leader stored version %d: the follower has %s after %d changes, want %s after %d", c.stored, got, replaced.Load(), c.want, c.replaced)
			}
		}
	})
}

func TestLargestNamespaceLosesItsOwnVersions(t *testing.T) {
	object := make([]byte, 10)
	kept := fitting([]validVersion{{Namespace: "aaa", Name: "1", Object: object}, {Namespace: "aaa", Name: "2", Object: object}, {Namespace: "shop", Object: object}}, 25)
	if len(kept) != 2 || kept[0].Namespace != "shop" {
		t.Errorf("kept %+v, want that of shop and one of aaa", kept)
	}
}
