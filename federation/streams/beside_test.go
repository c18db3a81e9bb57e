//go:build integration

package streams

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/api/peer/auditpb"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/mesh"
)

func openLog(t *testing.T) *audit.Log {
	t.Helper()
	l, err := audit.Open(audit.Config{
		Dir: filepath.Join(t.TempDir(), "audit"), Log: slog.New(slog.DiscardHandler),
		Sign: func(d [32]byte) ([]byte, error) { return d[:], nil }, Check: func([32]byte, []byte) error { return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// TestKept: a subscriber gets the recovery file once each time it is another, and the entries of the audit log that it lacks,
// also after it has lost some on the way.
func TestKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFederation(t)
		a, b := f.node(east), f.node(west)
		from, to := openLog(t), openLog(t)
		act := func(n int) {
			for i := range n {
				if _, err := from.Append(t.Context(), audit.Entry{Action: audit.Joined, Object: fmt.Sprint(i)}); err != nil {
					t.Fatal(err)
				}
			}
		}
		file, files, lose := "first", []string(nil), false
		b.kept = &Kept{Recovery: func() []byte { return []byte(file) }, Entries: from.After}
		a.keeper = &Keep{
			Head:     to.Head,
			Recovery: func(_ mesh.ClusterName, file []byte) { files = append(files, string(file)) },
			Entries: func(_ mesh.ClusterName, entries *auditpb.AuditEntries) bool {
				if lose {
					lose = false
					return true
				}
				_, err := to.Take(entries)
				return err == nil
			},
		}
		act(3)
		b.start()
		a.start()
		settle(time.Second)
		if to.Head() != from.Head() || to.Head().Seq != 3 {
			t.Errorf("the log ends at %d, want 3", to.Head().Seq)
		}
		lose = true
		act(1)
		b.publisher.DocumentChanged()
		settle(time.Second)
		file = "second"
		act(1)
		b.publisher.DocumentChanged()
		settle(time.Second)
		if to.Head() != from.Head() {
			t.Errorf("after a loss the log ends at %d, want 5", to.Head().Seq)
		}
		if !slices.Equal(files, []string{"first", "second"}) {
			t.Errorf("files %q, want each once", files)
		}
	})
}

// TestKeptWhileDocumentsGo: a member drops a recovery file that its newest document does not name, so that each comes after its
// document, also if that one was made while the one before was sent.
func TestKeptWhileDocumentsGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFederation(t)
		a, b := f.node(east), f.node(west)
		file, kept := "", ""
		b.kept = &Kept{
			Recovery: func() []byte {
				if file == "first" {
					file = "second"
					b.issue(file)
				}
				return []byte(file)
			},
			Entries: func(at audit.Head) (*auditpb.AuditEntries, audit.Head) { return nil, at },
		}
		a.keeper = &Keep{
			Head: func() (none audit.Head) { return none },
			Recovery: func(_ mesh.ClusterName, file []byte) {
				a.mu.Lock()
				defer a.mu.Unlock()
				if n := len(a.documents); n > 0 && a.documents[n-1] == string(file) {
					kept = string(file)
				}
			},
		}
		b.start()
		a.start()
		settle(time.Second)
		file = "first"
		b.issue(file)
		settle(time.Second)
		if kept != "second" {
			t.Errorf("kept %q, want the file that the newest document names", kept)
		}
	})
}
