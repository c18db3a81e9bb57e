// Package roster owns the chain of federation documents on disk: what this cluster knows of who is in the federation.
//
// A document is verified before it is written and written before it is published, so what others see survives a crash.
// Reading is an atomic pointer; appending is serialised. Only the present document stays decoded in memory.
package roster

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/store"
)

const (
	// folder inside the federation folder, and the suffix of one document in it. The name is the version, so that names
	// sort as versions do.
	folder, suffix = "documents", ".document"
	anchorFile     = "anchor.pem"
	// keep is how many documents stay: what a member of 0.3.0, which cannot skip any, may miss and still catch up from this
	// one. A document of 1,000 members is about 105 kB.
	keep = 1000
	// compactAt leaves room, so that not every append deletes a file.
	compactAt = keep + keep/4
	// Beyond the newest leastKept, documents stay only while all fit in diskBytes, or in keptBytes with a keeper.
	leastKept, diskBytes, keptBytes = 64, 32 << 20, 4 << 20
	// cached is how many of the newest documents are served from memory.
	cached = 8
)

// Roster is the owner of the chain. Its methods may be called from several goroutines.
type Roster struct {
	dir, docs, landmarks, dropped *store.Dir

	now func() time.Time
	// state is nil while the cluster is in no federation.
	state atomic.Pointer[state]
	// decoded is the older document that was last asked for.
	decoded atomic.Pointer[document.Sealed]
	// blocked is immutable once published; sorted.
	blocked atomic.Pointer[[]mesh.ClusterName]
	held    atomic.Bool // see Hold

	mu      sync.Mutex // serialises writers
	changed bell.Bell  // rung after each change of chain or of blocked
	// beside are documents, by hash, of branches that do not count so far.
	beside map[[32]byte]aside
	// alarmed is set after two signed documents of one version. A skip could then lead to the other one's branch unnoticed.
	alarmed bool
	// droppedMoves are the times of moves whose documents are no longer recent ones.
	droppedMoves map[mesh.ClusterName][]time.Time
}

// state is immutable once published.
type state struct {
	// chain has the landmarks, then the recent documents. Only the recent ones are sure to have no gap.
	chain   []entry
	current *document.Sealed // the last of chain
	origin  [32]byte
}

// Open opens the chain below dir (which is made if it is missing) and checks all of it: a damaged file is an error that
// names it. The keeper may be nil; the clock nil means time.Now.
func Open(dir string, keeper store.Keeper, now func() time.Time) (*Roster, error) {
	if now == nil {
		now = time.Now
	}
	top, err := store.OpenKept(dir, keeper)
	if err != nil {
		return nil, err
	}
	r := &Roster{dir: top, now: now}
	for name, sub := range map[string]**store.Dir{folder: &r.docs, landmarksFolder: &r.landmarks, droppedFolder: &r.dropped} {
		if *sub, err = top.Sub(name); err != nil {
			return nil, err
		}
	}
	if err := r.finishRestart(); err != nil {
		return nil, err
	}
	chain, err := r.load()
	if err == nil {
		chain, err = r.loadLandmarks(chain)
	}
	if err != nil {
		return nil, err
	}
	if last := lastOf(chain); last != nil {
		current, err := document.Claimed(last.wire)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", r.docs.Path(fileName(last.version)), err)
		}
		r.publish(chain, current)
	}
	blocked, err := r.readBlocked()
	if err != nil {
		return nil, err
	}
	slices.Sort(blocked)
	r.blocked.Store(&blocked)
	return r, nil
}

// entries are the retained documents, oldest first; nil while the cluster is in no federation.
func (r *Roster) entries() []entry {
	if s := r.state.Load(); s != nil {
		return s.chain
	}
	return nil
}

// indexOf finds a hash in a chain, or returns -1. It begins with the newest document, which is the likeliest.
func indexOf(chain []entry, hash [32]byte) int {
	for i := len(chain) - 1; i >= 0; i-- {
		if chain[i].hash == hash {
			return i
		}
	}
	return -1
}

func search(chain []entry, v document.Version) (int, bool) {
	return slices.BinarySearchFunc(chain, v, func(e entry, v document.Version) int { return e.version.Compare(v) })
}

// Current is the present document, nil while the cluster is in no federation.
func (r *Roster) Current() *document.Sealed {
	if s := r.state.Load(); s != nil {
		return s.current
	}
	return nil
}

// Began is the document with which the present phase of the roots began, of those that are kept; nil while the cluster is in
// no federation.
func (r *Roster) Began() *document.Sealed {
	held := r.state.Load()
	if held == nil {
		return nil
	}
	first := len(held.chain) - 1
	for now := held.chain[first].era; first > 0; first-- {
		before := held.chain[first-1].era
		if before.order.Epoch != now.order.Epoch || before.order.Phase() != now.order.Phase() || len(before.roots) != len(now.roots) {
			break
		}
	}
	if s, err := r.decode(held.chain[first]); err == nil {
		return s
	}
	return held.current // the file was dropped just now
}

// ErrMember is a second membership.
var ErrMember = errors.New("this cluster is already in a federation")

// Start takes over a chain the caller has verified (document.Found or document.Chain); the roster has to be empty.
func (r *Roster) Start(chain []*document.Sealed) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if cur := r.Current(); cur != nil {
		return fmt.Errorf("federation %q: %w", cur.Federation, ErrMember)
	}
	if len(chain) == 0 {
		return errors.New("start federation documents: the chain is empty")
	}
	// Newest first: after a crash in between, what is on disk still is a chain that ends with the present document.
	entries := entriesOf(chain)
	for _, e := range slices.Backward(entries) {
		if err := r.write(r.docs, e); err != nil {
			return err
		}
	}
	r.publish(entries, chain[len(chain)-1])
	return nil
}

// Append adds one document. It is idempotent: a document held already is no error. One that does not follow is
// document.ErrGap, a second truth about a version held *document.Alarm.
func (r *Roster) Append(wire *documentpb.Signed) error { return r.add(wire, false) }

// Advance is Append that also accepts a document after a gap, if [document.Skip] does.
func (r *Roster) Advance(wire *documentpb.Signed) error { return r.add(wire, true) }

func (r *Roster) add(wire *documentpb.Signed, skip bool) error {
	if indexOf(r.entries(), sha256.Sum256(wire.GetPayload())) >= 0 {
		return nil // without decoding it, and without the lock
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	held := r.state.Load()
	if held == nil {
		return errors.New("append federation document: this cluster has not joined a federation")
	}
	chain, last, e := held.chain, lastOf(held.chain), outline(wire)
	if indexOf(chain, e.hash) >= 0 {
		return nil
	}
	skip = skip && !r.alarmed
	if b, ok := r.apart(chain, e, skip); ok {
		return r.weigh(held, b, skip)
	}
	if e.version.Compare(last.version) <= 0 {
		return r.older(chain, e)
	}
	s, err := verify(held.current, wire, skip)
	if err != nil {
		return err
	}
	e = e.describe(last, s)
	chain = append(slices.Clip(chain), e)
	if !e.follows(*last) {
		return r.leap(chain, s)
	}
	if err := r.write(r.docs, e); err != nil {
		return err
	}
	r.publish(r.compact(chain), s)
	return nil
}

func verify(prev *document.Sealed, wire *documentpb.Signed, skip bool) (*document.Sealed, error) {
	if skip {
		return document.Skip(prev, wire)
	}
	return document.Next(prev, wire)
}

// older judges a document that is not held, and does not lead on from the present one. Callers hold r.mu.
func (r *Roster) older(chain []entry, e entry) error {
	offered, err := document.Claimed(e.wire)
	if err != nil {
		return err
	}
	i, found := search(chain, e.version)
	if !found {
		if i == 0 || inGap(chain, e.version) {
			return nil // nothing to compare it with
		}
		return fmt.Errorf("federation document %s is not in the chain that leads to %s", e.version, lastOf(chain).version)
	}
	var prev *document.Sealed
	held, err := r.decode(chain[i])
	if err == nil && i > 0 {
		prev, err = r.decode(chain[i-1])
	}
	if err == nil {
		err = document.Conflict(held, prev, e.wire)
	}
	if errors.As(err, new(*document.Alarm)) && document.Vouches(r.Current(), offered) { // a retired key cannot sign a skip
		r.alarmed = true
	}
	return err
}

// inGap reports whether a version is among those that were skipped or dropped between two documents of the chain.
func inGap(chain []entry, v document.Version) bool {
	i, found := search(chain, v)
	return !found && i > 0 && i < len(chain) && !chain[i].follows(chain[i-1])
}

// surplus is how many of the oldest recent documents are to go; kept says that a keeper has them.
func surplus(recent []entry, kept bool) (n int) {
	if len(recent) >= compactAt {
		n = len(recent) - keep
	}
	room := diskBytes
	if kept {
		room = keptBytes
	}
	return max(n, len(recent)-max(leastKept, fitting(recent, room)))
}

// compact drops the oldest documents where there are too many. What cannot be deleted now is deleted later.
func (r *Roster) compact(chain []entry) []entry {
	first := firstRecent(chain)
	drop := surplus(chain[first:], r.docs.Kept())
	if drop == 0 {
		return chain
	}
	// Oldest first, and stop at the first failure: a hole in the files would read as damage.
	chain, _ = r.retire(chain, first+drop, func(e entry) error {
		err := r.docs.Remove(fileName(e.version))
		if err == nil {
			r.rememberMoves(e)
		}
		return err
	})
	return chain
}

// publish makes chain, which nobody else has, the present one and wakes the watchers. Callers hold r.mu.
func (r *Roster) publish(chain []entry, current *document.Sealed) {
	for i := range len(chain) - cached {
		chain[i].wire = nil
	}
	r.state.Store(&state{chain: chain, current: current, origin: origin(chain)})
	r.changed.Ring()
}

// Watch returns a channel that gets a value at the start and after each change, of the document or of who is blocked,
// several changes making one. It is closed
// when ctx is done.
func (r *Roster) Watch(ctx context.Context) <-chan struct{} { return r.changed.Watch(ctx) }

// Trust gives the present document as the snapshot has it, without those that are blocked, with local anchors. They are kept on disk while they fit, so
// that a restart of the control plane gives no proxy a new secret. Nil while the cluster is in no federation.
func (r *Roster) Trust(self mesh.ClusterName) (*mesh.Trust, error) {
	d := r.Current()
	if d == nil {
		return nil, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	kept, err := r.dir.Read(anchorFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	// This cluster itself can only be in the file by a mistake of whoever edited it.
	blocked := slices.DeleteFunc(slices.Clone(r.Blocked()), func(c mesh.ClusterName) bool { return c == self })
	held := r.OnHold()
	if held {
		blocked = others(d, self)
	}
	hosts := deals(d, blocked)
	if err != nil || !anchor.Fits(kept, d.Trusted(), hosts, r.now()) {
		if kept, err = anchor.Make(d.Trusted(), hosts, r.now()); err != nil {
			return nil, fmt.Errorf("federation document %s: %w", d.Version, err)
		}
		if err := r.dir.Write(anchorFile, kept); err != nil {
			return nil, err
		}
	}
	t := trust(d, self, blocked, kept)
	if held {
		t.Unconfirmed = slices.DeleteFunc(others(d, self), func(c mesh.ClusterName) bool { return slices.Contains(r.Blocked(), c) })
		return t, nil
	}
	t.Links, t.LinkedPEM, err = r.links(d)
	return t, err
}

// Forget removes every document, newest first: the cluster is in no federation afterwards.
func (r *Roster) Forget() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	chain := r.entries()
	if chain == nil {
		return nil
	}
	if err := removeDocuments(r.landmarks); err != nil {
		return err
	}
	for _, e := range slices.Backward(chain[firstRecent(chain):]) {
		if err := r.docs.Remove(fileName(e.version)); err != nil {
			return err
		}
	}
	for _, name := range []string{anchorFile, blockedFile} {
		if err := r.dir.Remove(name); err != nil {
			return err
		}
	}
	if err := r.forgetLinks(nil); err != nil {
		return err
	}
	r.blocked.Store(nil)
	r.held.Store(false)
	r.beside, r.alarmed, r.droppedMoves = nil, false, nil
	r.state.Store(nil)
	r.changed.Ring()
	return nil
}
