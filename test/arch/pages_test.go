package arch_test

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"isthmus.dev/isthmus/test/arch"
)

// quoted is a path in a page: in backticks, without spaces, with at least one slash.
var quoted = regexp.MustCompile("`([a-z][a-z0-9]*(?:/[A-Za-z0-9_.*-]+)+)/?`")

// TestPagesNameWhatExists: a page that names a file or folder of a room names one that is there.
func TestPagesNameWhatExists(t *testing.T) {
	rooms := map[string]bool{}
	for _, side := range arch.Layers {
		for _, room := range side {
			first, _, _ := strings.Cut(room, "/")
			rooms[first] = true
		}
	}
	for _, page := range []string{"ARCHITECTURE.md", "CONTRIBUTING.md", "docs/design/recipes.md", "test/README.md"} {
		text, err := os.ReadFile(filepath.Join(root, page))
		if err != nil {
			t.Fatal(err)
		}
		named := 0
		for _, match := range quoted.FindAllStringSubmatch(string(text), -1) {
			first, _, _ := strings.Cut(match[1], "/")
			if !rooms[first] {
				continue
			}
			named++
			if found, err := filepath.Glob(filepath.Join(root, path.Clean(match[1]))); err != nil || len(found) == 0 {
				t.Errorf("%s names %s, which does not exist", page, match[1])
			}
		}
		if named == 0 {
			t.Errorf("%s names nothing: the test reads it wrongly", page)
		}
	}
}

// test is a test that a page speaks of.
var test = regexp.MustCompile("`((?:Test|Fuzz|Benchmark)[A-Z][A-Za-z0-9]*)`")

// TestPagesNameTests: what a page says is tested is.
func TestPagesNameTests(t *testing.T) {
	exists := map[string]bool{}
	walk(t, "_test.go", func(_, text string) {
		for _, line := range strings.Split(text, "\n") {
			if name, ok := strings.CutPrefix(line, "func "); ok {
				exists[name[:max(0, strings.IndexByte(name, '('))]] = true
			}
		}
	})
	named := 0
	walk(t, ".md", func(page, text string) {
		for _, match := range test.FindAllStringSubmatch(text, -1) {
			if named++; !exists[match[1]] {
				t.Errorf("%s names %s, which does not exist", page, match[1])
			}
		}
	})
	if named == 0 {
		t.Error("the pages name no test: this one reads them wrongly")
	}
}

// walk reads all files with an ending, but for those in folders whose names begin with a dot.
func walk(t *testing.T, ending string, read func(name, text string)) {
	t.Helper()
	err := filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && name != root && strings.HasPrefix(entry.Name(), ".") {
			return filepath.SkipDir
		}
		if entry.IsDir() || !strings.HasSuffix(name, ending) {
			return nil
		}
		text, err := os.ReadFile(name)
		read(name, string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
