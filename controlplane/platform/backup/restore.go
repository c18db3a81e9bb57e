//go:build unix

package backup

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/dataformat"
)

// Files that a restore writes to the data directory, in addition to the archive's.
const (
	// RegistryFile holds Archive.Registry until the control plane has loaded it.
	RegistryFile = "registry.restore"
	// recordFile holds the Record, and stays.
	recordFile = "restored.json"
	// incompleteFile is written first and removed last. It lists what the restore creates, one name a line. A marker
	// replaces a rename of the whole directory, which may be a mount point.
	incompleteFile = "restore.incomplete"
)

// maxSkew is how far the clock may be behind the one that dated the backup.
const maxSkew = 5 * time.Minute

// Record says that a data directory was restored.
type Record struct {
	// ID is random, and differs between two restores of one backup.
	ID       string    `json:"id"`
	Backup   time.Time `json:"backup"`
	Restored time.Time `json:"restored"`
	// KeepCredentials leaves the admin and observer credentials of the backup valid.
	KeepCredentials bool `json:"keepCredentials"`
	// Confirmed is Archive.Confirmed.
	Confirmed bool `json:"confirmed,omitempty"`
}

// Use locks a data directory against restores until the returned file is closed. The record is nil if the directory was
// never restored. Use fails while a restore is running, or after one was interrupted.
func Use(dir string) (_ *os.File, _ *Record, err error) {
	lock, err := os.Open(dir)
	if err != nil {
		return nil, nil, fmt.Errorf("open the data directory: %w", err)
	}
	defer func() {
		if err != nil {
			lock.Close()
		}
	}()
	// A file system without locks is no reason not to start.
	busy := errors.Is(syscall.Flock(int(lock.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK)
	if _, err := os.Lstat(filepath.Join(dir, incompleteFile)); busy || err == nil {
		return nil, nil, hint.Wrapf(hint.Code(fmt.Errorf("a restore into %s has not finished", dir), "restore_incomplete"),
			"if it was interrupted, run it again: isthmus cluster restore --from FILE --passphrase-file F --data-dir %s", dir)
	}
	data, err := os.ReadFile(filepath.Join(dir, recordFile))
	if errors.Is(err, fs.ErrNotExist) {
		return lock, nil, nil
	}
	record := &Record{}
	if err == nil {
		err = json.Unmarshal(data, record)
	}
	if err != nil {
		return nil, nil, hint.Wrap(fmt.Errorf("read %s: %w", filepath.Join(dir, recordFile), err), "make the control plane's user the owner of the data directory and its contents, or restore the backup again")
	}
	return lock, record, nil
}

// Restore unpacks the archive into an empty data directory, which it creates if necessary. The files get the directory's
// owner. After an error the directory is as it was. After a kill no control plane starts on it, and Restore can be repeated.
func (a *Archive) Restore(dir string, keepCredentials bool, now time.Time) (err error) {
	if a.Created.Sub(now) > maxSkew { // versions continue from the time of the restore
		err := fmt.Errorf("the backup is from %s, but this machine's clock has %s", a.Created.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
		return hint.Wrap(hint.Code(err, "clock_skew"), "synchronize the clock, then restore again: timedatectl set-ntp true")
	}
	record, err := json.Marshal(Record{ID: rand.Text(), Backup: a.Created, Restored: now.UTC(), KeepCredentials: keepCredentials, Confirmed: a.Confirmed})
	if err != nil {
		return err
	}
	files := map[string][]byte{RegistryFile: a.Registry, recordFile: record, dataformat.Name: []byte(strconv.Itoa(a.Format) + "\n")}
	maps.Copy(files, a.Files)
	defer func() { err = explain(dir, err) }()
	if err := os.Mkdir(dir, 0o700); err == nil {
		defer os.Remove(dir) // succeeds only after a failure, which leaves it empty
	} else if !errors.Is(err, fs.ErrExist) {
		return err
	}
	t, err := openTarget(dir)
	if err != nil {
		return err
	}
	defer t.close()
	if err := t.prepare(); err != nil {
		return err
	}
	if err := t.unpack(files); err != nil {
		return errors.Join(err, t.undo(topNames(files)))
	}
	return nil
}

func explain(dir string, err error) error {
	if err == nil || hint.Of(err) != "" {
		return err
	}
	err = fmt.Errorf("restore into %s: %w", dir, err)
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return hint.Wrapf(hint.Code(err, "disk_full"), "free some space on the disk of %s, then restore again; nothing was changed", dir)
	case errors.Is(err, fs.ErrPermission):
		return hint.Wrap(hint.Code(err, "not_allowed"), "run the command with sudo, or as the owner of the data directory")
	}
	return hint.Wrap(err, "check --data-dir; nothing was changed")
}

// target is a locked data directory. Its owner is less privileged than root, so no path may lead out of it.
type target struct {
	root     *os.Root
	lock     *os.File
	uid, gid int
}

func openTarget(dir string) (*target, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	lock, err := root.Open(".")
	if err != nil {
		return nil, errors.Join(err, root.Close())
	}
	t := &target{root: root, lock: lock}
	var info syscall.Stat_t
	if errors.Is(syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		err = Running(dir)
	} else {
		err = syscall.Fstat(int(lock.Fd()), &info)
	}
	if err != nil {
		t.close()
		return nil, err
	}
	t.uid, t.gid = int(info.Uid), int(info.Gid)
	return t, nil
}

func (t *target) close() {
	t.lock.Close()
	t.root.Close()
}

// prepare removes what an interrupted restore left, unless the directory holds anything else.
func (t *target) prepare() error {
	entries, err := fs.ReadDir(t.root.FS(), ".")
	if err != nil {
		return err
	}
	list, err := t.root.ReadFile(incompleteFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	listed := strings.Split(string(list), "\n")
	var left []string
	for _, e := range entries {
		switch name, dir := e.Name(), t.root.Name(); {
		case name == incompleteFile || name == "lost+found":
		case slices.Contains(listed, name):
			left = append(left, name)
		default:
			return hint.Wrapf(hint.Code(fmt.Errorf("the data directory %s is not empty: it contains %s", dir, name), "not_empty"),
				"stop the control plane and move everything in %s to another directory; a restore never overwrites state", dir)
		}
	}
	return t.undo(left)
}

// undo removes names, and then the marker.
func (t *target) undo(names []string) error {
	for _, name := range append(names, incompleteFile) {
		if err := t.root.RemoveAll(name); err != nil {
			return err
		}
	}
	return nil
}

func topNames(files map[string][]byte) []string {
	names := map[string]bool{}
	for file := range files {
		top, _, _ := strings.Cut(file, "/")
		names[top] = true
	}
	return slices.Sorted(maps.Keys(names))
}

func (t *target) unpack(files map[string][]byte) error {
	if err := t.write(incompleteFile, []byte(strings.Join(topNames(files), "\n"))); err != nil {
		return err
	}
	if err := t.sync("."); err != nil {
		return err
	}
	made := map[string]bool{".": true}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := t.makeDir(path.Dir(name), made); err != nil {
			return err
		}
		if err := t.write(name, files[name]); err != nil {
			return err
		}
	}
	for dir := range made {
		if err := t.sync(dir); err != nil {
			return err
		}
	}
	if err := t.root.Remove(incompleteFile); err != nil {
		return err
	}
	return t.sync(".")
}

func (t *target) makeDir(dir string, made map[string]bool) error {
	if made[dir] {
		return nil
	}
	if err := t.makeDir(path.Dir(dir), made); err != nil {
		return err
	}
	if err := t.root.Mkdir(dir, 0o700); err != nil {
		return err
	}
	made[dir] = true
	if t.uid == os.Geteuid() {
		return nil
	}
	return t.root.Lchown(dir, t.uid, t.gid)
}

func (t *target) write(name string, data []byte) error {
	f, err := t.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if t.uid != os.Geteuid() {
		err = f.Chown(t.uid, t.gid)
	}
	if err == nil {
		_, err = f.Write(data)
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

func (t *target) sync(dir string) error {
	f, err := t.root.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
