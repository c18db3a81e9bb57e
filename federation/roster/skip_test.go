package roster_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/roster"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/rotation"
)

// history is one branch of documents, and the key that signs the next one.
type history struct {
	t    *testing.T
	key  document.Key
	docs []*document.Sealed
}

func newHistory(t *testing.T) *history {
	key, docs := chain(t, 3)
	return &history{t, key, docs}
}

func (h *history) last() *document.Sealed { return h.docs[len(h.docs)-1] }

func (h *history) fork() *history { return &history{h.t, h.key, slices.Clone(h.docs)} }

func (h *history) add(d *document.Sealed, err error) *history {
	h.t.Helper()
	must(h.t, err)
	h.docs = append(h.docs, d)
	return h
}

func (h *history) join(prefix string, n int) *history {
	for range n {
		h.add(document.Admit(h.last(), h.key, member(mesh.ClusterName(fmt.Sprint(prefix, len(h.docs)))), time.Now()))
	}
	return h
}

// inflate adds members of 7.5 kB. With 9 of them, a keeper retains only 64 documents.
func (h *history) inflate(n int) *history {
	m := member("large")
	for i := range 120 {
		m.Namespaces = append(m.Namespaces, fmt.Sprintf("n%060d", i))
	}
	for i := range n {
		m.Name = mesh.ClusterName(fmt.Sprint("large", i))
		h.add(document.Admit(h.last(), h.key, m, time.Now()))
	}
	return h
}

func (h *history) evict(name mesh.ClusterName) *history {
	return h.add(document.Evict(h.last(), h.key, name, time.Now().Add(time.Hour), time.Now()))
}

func (h *history) restore(by mesh.ClusterName) *history {
	return h.add(document.Restore(h.last(), h.key, by, time.Now().Add(time.Duration(len(h.docs)))))
}

// rotate replaces the root CA, with joins between the steps.
func (h *history) rotate(forced bool) *history {
	next := newRoot(h.t)
	var err error
	old := ca.Issuer{Certificate: h.key.Root.Certificate, Signer: h.key.Signer}
	next.Root.Bridge, err = old.NewBridge(next.Root.Certificate, time.Now())
	must(h.t, err)
	plan := rotation.Rotation{ID: "r", Started: time.Now(), Forced: forced, Deadline: time.Now().Add(time.Hour)}
	order, err := h.last().Order().Begin(plan, next.Root.ID)
	must(h.t, err)
	h.add(document.Turn(h.last(), h.key, order, &next, time.Now()))
	for h.last().Rotation != nil {
		if h.last().Order().Signer() == next.Root.ID {
			h.key = next
		}
		h.join("during", 3)
		h.add(document.Turn(h.last(), h.key, h.last().Order().Next(), nil, time.Now()))
	}
	return h
}

// holder is a roster that can be opened again.
type holder struct {
	*roster.Roster
	dir string
}

// hold gives a roster that has seen the whole history. With skips it retains only the landmarks and the last document.
func (h *history) hold(skips bool) holder {
	dir := filepath.Join(h.t.TempDir(), "federation")
	r := holder{open(h.t, dir), dir}
	must(h.t, r.Start(h.docs[:1]))
	differ := func(i, j int) bool {
		a, b := h.docs[i], h.docs[j]
		return a.Version.Term != b.Version.Term || a.Order().Phase() != b.Order().Phase()
	}
	for i, d := range h.docs {
		if !skips || i == 0 || i == len(h.docs)-1 || differ(i-1, i) || differ(i, i+1) {
			must(h.t, r.Advance(d.Wire()))
		}
	}
	return r
}

// fetch takes what from offers, as a stream does.
func (r holder) fetch(from holder) (n int, err error) {
	for _, wire := range from.Shortcut(r.Current().Version, r.Marks()) {
		if err := r.Advance(wire); err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

// wantAt also checks the files: they have to open again, and 0.3.0 needs a documents folder without gaps.
func (r holder) wantAt(t *testing.T, h *history) {
	t.Helper()
	again := open(t, r.dir)
	if r.Current().Hash != h.last().Hash || again.Current().Hash != h.last().Hash {
		t.Fatalf("holds %s, and %s after a restart; want %s", r.Current().Version, again.Current().Version, h.last().Version)
	}
	if again.Origin() != r.Origin() || !slices.Equal(again.Marks(), r.Marks()) {
		t.Error("a restart changes the retained documents")
	}
	files, err := filepath.Glob(filepath.Join(r.dir, "documents", "*"))
	must(t, err)
	for i, file := range files {
		data, err := os.ReadFile(file)
		must(t, err)
		wire, err := document.Unmarshal(data)
		must(t, err)
		if want := h.docs[len(h.docs)-len(files)+i]; !proto.Equal(wire, want.Wire()) {
			t.Errorf("%s is not document %s", file, want.Version)
		}
	}
}

func TestOfflineMemberSkipsToThePresent(t *testing.T) {
	h := newHistory(t).inflate(9)
	before, compromised := h.fork(), h.key.Root.ID
	h.add(document.Move(h.last(), h.key, "c2", nil, time.Now()))
	h.join("a", 4).rotate(true).join("b", 4).restore("c1").evict("c0").join("d", 70)
	kept := sizes{}
	dir := filepath.Join(t.TempDir(), "federation")
	r, err := roster.Open(dir, kept, nil)
	must(t, err)
	must(t, r.Start(h.docs[:1]))
	for _, d := range h.docs[1:] {
		must(t, r.Append(d.Wire()))
	}
	if len(kept) > 64+16 || len(r.Tail(1<<30)) != 64 {
		t.Errorf("the keeper has %d documents, and a joiner gets %d; want the newest 64 and the landmarks", len(kept), len(r.Tail(1<<30)))
	}
	if got := r.Moves("c2"); len(got) != 1 {
		t.Errorf("%d moves are known after their document was dropped, want 1", len(got))
	}
	peer := holder{r, dir}
	peer.wantAt(t, h)

	late := before.hold(false)
	n, err := late.fetch(peer)
	if must(t, err); n > 16 {
		t.Errorf("fetched %d documents, want only the landmarks and the last", n)
	}
	late.wantAt(t, h)
	if late.Origin() != peer.Origin() || late.Began().Hash != peer.Began().Hash {
		t.Error("it does not know where the term or the phase began")
	}
	if slices.ContainsFunc(late.Vouching(), func(r document.Root) bool { return r.ID == compromised }) {
		t.Error("it has missed that a root CA was compromised")
	}

	// It can help the next one, also through the catch-up protocol, whose responses are limited.
	for _, from := range []holder{late, peer} {
		later := before.hold(true)
		for range 3 {
			for _, wire := range from.Since(later.Current().Version, later.Marks(), 4<<20) {
				must(t, later.Advance(wire))
			}
		}
		later.wantAt(t, h)
	}
}

func TestSkipsThatAreRejected(t *testing.T) {
	for _, test := range []struct {
		why string
		// build extends the history that is held, and returns the document that is offered.
		build func(held *history) *documentpb.Signed
	}{
		{"over a rotation", func(h *history) *documentpb.Signed { return h.fork().rotate(false).join("a", 2).last().Wire() }},
		{"over the start of a term", func(h *history) *documentpb.Signed { return h.fork().restore("east").join("a", 2).last().Wire() }},
		{"to the start of a term", func(h *history) *documentpb.Signed { return h.fork().join("a", 2).restore("c0").last().Wire() }},
		{"signed by an unknown key", func(h *history) *documentpb.Signed {
			forged := h.fork()
			forged.key.Signer = newRoot(t).Signer
			return forged.join("a", 3).last().Wire()
		}},
		{"signed by a retired root", func(h *history) *documentpb.Signed {
			forged := h.fork().join("a", 40)
			h.rotate(false)
			return forged.last().Wire()
		}},
		{"to a branch without the eviction", func(h *history) *documentpb.Signed {
			other := h.fork().join("a", 3)
			h.evict("c0")
			return other.last().Wire()
		}},
		{"to another restore of the same member", func(h *history) *documentpb.Signed {
			other := h.fork().evict("c2").restore("c0").join("a", 5)
			h.restore("c0").evict("c2")
			return other.last().Wire()
		}},
		{"to the next version of another branch", func(h *history) *documentpb.Signed {
			other := h.fork().evict("c0").evict("c1")
			h.evict("c1")
			return other.last().Wire()
		}},
	} {
		held := newHistory(t)
		offered := test.build(held)
		r := held.hold(false)
		if err := r.Advance(offered); err == nil || r.Current().Hash != held.last().Hash {
			t.Errorf("%s: error %v, and it holds %s", test.why, err, r.Current().Version)
		}
	}
}

func TestNoSkipAfterAnAlarm(t *testing.T) {
	held := newHistory(t)
	other := held.fork().evict("c0").evict("c1").join("a", 3)
	r := held.evict("c1").hold(false)
	if _, err := r.fetch(other.hold(false)); !errors.As(err, new(*document.Alarm)) {
		t.Errorf("fetching from the other branch: %v, want an alarm", err)
	}
	if err := r.Advance(other.last().Wire()); err == nil {
		t.Error("it has skipped to the other branch")
	}
	r.wantAt(t, held)
}

func TestForksResolveAcrossGaps(t *testing.T) {
	trunk := newHistory(t).join("a", 5)
	old := trunk.fork().evict("a5").join("old", 20)
	one, other := trunk.fork().restore("c0").join("one", 9), trunk.fork().join("x", 3).restore("c1").join("other", 4)
	third := other.fork().restore("c2").join("third", 4)
	winner, loser := one, other
	if a, b := one.hold(true).Origin(), other.hold(true).Origin(); string(b[:]) < string(a[:]) {
		winner, loser = other, one
	}
	for _, test := range []struct {
		why            string
		loses, follows *history
	}{{"a higher term", old, one}, {"the same term", loser, winner}, {"a higher term after the same", one, third}} {
		for _, skips := range [][2]bool{{true, true}, {true, false}, {false, true}} {
			t.Run(fmt.Sprint(test.why, skips), func(t *testing.T) {
				a, b := test.loses.hold(skips[0]), test.follows.hold(skips[1])
				_, _ = b.fetch(a) // whatever it makes of the losing branch, it stays on its own
				b.wantAt(t, test.follows)
				_, err := a.fetch(b)
				must(t, err)
				a.wantAt(t, test.follows)
				dropped, err := a.Dropped()
				if must(t, err); a.Origin() != b.Origin() || len(dropped) == 0 {
					t.Errorf("origins differ, or none of the lost documents was set aside (%d)", len(dropped))
				}
				if blocked := slices.Contains(a.Blocked(), "a5"); blocked != (test.loses == old) {
					t.Errorf("blocked are %v; a member that only the lost branch evicted has to be", a.Blocked())
				}
			})
		}
	}
}

// 0.3.0 does not know the landmarks, so it leaves them behind when it leaves a federation or drops the next one.
func TestStaleLandmarksAreRemoved(t *testing.T) {
	r := newHistory(t).join("a", 3).restore("c0").join("b", 3).hold(true)
	next := newHistory(t).join("c", 20)
	must(t, os.RemoveAll(filepath.Join(r.dir, "documents")))
	must(t, os.Rename(filepath.Join(next.hold(true).dir, "documents"), filepath.Join(r.dir, "documents")))
	again := open(t, r.dir)
	left, err := os.ReadDir(filepath.Join(r.dir, "landmarks"))
	if must(t, err); len(left) != 0 || len(again.Roots()) != 1 || again.Current().Hash != next.last().Hash {
		t.Errorf("%d landmarks and %d roots remain of another federation", len(left), len(again.Roots())-1)
	}
}

func TestOldDocumentsTakeLittleMemoryAndLimitedDisk(t *testing.T) {
	h := newHistory(t).inflate(55)
	r := h.hold(false)
	before := liveHeap()
	for i := range 90 {
		next, err := document.Admit(r.Current(), h.key, member(mesh.ClusterName(fmt.Sprint("m", i))), time.Now())
		must(t, err)
		must(t, r.Append(next.Wire()))
	}
	again := open(t, r.dir)
	size, files := proto.Size(r.Current().Wire()), len(again.Tail(1<<30))
	if grown := liveHeap() - before; grown > 20*int64(size) || files*size > 33<<20 || files < 64 {
		t.Errorf("with documents of %d bytes, two rosters have grown by %d bytes, and there are %d files", size, grown, files)
	}
	runtime.KeepAlive([]any{r, again, h})
}
