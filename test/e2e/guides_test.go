//go:build long || !tier

package e2e

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"isthmus.dev/isthmus/test/kit/manual"
)

// TestGuides runs every page of the manual that runs on the demo, in an empty directory and with isthmus on PATH.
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

// runPage runs a page against a demo of its own. With -v it logs the output, to copy into the page.
func runPage(t *testing.T, page manual.Page, root string, env ...string) {
	if !strings.Contains(page.Commands, `"failed":0`) { // a page that counts failed requests needs the CPUs to itself
		t.Parallel()
	}
	dir := filepath.Join(t.TempDir(), "demo")
	cmd := page.Command(t.Context())
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "ISTHMUS_DEMO_DIR="+dir, "ISTHMUS_SOURCE="+root,
		"PATH="+filepath.Join(root, "bin")+string(filepath.ListSeparator)+os.Getenv("PATH"))
	cmd.Env = append(cmd.Env, env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%s: %v\n%s", page.Path, err, tail(string(out), 60))
		run(t, "", "demo", "down", "--dir", dir)
		return
	}
	t.Logf("%s", out)
}
