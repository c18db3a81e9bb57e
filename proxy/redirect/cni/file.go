package cni

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"isthmus.dev/isthmus/internal/atomicfile"
	"isthmus.dev/isthmus/internal/hint"
)

// stagedPrefix starts the names of files that are being written. Runtimes ignore them, since they have no known extension.
const stagedPrefix = "." + PluginType + "-"

// rewrite atomically replaces target with content, unless the primary CNI has changed source since it held original.
// The new file has the mode and owner of source. If target is a link, the file that it points to is replaced.
func (in *Installer) rewrite(target string, content []byte, source string, original []byte) error {
	info, err := os.Stat(source)
	if err != nil {
		return err
	}
	if resolved, err := filepath.EvalSymlinks(target); err == nil {
		target = resolved
	}
	// Staged in ConfDir even if target is in a subdirectory: containerd reloads when it sees the rename there.
	staged, err := stage(in.ConfDir, bytes.NewReader(content), info.Mode().Perm())
	if err != nil {
		return hint.Wrap(fmt.Errorf("write %s: %w", target, err), readOnlyHint)
	}
	if owner, ok := info.Sys().(*syscall.Stat_t); ok {
		if err := os.Chown(staged, int(owner.Uid), int(owner.Gid)); err != nil {
			return errors.Join(err, remove(staged))
		}
	}
	if current, err := os.ReadFile(source); err != nil || !bytes.Equal(current, original) {
		return errors.Join(fmt.Errorf("%s changed while it was being edited", source), remove(staged))
	}
	return commit(staged, target)
}

// stage writes a temporary file in dir, flushes it to the disk and returns its path.
func stage(dir string, content io.Reader, mode fs.FileMode) (string, error) {
	file, err := os.CreateTemp(dir, stagedPrefix)
	if err != nil {
		return "", err
	}
	_, err = io.Copy(file, content)
	if err = errors.Join(err, file.Chmod(mode), file.Sync(), file.Close()); err != nil {
		return "", errors.Join(err, remove(file.Name()))
	}
	return file.Name(), nil
}

// commit renames a staged file durably. Otherwise a power failure could keep the configuration but lose the binary.
func commit(staged, target string) error {
	if err := os.Rename(staged, target); err != nil {
		return errors.Join(err, remove(staged))
	}
	return atomicfile.SyncDir(filepath.Dir(target))
}

func remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// eachFile calls f for every entry of dir, and joins the errors.
func eachFile(dir string, f func(path string) error) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, f(filepath.Join(dir, e.Name())))
	}
	return err
}
