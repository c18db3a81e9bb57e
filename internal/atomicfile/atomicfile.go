//go:build unix

// Package atomicfile replaces files so that a crash leaves the old content or the new one, whole.
package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"github.com/google/renameio/v2"
)

// Write replaces a file durably. The file gets mode, regardless of the umask and of its previous mode.
// Its name may have at most 235 bytes, because the temporary file's name is 20 bytes longer.
func Write(path string, data []byte, mode fs.FileMode) error {
	return WriteOwned(path, data, mode, -1, -1)
}

// WriteOwned is [Write] for a file of another user and group. An ID of -1 selects the default.
func WriteOwned(path string, data []byte, mode fs.FileMode, uid, gid int) error {
	dir := filepath.Dir(path) // by default, the library would put secrets into $TMPDIR first
	f, err := renameio.NewPendingFile(path, renameio.WithTempDir(dir), renameio.WithStaticPermissions(mode))
	if err != nil {
		return err
	}
	defer func() { _ = f.Cleanup() }()
	_, err = f.Write(data)
	if err == nil && (uid != -1 || gid != -1) {
		err = f.Chown(uid, gid)
	}
	if err == nil {
		err = f.CloseAtomicallyReplace()
	}
	if err != nil {
		return err
	}
	return SyncDir(dir)
}

// SyncDir makes the creation, renaming and removal of a directory's entries durable.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// temporary matches the library's temporary files, which end in a random 63-bit number, and those of writers that do not use it.
// A user's backup that ends in a timestamp has at most 14 digits.
var temporary = regexp.MustCompile(`^\.(.+\d{15}|writing(-\d+)?)$`)

// Clean removes the temporary files that killed writers left in dir. A concurrent write to dir may fail.
func Clean(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !temporary.MatchString(e.Name()) {
			continue
		}
		if failed := os.Remove(filepath.Join(dir, e.Name())); !errors.Is(failed, fs.ErrNotExist) {
			err = errors.Join(err, failed)
		}
	}
	return err
}
