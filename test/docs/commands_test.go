package docs

import (
	"io/fs"
	"path/filepath"
	"testing"

	"isthmus.dev/isthmus/test/kit/manual"
)

// TestPagesWithCommandsNameTheirPlatform finds in the short tier what would stop the long tier from running the manual.
func TestPagesWithCommandsNameTheirPlatform(t *testing.T) {
	err := filepath.WalkDir("../../docs", func(path string, _ fs.DirEntry, err error) error {
		if err == nil && filepath.Ext(path) == ".md" {
			if _, err := manual.Read(path); err != nil {
				t.Error(err)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
