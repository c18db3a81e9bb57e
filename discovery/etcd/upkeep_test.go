//go:build integration

package etcd

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/hint"
)

const smallQuota = 16 << 20

// serveSmall starts a server with a small quota. The caller closes it.
func serveSmall(t *testing.T, dir string) *Server {
	t.Helper()
	s, err := Embedded(t.Context(), EmbeddedConfig{Dir: dir, RunDir: shortDir(t), quota: smallQuota})
	noError(t, err)
	return s
}

func putLarge(t *testing.T, store *Store, name string) error {
	_, err := store.Commit(t.Context(), config.Change{Name: object(name), JSON: bytes.Repeat([]byte("x"), 256<<10), Expect: config.AnyVersion})
	return err
}

// fill writes until etcd is at its quota, and returns the number of successful writes.
func fill(t *testing.T, store *Store, name func(int) string) int {
	t.Helper()
	for i := range 200 {
		if err := putLarge(t, store, name(i)); hint.CodeOf(err) == "registry_full" {
			return i
		} else if err != nil {
			t.Fatal(err)
		}
	}
	t.Fatal("etcd accepted three times its quota")
	return 0
}

func TestHistoryNeverFillsTheEmbeddedServer(t *testing.T) {
	t.Parallel()
	s := serveSmall(t, t.TempDir())
	defer func() { noError(t, s.Close()) }()
	for range 2 * smallQuota >> 18 {
		noError(t, putLarge(t, s.Store(), "a"))
	}
	if versions, err := s.Store().History(t.Context(), object("a"), 2); err != nil || len(versions) != 2 {
		t.Errorf("got %d versions (%v), want the previous one too", len(versions), err)
	}
}

func TestDirectoryThatWasLeftFullAcceptsWrites(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := serveSmall(t, dir)
	s.upkeep.close() // as in an earlier release
	fill(t, s.Store(), func(int) string { return "a" })
	noError(t, s.Close())

	s = serveSmall(t, dir)
	defer func() { noError(t, s.Close()) }()
	noError(t, putLarge(t, NewStore(s.Client()), "b"))
	if _, err := s.Store().Get(t.Context(), object("a")); err != nil || s.etcd.Server.Backend().Size() > smallQuota/4 {
		t.Errorf("the database has %d bytes; reading the old object: %v", s.etcd.Server.Backend().Size(), err)
	}
}

func TestServerFullOfObjectsRecoversAfterDeletions(t *testing.T) {
	t.Parallel()
	s := serveSmall(t, t.TempDir())
	defer func() { noError(t, s.Close()) }()
	written := fill(t, s.Store(), func(i int) string { return fmt.Sprint("s", i) })
	if r := s.Limits()[0]; r.Ratio() < r.Limit.WarnShare() {
		t.Errorf("a full server reports %d of %d bytes", r.Used, r.Size)
	}
	for i := range written / 2 {
		noError(t, s.Store().Delete(t.Context(), object(fmt.Sprint("s", i)), config.AnyVersion))
	}
	noError(t, putLarge(t, s.Store(), "new"))
	// If a pass cleared the alarm between two deletions, the space of the later ones returns with the next timed pass.
	for deadline := time.Now().Add(upkeepTimeout); ; time.Sleep(upkeepEvery / 100) {
		r := s.Limits()[0]
		if r.Ratio() < r.Limit.WarnShare() {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("a half-empty server reports %d of %d bytes", r.Used, r.Size)
		}
	}
}
