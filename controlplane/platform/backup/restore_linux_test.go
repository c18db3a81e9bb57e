package backup

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"isthmus.dev/isthmus/internal/hint"
)

func names(t *testing.T, dir string) (all []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		all = append(all, e.Name())
	}
	return all
}

func TestRestoredFilesArePrivateAndBelongToTheDirectorysOwner(t *testing.T) {
	dir, owner := t.TempDir(), os.Geteuid()
	if owner == 0 && os.Chown(dir, 4711, 4711) == nil {
		owner = 4711
	}
	if err := sample().Restore(dir, false, time.Now()); err != nil {
		t.Fatal(err)
	}
	if got, want := names(t, dir), []string{"federation", "format", RegistryFile, recordFile, "trust"}; !slices.Equal(got, want) {
		t.Errorf("restored %v, want %v", got, want)
	}
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && path != dir && (info.Mode().Perm()&0o077 != 0 || int(info.Sys().(*syscall.Stat_t).Uid) != owner) {
			t.Errorf("%s has mode %v and owner %d, want a private one of %d", path, info.Mode(), info.Sys().(*syscall.Stat_t).Uid, owner)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestRestoreRejectsWithoutChange(t *testing.T) {
	full, used, early := t.TempDir(), t.TempDir(), t.TempDir()
	put(t, full, "trust/key", "precious")
	lock, _, err := Use(used)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	for _, c := range []struct {
		code, dir string
		now       time.Time
	}{{"not_empty", full, time.Now()}, {"running", used, time.Now()}, {"clock_skew", early, sample().Created.Add(-time.Hour)}} {
		before := names(t, c.dir)
		if err := sample().Restore(c.dir, false, c.now); hint.CodeOf(err) != c.code || !slices.Equal(names(t, c.dir), before) {
			t.Errorf("got %v and %v, want code %s and %v", err, names(t, c.dir), c.code, before)
		}
	}
}

func TestInterruptedRestoreBlocksStartAndCanBeRepeated(t *testing.T) {
	dir := t.TempDir()
	put(t, dir, incompleteFile, "federation\nformat\ntrust")
	put(t, dir, "federation/documents/1", "o")
	if _, _, err := Use(dir); hint.CodeOf(err) != "restore_incomplete" {
		t.Errorf("start: got %v, want restore_incomplete", err)
	}
	put(t, dir, "west.backup", "put here afterwards")
	if err := sample().Restore(dir, false, time.Now()); hint.CodeOf(err) != "not_empty" {
		t.Errorf("with a foreign file: got %v, want not_empty", err)
	}
	if err := os.Remove(filepath.Join(dir, "west.backup")); err != nil {
		t.Fatal(err)
	}
	if err := sample().Restore(dir, true, time.Now()); err != nil {
		t.Fatal(err)
	}
	lock, record, err := Use(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if data, _ := os.ReadFile(filepath.Join(dir, "federation/documents/1")); string(data) != "one" || !record.KeepCredentials {
		t.Errorf("document %q, record %+v", data, record)
	}
}

// The test runs again in its own user and mount namespaces, where it may mount a small file system.
func TestRestoreOnFullDiskLeavesNothing(t *testing.T) {
	const mountEnv = "ISTHMUS_TEST_SMALL_DISK"
	dir := os.Getenv(mountEnv)
	if dir == "" {
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), mountEnv+"="+t.TempDir())
		cmd.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
			UidMappings: []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}, GidMappings: []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}},
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=256k"); err != nil {
		t.Fatal(err)
	}
	a := sample()
	a.Files["trust/large"] = make([]byte, 1<<20)
	for _, target := range []string{dir, filepath.Join(dir, "new")} {
		if err := a.Restore(target, false, time.Now()); hint.CodeOf(err) != "disk_full" || len(names(t, dir)) > 0 {
			t.Errorf("%s: got %v and %v, want disk_full and no files", target, err, names(t, dir))
		}
	}
	if err := sample().Restore(dir, false, time.Now()); err != nil {
		t.Errorf("into a mount point with enough space: %v", err)
	}
}
