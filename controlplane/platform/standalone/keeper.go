package standalone

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/adminport"
	"isthmus.dev/isthmus/controlplane/platform/defaults"
	"isthmus.dev/isthmus/discovery/etcd"
	"isthmus.dev/isthmus/trust/store"
)

// leadersDir holds the state that one leader leaves for the next.
const leadersDir = "leader"

// keptDirs are the directories of the data directory whose files are written to etcd before they are used. Other
// directories may be the user's, so they are neither read nor changed.
var keptDirs = []string{"trust", "federation", "audit", "audit-own", "endpoint", "machines", "credentials", "observers", adminport.Directory, "spire", defaults.Directory, leadersDir}

// kept reports whether a directory, given by its path below the data directory, is written through to etcd.
// Each leader signs its own catalogue, so federation/own is not.
func kept(folder string) bool {
	top, _, _ := strings.Cut(folder, "/")
	return slices.Contains(keptDirs, top) && folder != "federation/own" && !platform.Copied(folder)
}

// keptFiles lists the data directory's kept directories, parents first, and their files, as paths below it.
func keptFiles(root string) (folders, files []string, err error) {
	for _, top := range keptDirs {
		err := fs.WalkDir(os.DirFS(root), top, func(path string, entry fs.DirEntry, err error) error {
			switch {
			case errors.Is(err, fs.ErrNotExist):
			case err != nil:
				return err
			case entry.IsDir() && (!kept(path) || strings.HasPrefix(entry.Name(), ".")):
				return fs.SkipDir
			case entry.IsDir():
				folders = append(folders, path)
			case !strings.HasPrefix(entry.Name(), "."):
				files = append(files, path)
			}
			return nil
		})
		if err != nil {
			return nil, nil, fmt.Errorf("read the data directory %s: %w", root, err)
		}
	}
	return folders, files, nil
}

// keeper is the store.Keeper of the kept directories.
type keeper struct {
	*etcd.State
	root string
}

// Files fails for a directory that is not in keptDirs: it was never moved into etcd, so store.OpenKept would delete its files.
func (k keeper) Files(folder string) (map[string][]byte, error) {
	if below, err := filepath.Rel(k.root, folder); err != nil || !kept(below) {
		return nil, fmt.Errorf("%s is not one of the directories that replicas store in etcd", folder)
	}
	return k.State.Files(folder)
}

// checkOut makes the kept directories equal to the state in etcd. Some are opened only on demand, and a backup needs them all.
func (k keeper) checkOut() error {
	folders, _, err := keptFiles(k.root)
	if err != nil {
		return err
	}
	folders = append(folders, slices.DeleteFunc(k.Folders(), func(folder string) bool { return !kept(folder) })...)
	slices.Sort(folders)
	for _, folder := range slices.Compact(folders) {
		path := filepath.Join(k.root, folder)
		if err := os.MkdirAll(path, 0o700); err != nil {
			return err
		}
		if _, err := store.OpenKept(path, k); err != nil {
			return err
		}
	}
	return nil
}
