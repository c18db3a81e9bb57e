//go:build long

package e2e

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"isthmus.dev/isthmus/test/kit/manual"
)

// TestGuides runs every page of the manual that runs on the demo, in a directory with only the examples, and with isthmus on PATH.
// A translation, NAME.LANGUAGE.md, must have the same commands as NAME.md and is not run again.
func TestGuides(t *testing.T) {
	root := filepath.Dir(filepath.Dir(bin("isthmus")))
	docs, ran := filepath.Join(root, "docs"), 0
	err := filepath.WalkDir(docs, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".md" {
			return err
		}
		page, err := manual.Read(path)
		if err != nil {
			t.Error(err)
			return nil
		}
		if name, _, translated := strings.Cut(strings.TrimSuffix(filepath.Base(path), ".md"), "."); translated {
			original, err := manual.Read(filepath.Join(filepath.Dir(path), name+".md"))
			if err == nil && (page.Commands != original.Commands || page.RunsOn != original.RunsOn) {
				t.Errorf("%s has other commands than %s", path, original.Path)
			}
			return err
		}
		if page.RunsOn == manual.Demo {
			ran++
			t.Run(filepath.Base(path), func(t *testing.T) { runPage(t, page, root, "MANUAL_SAMPLES=strict") })
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if ran == 0 {
		t.Fatalf("no page below %s runs on the demo", docs)
	}
	examples, err := manual.Read("testdata/examples.md")
	if err != nil {
		t.Fatal(err)
	}
	t.Run("examples", func(t *testing.T) { runPage(t, examples, root, "MANUAL_DOCS="+docs) })
}
