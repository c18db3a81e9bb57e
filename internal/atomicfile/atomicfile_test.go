//go:build unix

package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/google/renameio/v2"
)

func TestWriteIgnoresUmaskAndPreviousMode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	defer syscall.Umask(syscall.Umask(0o077))
	for _, mode := range []fs.FileMode{0o644, 0o600} {
		if err := Write(path, []byte(mode.String()), mode); err != nil {
			t.Fatal(err)
		}
		if data, err := os.ReadFile(path); string(data) != mode.String() {
			t.Errorf("got content %q, %v; want %s", data, err, mode)
		}
		if info, err := os.Stat(path); err != nil || info.Mode() != mode {
			t.Errorf("got %v, %v; want mode %s", info, err, mode)
		}
	}
}

func TestCleanRemovesOnlyTemporaryFiles(t *testing.T) {
	dir := t.TempDir()
	abandoned, err := renameio.TempFile(dir, filepath.Join(dir, "key"))
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]bool{filepath.Base(abandoned.Name()): false}
	for name, stays := range map[string]bool{
		".writing": false, ".writing-12": false, ".web.yaml.1": true, ".web.yaml.20270109120000": true, "key1234567890123456": true,
	} {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
		want[name] = stays
	}
	if err := errors.Join(err, abandoned.Close(), Clean(dir)); err != nil {
		t.Fatal(err)
	}
	for name, stays := range want {
		if _, err := os.Stat(filepath.Join(dir, name)); (err == nil) != stays {
			t.Errorf("%s: got %v, want it to stay: %t", name, err, stays)
		}
	}
}
