// Package defaults makes release 0.8.0 use this release's security defaults, beside it and after a rollback.
package defaults

import (
	"fmt"
	"path/filepath"

	"isthmus.dev/isthmus/trust/store"
)

// Directory, below the data directory, holds the marker.
const Directory = "defaults"

// Mark writes the marker. The leader calls it before the cluster can join a federation or serve a proxy.
//
// until: 10, because 0.8.0 gives weaker defaults to a member whose marker is missing or below 4
func Mark(dataDir string, keeper store.Keeper) error {
	const file, generation = "generation", "4\n"
	dir, err := store.OpenKept(filepath.Join(dataDir, Directory), keeper)
	if err != nil {
		return fmt.Errorf("record the cluster's security defaults: %w", err)
	}
	if stored, err := dir.Read(file); err == nil && string(stored) == generation {
		return nil
	}
	if err := dir.Write(file, []byte(generation)); err != nil {
		return fmt.Errorf("record the cluster's security defaults: %w", err)
	}
	return nil
}
