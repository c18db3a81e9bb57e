package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/internal/hint"
)

// collectRetry is the pause before the state is read again, and collectAttempts how often it is read at most.
const (
	collectRetry    = 50 * time.Millisecond
	collectAttempts = 40
)

// Source is the state of a running control plane.
type Source struct {
	// Dir is the data directory. All its subdirectories are copied, except hidden ones and those that Skip selects.
	Dir  string
	Skip func(directory string) bool
	// Independent lists the paths of directories that change often, and of whose files any version suits the rest.
	Independent []string
	// Registry dumps the registry at one revision.
	Registry func(context.Context) (dump []byte, objects int, err error)
}

// Collect copies the state without stopping its writers. It reads the files before and after the registry, until both
// readings agree. The result is then what a power failure at that moment would have left.
func (s Source) Collect(ctx context.Context) (*Archive, error) {
	for range collectAttempts {
		before, err := s.readFiles()
		if err != nil {
			return nil, err
		}
		a := &Archive{}
		if a.Registry, a.Objects, err = s.Registry(ctx); err != nil {
			return nil, err
		}
		if a.Files, err = s.readFiles(); err != nil {
			return nil, err
		}
		if maps.EqualFunc(s.dependent(before), s.dependent(a.Files), bytes.Equal) {
			return a, nil
		}
		select {
		case <-time.After(collectRetry):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return nil, hint.Wrap(hint.Code(fmt.Errorf("the files in %s keep changing", s.Dir), "timeout"), "try again when no cluster or machine is joining")
}

func (s Source) dependent(files map[string][]byte) map[string][]byte {
	out := maps.Clone(files)
	maps.DeleteFunc(out, func(path string, _ []byte) bool {
		return slices.ContainsFunc(s.Independent, func(dir string) bool { return strings.HasPrefix(path, dir+"/") })
	})
	return out
}

func (s Source) readFiles() (map[string][]byte, error) {
	files, tree, size := map[string][]byte{}, os.DirFS(s.Dir), 0
	err := fs.WalkDir(tree, ".", func(path string, entry fs.DirEntry, err error) error {
		if path == "." {
			return err
		}
		top := !strings.Contains(path, "/")
		switch {
		case err != nil:
		case strings.HasPrefix(entry.Name(), ".") || top && (path == "lost+found" || s.Skip(path)):
			if entry.IsDir() {
				return fs.SkipDir
			}
		case entry.Type() == fs.ModeSymlink:
			return hint.Wrap(fmt.Errorf("%s is a symbolic link", path), "replace the link with what it points to, or move it out of the data directory")
		case entry.Type().IsRegular() && !top:
			var data []byte
			if data, err = fs.ReadFile(tree, path); err == nil {
				files[path] = data
			}
			if size += len(data); size > MaxBytes {
				return hint.Wrap(fmt.Errorf("the files exceed %d MiB at %s", MaxBytes>>20, path), "move files that are not the control plane's out of the data directory")
			}
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // it was removed after it was listed
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the data directory %s: %w", s.Dir, err)
	}
	return files, nil
}
