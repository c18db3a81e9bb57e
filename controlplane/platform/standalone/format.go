package standalone

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"isthmus.dev/isthmus/internal/atomicfile"
	"isthmus.dev/isthmus/mesh/dataformat"
	"isthmus.dev/isthmus/trust/store"
)

// claimDirectory marks the data directory with this release's format. It fails if a newer release has marked it.
// The directory itself may be readable by others, so it is not a store.Dir.
func claimDirectory(dir string) error {
	path := filepath.Join(dir, dataformat.Name)
	marker, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read the data format: %w", err)
	}
	if outdated, err := dataformat.Check("the data directory (file "+path+")", marker); err != nil || !outdated {
		return err
	}
	return replaceFile(path, dataformat.Marker())
}

// replaceFile writes a file of the data directory atomically and durably.
func replaceFile(path string, data []byte) error {
	return store.WriteError(path, atomicfile.Write(path, data, 0o600))
}
