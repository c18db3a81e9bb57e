//go:build released

package e2e

import (
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"isthmus.dev/isthmus/test/kit/manual"
)

// TestReleasedGuides runs the demo pages of the previous release, with their visible commands unchanged, against this build.
// Pages with the same commands run once.
func TestReleasedGuides(t *testing.T) {
	seen := map[string]bool{}
	for _, page := range releasedPages(t, previousRelease(t)) {
		// until: 10. A hidden line of 0.8.0 expects a warning that workloads can choose their common name. None can now.
		page.Script = strings.Replace(page.Script, `eventually 'isthmus --cluster west check | grep -E "warn +old-proxies"'`, ":", 1)
		if !seen[page.Commands] {
			seen[page.Commands] = true
			t.Run(filepath.Base(page.Path), func(t *testing.T) { runPage(t, page, bin("..")) })
		}
	}
}

// releasedPages reads a release's demo pages from the git history.
func releasedPages(t *testing.T, release string) (pages []manual.Page) {
	t.Helper()
	archive, err := exec.Command("git", "-C", "../..", "archive", release, "README.md", "docs").Output()
	if err != nil {
		t.Fatalf("read release %s: %v; in a shallow clone, run git fetch --unshallow", release, err)
	}
	unpack := exec.Command("tar", "-x")
	unpack.Dir, unpack.Stdin = t.TempDir(), bytes.NewReader(archive)
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("unpack release %s: %v\n%s", release, err, out)
	}
	err = filepath.WalkDir(unpack.Dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".md" {
			return err
		}
		if text, err := os.ReadFile(path); err != nil || !bytes.HasPrefix(text, []byte("<!-- runs on: demo")) {
			return err
		}
		page, err := manual.Read(path)
		pages = append(pages, page)
		return err
	})
	if err != nil || len(pages) == 0 {
		t.Fatalf("release %s has %d demo pages: %v", release, len(pages), err)
	}
	return pages
}
