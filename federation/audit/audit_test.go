package audit

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"isthmus.dev/isthmus/api/peer/auditpb"
	"isthmus.dev/isthmus/internal/hint"
)

func opened(t testing.TB, dir string) *Log {
	t.Helper()
	l, err := Open(Config{Dir: dir, Log: slog.New(slog.DiscardHandler), Sign: signature, Check: check})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func appended(t testing.TB, l *Log, object string) uint64 {
	t.Helper()
	seq, err := l.Append(t.Context(), Entry{Actor: "east", Action: Evicted, Object: object})
	if err != nil {
		t.Fatal(err)
	}
	return seq
}

func verified(t testing.TB, l *Log, want string) {
	t.Helper()
	if gaps, err := l.Verify(); err != nil || fmt.Sprint(gaps) != want {
		t.Errorf("gaps %v, %v; want %s", gaps, err, want)
	}
}

// TestLogSurvives: what was appended, much of it at once, is there after a restart, each under the number it got.
func TestLogSurvives(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "audit")
	l := opened(t, dir)
	changes := l.Watch(t.Context())
	<-changes
	var group sync.WaitGroup
	var numbers sync.Map
	for i := range 100 {
		group.Go(func() { numbers.Store(appended(t, l, fmt.Sprint("w", i)), fmt.Sprint("w", i)) })
	}
	group.Wait()
	<-changes
	verified(t, l, "[]")
	again := opened(t, dir)
	for _, e := range again.Since(1) {
		if object, ok := numbers.LoadAndDelete(e.Seq); !ok || object != e.Object || e.Actor != "east" || e.Time.IsZero() {
			t.Errorf("%+v was appended as %v", e, object)
		}
	}
	if again.Head() != l.Head() || again.Head().Seq != 100 || !again.Has(l.Head()) || len(again.Since(91)) != 10 {
		t.Errorf("ends at %d, want 100", again.Head().Seq)
	}
	for path, want := range map[string]fs.FileMode{dir: 0o700 | fs.ModeDir, filepath.Join(dir, fileName): 0o600} {
		if info, err := os.Stat(path); err != nil || info.Mode() != want {
			t.Errorf("%s: %v, %v; want %v", path, info.Mode(), err, want)
		}
	}
}

// TestAppendGivenUp: who stops waiting has not written.
func TestAppendGivenUp(t *testing.T) {
	l := opened(t, filepath.Join(t.TempDir(), "audit"))
	l.turn <- struct{}{} // somebody writes
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := l.Append(ctx, Entry{Action: Joined}); !errors.Is(err, context.Canceled) {
		t.Errorf("error %v", err)
	}
	<-l.turn
	if seq := appended(t, l, "west"); seq != 1 {
		t.Errorf("the next entry has number %d", seq)
	}
}

// childEnv makes the test program the other side of a test: its value is the folder.
const childEnv = "ISTHMUS_TEST_AUDIT"

// child runs the test of that name in a process of its own.
func child(name, dir string) *exec.Cmd {
	c := exec.Command(os.Args[0], "-test.run=^"+name+"$", "-test.v")
	c.Env = append(os.Environ(), childEnv+"="+dir)
	return c
}

// TestLogKilled: kill -9 at any moment loses nothing that Append has returned for.
func TestLogKilled(t *testing.T) {
	if dir := os.Getenv(childEnv); dir != "" {
		l := opened(t, dir)
		for {
			fmt.Println("did", appended(t, l, "w"))
		}
	}
	dir := filepath.Join(t.TempDir(), "audit")
	last := 0
	for round := range 3 {
		c := child("TestLogKilled", dir)
		out, err := c.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewScanner(out)
		for n := 0; lines.Scan(); n++ {
			if seq, ok := strings.CutPrefix(lines.Text(), "did "); ok {
				last, _ = strconv.Atoi(seq)
			}
			if n == 20+7*round {
				if err := c.Process.Kill(); err != nil {
					t.Fatal(err)
				}
			}
		}
		_ = c.Wait() // killed
	}
	l := opened(t, dir)
	verified(t, l, "[]")
	if last < 60 || l.Head().Seq < uint64(last) {
		t.Errorf("%d entries, %d were written", l.Head().Seq, last)
	}
}

// TestDiskFull fills a disk of 64 KiB, which only a process of its own sees: what does not fit is refused whole, also after
// a restart, and with room again the log goes on.
func TestDiskFull(t *testing.T) {
	dir := os.Getenv(childEnv)
	if dir == "" {
		c := child("TestDiskFull", t.TempDir())
		c.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
			UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}, GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
		}
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	if err := syscall.Mount("disk", dir, "tmpfs", 0, "size=64k,mode=0700"); err != nil {
		t.Fatal(err)
	}
	ballast := filepath.Join(dir, "ballast")
	if err := os.WriteFile(ballast, make([]byte, 16<<10), 0o600); err != nil {
		t.Fatal(err)
	}
	l := opened(t, filepath.Join(dir, "audit"))
	long := strings.Repeat("x", maxName)
	for written := uint64(0); ; written++ {
		seq, err := l.Append(t.Context(), Entry{Actor: long, Action: Alarm, Object: long, Detail: map[string]string{"a": long}})
		if err == nil && seq == written+1 {
			continue
		}
		if hint.CodeOf(err) != "disk_full" || hint.Of(err) == "" || seq != 0 || written < 10 {
			t.Fatalf("entry %d: number %d, %v (code %q, hint %q)", written+1, seq, err, hint.CodeOf(err), hint.Of(err))
		}
		break
	}
	again := opened(t, filepath.Join(dir, "audit"))
	verified(t, again, "[]")
	if again.Head() != l.Head() {
		t.Errorf("after a restart the log ends at %d, before it at %d", again.Head().Seq, l.Head().Seq)
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	if seq, before := appended(t, l, "west"), again.Head().Seq; seq != before+1 {
		t.Errorf("with room again the next entry is %d after %d", seq, before)
	}
	verified(t, l, "[]")
}

// TestLogDamaged: a damaged log opens, goes on and says where it is damaged, after restarts too; so does one that is
// changed while it is open.
func TestLogDamaged(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "audit")
	l := opened(t, dir)
	for range 4 {
		appended(t, l, "west")
	}
	path := filepath.Join(dir, fileName)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	broken := func(l *Log, seq int) {
		t.Helper()
		if _, err := l.Verify(); hint.CodeOf(err) != "audit_broken" || !strings.Contains(err.Error(), fmt.Sprintf("at entry %d:", seq)) {
			t.Errorf("%v, want entry %d", err, seq)
		}
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	broken(l, 1)
	appended(t, l, "east") // all of it is still known
	verified(t, l, "[]")
	lines := strings.SplitAfter(string(whole), "\n")
	for seq, text := range map[int]string{
		2: lines[0] + strings.ToUpper(lines[1]) + lines[2] + lines[3], // one that differs
		5: string(whole),                                              // the last one is gone
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		broken(l, seq)
	}
	for i, end := range []string{lines[3][:10], lines[3][:len(lines[3])-1] + "x"} {
		if err := os.WriteFile(path, []byte(lines[0]+lines[1]+lines[2]+end), 0o600); err != nil {
			t.Fatal(err)
		}
		l := opened(t, dir)
		appended(t, l, "north")
		l = opened(t, dir)
		if got := l.Since(4); len(got) != i+1 || got[i].Object != "north" {
			t.Errorf("end %d: %+v", i, got)
		}
		if i == 0 {
			verified(t, l, "[]")
		} else {
			broken(l, 4)
		}
	}
}

// TestCheckpoint: a log that is full loses its oldest half, on the members as on the authority.
func TestCheckpoint(t *testing.T) {
	dir := t.TempDir()
	l, member := opened(t, filepath.Join(dir, "audit")), opened(t, filepath.Join(dir, "member"))
	l.most, member.most = 20<<10, 20<<10
	for i := range 300 {
		appended(t, l, fmt.Sprint("w", i))
		w, end := l.After(member.Head())
		if _, err := member.Take(w); err != nil || end != l.Head() || end != member.Head() {
			t.Fatalf("entry %d: %v", i, err)
		}
	}
	for _, l := range []*Log{l, member, opened(t, filepath.Join(dir, "audit")), opened(t, filepath.Join(dir, "member"))} {
		verified(t, l, "[]")
		info, err := os.Stat(l.dir.Path(fileName))
		if first := l.Since(0)[0]; err != nil || info.Size() > 20<<10 || first.Seq < 100 || l.Head().Seq < 300 {
			t.Errorf("%d bytes, entries %d to %d, %v", info.Size(), first.Seq, l.Head().Seq, err)
		}
	}
	l.config.Sign = func([32]byte) ([]byte, error) { return nil, errors.New("no root here") }
	for {
		before := l.Head()
		if _, err := l.Append(t.Context(), Entry{Action: Joined}); err != nil {
			if !strings.Contains(err.Error(), "no root here") || l.Head() != before {
				t.Errorf("%v", err)
			}
			break
		}
	}
	verified(t, l, "[]")
}

// TestRestored: a member goes on with the log when the authority is gone, and the old authority, back as a member, keeps
// aside what it alone had.
func TestRestored(t *testing.T) {
	dir := t.TempDir()
	old, member := opened(t, filepath.Join(dir, "old")), opened(t, filepath.Join(dir, "member"))
	appended(t, old, "west")
	w, _ := old.After(member.Head())
	if _, err := member.Take(w); err != nil {
		t.Fatal(err)
	}
	appended(t, old, "north")
	known := old.Head() // the newest document has it, its entries have not come through
	appended(t, old, "south")
	if seq, err := member.Restored(t.Context(), known, Entry{Actor: "west", Object: "west"}); err != nil || seq != 3 {
		t.Fatalf("number %d, %v", seq, err)
	}
	verified(t, member, "[{2 2}]")
	w, _ = member.After(old.Head())
	aside, err := old.Take(w)
	if err != nil || aside == "" {
		t.Fatalf("set aside as %q, %v", aside, err)
	}
	verified(t, old, "[]")
	if got := old.Since(2); len(got) != 2 || got[0].Object != "north" || got[1].Action != Restored || old.Head() != member.Head() {
		t.Errorf("the old authority has %+v", got)
	}
	if file, err := os.ReadFile(aside); err != nil || shown(parse(file)) != "3:south" {
		t.Errorf("set aside: %s, %v", shown(parse(file)), err)
	}
	// Entries from the middle say nothing to who has nothing.
	w.Begins, w.Entries = false, w.Entries[len(w.Entries)-1:]
	if _, err := opened(t, filepath.Join(dir, "new")).Take(w); hint.CodeOf(err) != "audit_behind" {
		t.Errorf("entries from the middle: %v", err)
	}
	if _, err := old.Take(&auditpb.AuditEntries{Entries: [][]byte{make([]byte, maxBatch+1)}}); err == nil {
		t.Error("a message above its bound was read")
	}
}
