package standalone

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"isthmus.dev/isthmus/mesh/dataformat"
)

// raiseFormat implements platform.Settings.RaiseFormat. Replicas read the registry's marker, and backups the directory's.
func (c *cluster) raiseFormat(ctx context.Context, format int) error {
	held, err := c.format()
	if err == nil && held < format {
		err = replaceFile(filepath.Join(c.Dir, dataformat.Name), dataformat.MarkerOf(format))
	}
	if err != nil {
		return err
	}
	return c.objects.RaiseFormat(ctx, format)
}

// format returns the format of the data directory.
func (c *cluster) format() (int, error) {
	path := filepath.Join(c.Dir, dataformat.Name)
	marker, err := os.ReadFile(path)
	if err != nil {
		return 0, fmt.Errorf("read the data format: %w", err)
	}
	return dataformat.Parse(path, marker)
}
