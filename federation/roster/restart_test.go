package roster_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/rotation"
)

// TestRestart: another chain takes the place of the one held, though they have nothing in common; so it does after a crash,
// once it is on disk.
func TestRestart(t *testing.T) {
	_, old := chain(t, 5)
	_, next := chain(t, 2)
	last := next[len(next)-1]
	redo := &cataloguepb.Documents{}
	for _, d := range next {
		redo.Chain = append(redo.Chain, d.Wire())
	}
	data, err := proto.Marshal(redo)
	must(t, err)
	tests := []struct {
		why string
		do  func(t *testing.T, dir string)
	}{
		{"at once", func(t *testing.T, dir string) { must(t, open(t, dir).Restart(next)) }},
		{"after a crash before the first file was replaced", func(t *testing.T, dir string) {
			must(t, os.WriteFile(filepath.Join(dir, "restart"), data, 0o600))
		}},
		{"after one in the middle", func(t *testing.T, dir string) {
			must(t, os.WriteFile(filepath.Join(dir, "restart"), data, 0o600))
			files, err := filepath.Glob(filepath.Join(dir, "documents", "*"))
			must(t, err)
			must(t, os.Remove(files[2]))
		}},
	}
	for _, test := range tests {
		dir := filepath.Join(t.TempDir(), "federation")
		r := open(t, dir)
		must(t, r.Start(old))
		test.do(t, dir)
		again := open(t, dir)
		if got := again.Current(); got.Hash != last.Hash || len(again.Tail(1<<20)) != len(next) {
			t.Errorf("%s: it holds document %s and %d in all, want %s and %d", test.why, got.Version, len(again.Tail(1<<20)), last.Version, len(next))
		}
	}
	if err := open(t, filepath.Join(t.TempDir(), "federation")).Restart(nil); err == nil {
		t.Error("a chain of nothing was taken")
	}
}

// TestVouching: a root that has ended still vouches for members, one that was tainted in any document does not.
func TestVouching(t *testing.T) {
	key, docs := chain(t, 1)
	first := key.Root.ID
	r := open(t, filepath.Join(t.TempDir(), "federation"))
	if r.Vouching() != nil {
		t.Error("roots of no federation")
	}
	must(t, r.Start(docs))
	var ended []mesh.RootID
	for round, forced := range []bool{false, true, false} {
		next := newRoot(t)
		old := ca.Issuer{Certificate: key.Root.Certificate, Signer: key.Signer}
		var err error
		next.Root.Bridge, err = old.NewBridge(next.Root.Certificate, time.Now())
		must(t, err)
		order, err := r.Current().Order().Begin(rotation.Rotation{ID: "r", Started: time.Now(), Forced: forced, Deadline: time.Now().Add(time.Hour)}, next.Root.ID)
		must(t, err)
		d, err := document.Turn(r.Current(), key, order, &next, time.Now())
		must(t, err)
		must(t, r.Append(d.Wire()))
		if !forced {
			ended = append(ended, key.Root.ID)
		}
		for d.Rotation != nil {
			signs := key
			if d.Order().Signer() == next.Root.ID {
				signs = next
			}
			d, err = document.Turn(d, signs, d.Order().Next(), nil, time.Now())
			must(t, err)
			must(t, r.Append(d.Wire()))
		}
		key = next
		var got []mesh.RootID
		for _, root := range r.Vouching() {
			got = append(got, root.ID)
		}
		want := append([]mesh.RootID{key.Root.ID}, ended...)
		slices.Reverse(want[1:])
		if !slices.Equal(got, want) {
			t.Errorf("after rotation %d: %v vouch, want %v (the first is %s)", round+1, got, want, first)
		}
	}
}

func newRoot(t *testing.T) document.Key {
	t.Helper()
	signer, err := ca.NewKey()
	must(t, err)
	issuer, err := ca.NewRoot("fed.test", signer, time.Now())
	must(t, err)
	root, err := document.NewRoot(issuer.Certificate, documentpb.Root_PUBLISHED)
	must(t, err)
	return document.Key{Root: root, Signer: signer}
}
