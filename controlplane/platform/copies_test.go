package platform

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/trust/store"
)

// TestCopies: a successor on another disk has what was copied, with its times; what did not change is not copied again.
func TestCopies(t *testing.T) {
	root, kept := t.TempDir(), &memory{files: map[string][]byte{}}
	c, err := RestoreCopies(root, kept)
	if err != nil {
		t.Fatal(err)
	}
	west, heard := filepath.Join(root, "federation/peers/west"), time.Now().Add(-time.Hour).Truncate(time.Second)
	write := func(text string, at time.Time) {
		t.Helper()
		if err := os.WriteFile(west, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(west, at, at); err != nil {
			t.Fatal(err)
		}
	}
	copied := func(want int, why string) {
		t.Helper()
		kept.writes = 0
		if err := c.copy(t.Context()); err != nil || kept.writes != want {
			t.Errorf("%s: %d writes, %v; want %d", why, kept.writes, err, want)
		}
	}
	write("catalogue", heard)
	copied(1, "a new file")
	copied(0, "nothing new")
	write("catalogue", heard.Add(time.Minute))
	copied(0, "it was heard a minute later")
	write("catalogue", heard.Add(time.Hour/2))
	copied(1, "it was heard much later")
	write("another", heard.Add(time.Hour/2+time.Second))
	copied(1, "other content")

	next := t.TempDir()
	kept.move(root, next)
	if _, err := RestoreCopies(next, kept); err != nil {
		t.Fatal(err)
	}
	at := filepath.Join(next, "federation/peers/west")
	data, err := os.ReadFile(at)
	info, statErr := os.Stat(at)
	if err != nil || statErr != nil || string(data) != "another" || !info.ModTime().Equal(heard.Add(time.Hour/2+time.Second)) {
		t.Errorf("a successor has %q, %v, %v", data, err, info)
	}
	write("at the end", time.Now())
	ended, end := context.WithCancel(t.Context())
	end()
	kept.move(next, root)
	c.Run(ended, slog.Default())
	if err := c.Failure(); err != nil || string(kept.files[west][8:]) != "at the end" {
		t.Errorf("a control plane that ends leaves %q, %v", kept.files[west], err)
	}
	if err := os.Truncate(west, maxCopies+1); err != nil {
		t.Fatal(err)
	}
	if err := c.copy(t.Context()); err == nil || !strings.Contains(err.Error(), "would exceed 64 MiB") || string(kept.files[west][8:]) != "at the end" {
		t.Errorf("more than there is room for: %v, and the copy has %d bytes", err, len(kept.files[west]))
	}
	if err := os.Remove(west); err != nil {
		t.Fatal(err)
	}
	if copied(1, "it is gone"); len(kept.files) != 0 {
		t.Errorf("left are %v", kept.files)
	}
}

// TestSucceed: each leader has a higher number than the one before, also where one had to go further.
func TestSucceed(t *testing.T) {
	root, kept := t.TempDir(), &memory{files: map[string][]byte{}}
	for _, want := range []uint64{1, 2, 8} {
		dir, err := store.OpenKept(filepath.Join(root, "leader"), kept)
		if err != nil {
			t.Fatal(err)
		}
		n, err := Succeed(dir)
		if err != nil || n != want {
			t.Fatalf("leader %d, %v; want %d", n, err, want)
		}
		if n == 2 {
			if err := Advance(dir, 7); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// memory keeps files.
type memory struct {
	files  map[string][]byte
	writes int
	broken error
}

func (m *memory) Files(folder string) (map[string][]byte, error) {
	out := map[string][]byte{}
	for path, data := range m.files {
		if filepath.Dir(path) == folder {
			out[filepath.Base(path)] = data
		}
	}
	return out, nil
}

func (m *memory) Keep(folder, name string, data []byte) error {
	if m.broken != nil {
		return m.broken
	}
	m.writes++
	m.files[filepath.Join(folder, name)] = data
	return nil
}

func (m *memory) Forget(folder, name string) error {
	m.writes++
	delete(m.files, filepath.Join(folder, name))
	return nil
}

// move has the files below another folder.
func (m *memory) move(from, to string) {
	next := map[string][]byte{}
	for path, data := range m.files {
		below, err := filepath.Rel(from, path)
		if err != nil {
			panic(err)
		}
		next[filepath.Join(to, below)] = data
	}
	m.files = next
}
