//go:build unix

package store

import (
	"bytes"
	"fmt"
)

// Keeper has the files of folders where they outlive the disk, which is a copy then: what it does not have was never written.
type Keeper interface {
	// Files are those of a folder, by name.
	Files(folder string) (map[string][]byte, error)
	// Keep replaces one, and returns when it is written.
	Keep(folder, name string, data []byte) error
	// Forget removes one. A missing one is no error.
	Forget(folder, name string) error
}

// OpenKept opens a folder as Open does, with what the keeper has of it and nothing else. Without a keeper it is Open.
func OpenKept(path string, k Keeper) (*Dir, error) {
	d, err := Open(path)
	if err != nil || k == nil {
		return d, err
	}
	d.keeper = k
	kept, err := k.Files(path)
	if err != nil {
		return nil, fmt.Errorf("restore %s: %w", path, err)
	}
	there, err := d.List()
	if err != nil {
		return nil, err
	}
	for _, name := range there {
		if _, ok := kept[name]; !ok {
			if err := d.remove(name); err != nil {
				return nil, err
			}
		}
	}
	for name, data := range kept {
		if err := checkName(name); err != nil {
			return nil, fmt.Errorf("restore %s: %w", path, err)
		}
		if have, err := d.Read(name); err == nil && bytes.Equal(have, data) {
			continue
		}
		if err := d.write(name, data); err != nil {
			return nil, fmt.Errorf("restore %s: %w", d.Path(name), err)
		}
	}
	return d, nil
}

// Kept tells whether files are kept elsewhere as well: then each is written as a whole.
func (d *Dir) Kept() bool { return d.keeper != nil }
