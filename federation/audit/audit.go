// Package audit is the log of what was done to the trust of a federation: tokens, joins, evictions, links, rotations,
// restores, alarms.
//
// The authority writes an entry before it acts. Entries form a chain by their hashes, whose head stands in the federation
// document, and travel to the members beside documents, so that every member can show the log and a restored authority
// goes on from its copy. The log of a federation has one writer at a time: what a cluster does for itself alone belongs
// into a log of its own, in another folder.
//
// chain.go decides and touches nothing; here is the disk.
package audit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"isthmus.dev/isthmus/api/peer/auditpb"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/rootkey"
	"isthmus.dev/isthmus/trust/store"
)

const (
	// MaxBytes is how long the file of a log may become before its oldest half is replaced by a checkpoint.
	MaxBytes = 16 << 20
	// KeptBytes is that of one that is kept elsewhere as well, where it is written as a whole.
	KeptBytes = 1 << 20
	fileName  = "entries"
	// replacedPrefix is that of files with entries that others took the place of; maxReplaced is how many there may be.
	replacedPrefix = "replaced-"
	maxReplaced    = 16
)

// Action says what was done.
type Action string

// The actions. Programs branch on them, so none is renamed.
const (
	TokenCreated Action = "token_created" // object: the cluster that may join
	TokenRevoked Action = "token_revoked"
	TokenUsed    Action = "token_used"
	Joined       Action = "joined" // object: the cluster, as in the next ones
	Left         Action = "left"
	Evicted      Action = "evicted"
	Moved        Action = "moved"   // detail: where its gateways are now
	Granted      Action = "granted" // detail: the namespaces that it may export from now
	Blocked      Action = "blocked"
	Unblocked    Action = "unblocked"
	Linked       Action = "linked" // object: the link
	Unlinked     Action = "unlinked"
	LinkRoots    Action = "link_roots" // the link has other roots; detail: who says so
	Rotation     Action = "rotation"   // object: its id; detail: the phase that begins
	Alarm        Action = "alarm"      // object: its code
	Restored     Action = "restored"   // object: the cluster that is the authority now; see Log.Restored
	Recovery     Action = "recovery"   // a backup left this machine, or there is a new recovery secret; object: which of them
	Checkpoint   Action = "checkpoint" // written by the log itself: older entries were left out
	Missing      Action = "gap"        // stands for entries that are missing; never written
	Damaged      Action = "damaged"    // stands for a line that cannot be read; never written

	CredentialCreated Action = "credential_created" // object: the name of an admin credential
	CredentialRevoked Action = "credential_revoked" // object: its name or serial number
	BackedUp          Action = "backed_up"          // a backup of the cluster's state left this machine

	Drained   Action = "drained" // object: the cluster
	Undrained Action = "undrained"
)

// Entry is one thing that was done. Text may come from outside: what is too long is cut off, control characters become
// spaces.
type Entry struct {
	Seq    uint64            // from 1; set by the log
	Time   time.Time         // set by the log
	Actor  string            // who did it
	Action Action            // what
	Object string            // to whom or what
	Detail map[string]string // 15 values of 512 bytes at most
	Hash   [32]byte          // over the entry and the hash of the one before; set by the log
}

// Config says where a log is and who vouches for what is left out of it. All fields but Keeper and Now are needed.
type Config struct {
	Dir string // made with mode 0700 if it is missing; its parent has to exist
	// Keeper has the log where it outlives the disk, KeptBytes of it at most; nil: nobody does.
	Keeper store.Keeper
	Now    func() time.Time // nil: time.Now
	Log    *slog.Logger
	// Sign signs the digest of a checkpoint as the authority. It is called while somebody appends, so it must not wait for
	// one who does.
	Sign func(digest [32]byte) ([]byte, error)
	// Check verifies what Sign of this authority or an earlier one made.
	Check func(digest [32]byte, signature []byte) error
}

// Log is a log on disk. Its methods may be called from several goroutines.
type Log struct {
	config  Config
	dir     *store.Dir
	most    int // MaxBytes
	changed bell.Bell

	present atomic.Pointer[chain] // what is on disk; written by who has the turn
	turn    chan struct{}         // of capacity 1: full while somebody writes, or reads the whole file
	anew    bool                  // the next write is of the whole file; owned by who has the turn

	mu      sync.Mutex // guards waiting
	waiting []*request
}

// request is an entry that is to be written.
type request struct {
	entry Entry
	known Head       // chain.next
	seq   uint64     // what the entry got; to be read after done
	done  chan error // of capacity 1
}

// Open opens the log of a folder. What a crash left half written was never part of it. A damaged log is opened, too: the
// damage is logged, stays where it is and is what Verify reports; new entries go on after it.
func Open(c Config) (*Log, error) {
	if c.Log == nil || c.Sign == nil || c.Check == nil {
		return nil, errors.New("open the audit log: audit.Config needs the fields Log, Sign and Check")
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	dir, err := store.OpenKept(c.Dir, c.Keeper)
	if err != nil {
		return nil, fmt.Errorf("open the audit log: %w", err)
	}
	l := &Log{config: c, dir: dir, most: MaxBytes, turn: make(chan struct{}, 1)}
	if dir.Kept() {
		l.most = KeptBytes
	}
	file, err := l.readFile()
	if err != nil {
		return nil, err
	}
	held := parse(file)
	if held.size != len(file) {
		c.Log.Warn("the audit log ended with an incomplete entry", "file", dir.Path(fileName), "bytes", len(file)-held.size)
	}
	if len(file) > 0 {
		if err := l.mend(int64(len(file)), int64(held.size)); err != nil {
			return nil, store.WriteError(dir.Path(fileName), err)
		}
	}
	if n := countDamaged(held.records); n > 0 {
		c.Log.Error("the audit log is damaged; run isthmus trust audit --verify for details", "file", dir.Path(fileName), "lines", n)
	}
	l.present.Store(&held)
	return l, nil
}

// mend gives the file, of size bytes, the size that its whole lines have: it loses a last one without an end, or gets the
// end that a damaged last one lacks. What it has then is on disk, though its writer may have died before it was.
func (l *Log) mend(size, want int64) error {
	f, err := os.OpenFile(l.dir.Path(fileName), os.O_WRONLY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if want > size {
		_, err = f.WriteAt([]byte("\n"), size)
	} else {
		err = f.Truncate(want)
	}
	return errors.Join(err, f.Sync())
}

// readFile reads the whole file, to the bound that no log of ours exceeds; a missing one is empty.
func (l *Log) readFile() ([]byte, error) {
	path := l.dir.Path(fileName)
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read the audit log: %w", err)
	}
	defer f.Close()
	file, err := io.ReadAll(io.LimitReader(f, 3*MaxBytes))
	if err != nil {
		return nil, fmt.Errorf("read the audit log: %w", err)
	}
	if len(file) == 3*MaxBytes {
		return nil, hint.Wrap(fmt.Errorf("the audit log %s exceeds the maximum size", path), "move the file aside; the other clusters hold the same log")
	}
	return file, nil
}

// Append writes an entry and returns its number when it is on disk: only then may be done what it says. Entries that come
// at once are written together. After an error, that of ctx too, the entry is not in the log.
func (l *Log) Append(ctx context.Context, e Entry) (uint64, error) {
	return l.append(ctx, &request{entry: e, done: make(chan error, 1)})
}

// Restored writes the first entry of a restored authority. known is the head in the newest document: when entries up to it
// are missing here the log goes on above them, and Verify reports a gap.
func (l *Log) Restored(ctx context.Context, known Head, e Entry) (uint64, error) {
	e.Action = Restored
	return l.append(ctx, &request{entry: e, known: known, done: make(chan error, 1)})
}

func (l *Log) append(ctx context.Context, r *request) (uint64, error) {
	l.mu.Lock()
	l.waiting = append(l.waiting, r)
	l.mu.Unlock()
	select {
	case l.turn <- struct{}{}:
		l.writeWaiting()
		<-l.turn
	case err := <-r.done: // somebody has written it along
		return r.seq, err
	case <-ctx.Done():
		if l.withdraw(r) {
			return 0, ctx.Err()
		}
	}
	err := <-r.done
	return r.seq, err
}

// withdraw takes r back; false when it is being written.
func (l *Log) withdraw(r *request) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.waiting, r)
	if i < 0 {
		return false
	}
	l.waiting = slices.Delete(l.waiting, i, i+1)
	return true
}

// writeWaiting writes all entries that wait, in one step.
func (l *Log) writeWaiting() {
	l.mu.Lock()
	batch := l.waiting
	l.waiting = nil
	l.mu.Unlock()
	if len(batch) == 0 {
		return
	}
	err := l.writeBatch(batch)
	for _, r := range batch {
		if err != nil {
			r.seq = 0
		}
		r.done <- err
	}
}

func (l *Log) writeBatch(batch []*request) error {
	next, now := *l.present.Load(), l.config.Now()
	for _, r := range batch {
		made, err := seal(next.next(r.entry, r.known, now))
		if err != nil {
			return err
		}
		next, r.seq = next.with(made), made.Seq
	}
	if next.size > l.most {
		short, err := next.shorten(l.most, now, l.config.Sign)
		switch {
		case err == nil:
			next = short
		case hint.CodeOf(err) == rootkey.CodeUnavailable && next.size <= l.most+l.most/4:
			// The checkpoint can wait for the key store, so that blocks and drains work meanwhile. Members accept twice the limit.
		default:
			return err
		}
	}
	return l.write(next)
}

// write puts next on disk and publishes it. After an error the file is as it was.
func (l *Log) write(next chain) error {
	held := *l.present.Load()
	n := len(held.records)
	var err error
	whole := l.anew || l.dir.Kept() || n == 0 || len(next.records) < n || next.records[0].Head != held.records[0].Head || next.records[n-1].Head != held.records[n-1].Head
	if !whole {
		err = store.WriteError(l.dir.Path(fileName), l.extend(int64(held.size), text(next.records[n:])))
		whole = errors.Is(err, fs.ErrNotExist) // somebody has removed it
	}
	if whole {
		err = l.dir.Write(fileName, text(next.records))
		l.anew = err != nil // the file may have been replaced nevertheless
	}
	if err != nil {
		return fmt.Errorf("cannot write the audit log, so audited operations are rejected: %w", err)
	}
	l.present.Store(&next)
	l.changed.Ring()
	return nil
}

// extend writes lines behind the first size bytes of the file.
func (l *Log) extend(size int64, lines []byte) error {
	f, err := os.OpenFile(l.dir.Path(fileName), os.O_WRONLY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Truncate(size); err != nil { // what an earlier failure could not take back
		return err
	}
	_, err = f.WriteAt(lines, size)
	if err == nil {
		err = f.Sync()
	}
	if err != nil { // a whole line may be there, of an entry that was refused
		return errors.Join(err, f.Truncate(size), f.Sync())
	}
	return nil
}

// Head is the last entry, for the federation document.
func (l *Log) Head() Head {
	head, _ := l.present.Load().end()
	return head
}

// Has tells whether the entry at head is in the log: whether it is the log that a document speaks of.
func (l *Log) Has(head Head) bool { return l.present.Load().has(head) }

// Since gives the entries of that number and higher ones, oldest first.
func (l *Log) Since(seq uint64) []Entry {
	held := l.present.Load()
	var out []Entry
	for i := held.from(seq); i < len(held.records); i++ {
		out = append(out, held.records[i].entry())
	}
	return out
}

// Watch gives a channel that receives once at the start and after every change, as bell.Bell does.
func (l *Log) Watch(ctx context.Context) <-chan struct{} { return l.changed.Watch(ctx) }

// Verify reads the file and looks at every entry of it. The error has the code audit_broken and names the first bad one;
// gaps are where a restored authority went on without entries that it could not get.
func (l *Log) Verify() ([]Gap, error) {
	l.turn <- struct{}{}
	defer func() { <-l.turn }()
	file, err := l.readFile()
	if err != nil {
		return nil, err
	}
	found := parse(file)
	gaps, err := found.verify(l.config.Check)
	if err != nil {
		return gaps, err
	}
	if last, _ := found.end(); last != l.Head() {
		return gaps, broken(min(last.Seq, l.Head().Seq)+1, "entries that were written to the audit log file are no longer in it")
	}
	return gaps, nil
}

// After is for the authority: what a member lacks whose log ends at head, 1 MiB at most, and the head that the member has
// then, with which to ask for more. Nil: it lacks nothing. A head that this log does not know gets all there is.
func (l *Log) After(head Head) (*auditpb.AuditEntries, Head) { return l.present.Load().after(head) }

// Take is for a member: it adds what the authority sent, whose word it is that these are the entries; Has then says whether
// they are those of the document. Entries that are held already are passed over. What is held instead, since a former
// authority wrote it and the present one never saw it, is moved to the file whose path is returned, for a person to look
// at. The code audit_behind is an error of entries that follow none that is held: ask for those after Head.
func (l *Log) Take(w *auditpb.AuditEntries) (replaced string, err error) {
	batch, err := readBatch(w)
	if err != nil {
		return "", err
	}
	l.turn <- struct{}{}
	defer func() { <-l.turn }()
	held := *l.present.Load()
	if batch = held.lacks(batch); len(batch) == 0 {
		return "", nil
	}
	next, old, err := held.take(batch, w.GetBegins(), l.most)
	if err != nil {
		return "", err
	}
	if len(old) > 0 {
		if replaced, err = l.setAside(old); err != nil {
			return "", err
		}
	}
	return replaced, l.write(next)
}

// setAside writes records to a file of their own.
func (l *Log) setAside(old []record) (string, error) {
	name := fmt.Sprintf("%s%d-%x", replacedPrefix, old[0].Seq, old[len(old)-1].Hash[:4])
	names, err := l.dir.List()
	if err != nil {
		return "", err
	}
	others := slices.DeleteFunc(names, func(n string) bool { return !strings.HasPrefix(n, replacedPrefix) || n == name })
	if len(others) >= maxReplaced {
		err := hint.Code(fmt.Errorf("the authority cluster has replaced stored audit log entries %d times", len(others)), "audit_replaced")
		return "", hint.Wrapf(err, "find out why the authority cluster rewrites its log, then move the files %s* aside", l.dir.Path(replacedPrefix))
	}
	return l.dir.Path(name), l.dir.Write(name, text(old))
}
