package arch_test

import (
	"os/exec"
	"path"
	"strings"
	"testing"
)

// maxChildren is the most subdirectories that a reader should have to choose from.
const maxChildren = 20

func TestTreeIsNarrowAndHasOneInternal(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-C", root, "-f", "{{.ImportPath}} {{.Name}}", "./...").Output()
	if err != nil {
		t.Fatal(err)
	}
	children, seen := map[string]int{}, map[string]bool{}
	for line := range strings.Lines(string(out)) {
		importPath, name, _ := strings.Cut(strings.TrimSpace(line), " ")
		pkg := strings.SplitN(importPath, "/", 3)[2]
		if strings.Contains(pkg+"/", "/internal/") {
			t.Errorf("%s: only the top-level directory is named internal; name this one after its subject", pkg)
		}
		if strings.HasPrefix(pkg, "cmd/") && name != "main" {
			t.Errorf("%s: cmd has only main packages", pkg)
		}
		for dir := pkg; dir != "." && !seen[dir]; dir = path.Dir(dir) {
			seen[dir] = true
			children[path.Dir(dir)]++
		}
	}
	for dir, n := range children {
		if n > maxChildren {
			t.Errorf("%s has %d subdirectories with Go packages, at most %d: group them by subject", dir, n, maxChildren)
		}
	}
}
