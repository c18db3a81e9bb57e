//go:build integration

package hack

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// namedProgram matches where Go code starts a program by its name, and where Go code or a script looks for one.
var namedProgram = regexp.MustCompile(`(?:exec\.(?:Command\(|LookPath\(|CommandContext\([\w.()]+, )"|command -v )([a-z][\w.-]*)[" )]`)

func TestDoctorListsEveryProgram(t *testing.T) {
	script, err := os.ReadFile("doctor.sh")
	if err != nil {
		t.Fatal(err)
	}
	known := append([]string{"make", "go", "python3", "cp", "env", "install", "sleep", "isthmus"}, coreutils...)
	for _, row := range regexp.MustCompile(`(?m)^\w[^|\n]*\|([^|\n]+)\|`).FindAllSubmatch(script, -1) {
		known = append(known, strings.Fields(string(row[1]))...)
	}
	tree, found := os.DirFS(".."), 0
	err = fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && name != "." && (entry.Name()[0] == '.' || entry.Name() == "node_modules") {
			return fs.SkipDir
		}
		tooling := strings.HasPrefix(name, "hack/") || strings.HasPrefix(name, "test/") || strings.HasSuffix(path.Dir(name), "test")
		if !strings.HasSuffix(name, "_test.go") && (!tooling || !slices.Contains([]string{".go", ".sh", ".mk"}, path.Ext(name))) {
			return nil
		}
		source, err := fs.ReadFile(tree, name)
		for _, match := range namedProgram.FindAllSubmatch(source, -1) {
			found++
			if !slices.Contains(known, string(match[1])) {
				t.Errorf("%s runs %s: add a row to hack/doctor.sh", name, match[1])
			}
		}
		return err
	})
	if err != nil || found == 0 {
		t.Fatalf("found %d programs: %v", found, err)
	}
}

func TestDoctorReportsTheProgramsOfATarget(t *testing.T) {
	root := t.TempDir() // nothing is fetched there
	script, err := os.ReadFile("doctor.sh")
	if err := errors.Join(err, os.Mkdir(root+"/hack", 0o755), os.WriteFile(root+"/hack/doctor.sh", script, 0o755)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		why, target string
		programs    map[string]string
		warns       bool
	}{
		{"no target is named", "", nil, true},
		{"make test needs no browser", "test", nil, false},
		{"make test-integration needs one", "test-integration", nil, true},
		{"Chrome is one", "test-integration", map[string]string{"google-chrome": ""}, false},
		{"apt-get can fetch one", "test-integration", map[string]string{"apt-get": ""}, false},
	} {
		cmd := exec.CommandContext(t.Context(), "/bin/sh", append([]string{root + "/hack/doctor.sh"}, strings.Fields(c.target)...)...)
		cmd.Env = []string{"PATH=" + machine(t, c.programs)}
		out, _ := cmd.CombinedOutput() // it fails, because Go is missing
		if strings.Contains(string(out), "warn  no Chromium") != c.warns || !strings.Contains(string(out), "warn  no Git") {
			t.Errorf("%s: want a warning about Git, and about Chromium: %t\n%s", c.why, c.warns, out)
		}
	}
}
