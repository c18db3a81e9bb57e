//go:build e2e

package scenarios

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/test/scenarios/oracle"
	"isthmus.dev/isthmus/test/scenarios/run"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

var mutantsFlag = flag.String("mutants", "*", "a pattern for the names in testdata/mutants")

// mutant is a patch of one file that breaks one promise. Its header names the program to build, and the laws that may reject it.
type mutant struct {
	patch, file, program string
	laws                 []string
	// scenario shows the fault. It is in the YAML file beside the patch.
	scenario *scenario.Scenario
}

func loadMutants(t *testing.T) (mutants []mutant) {
	patches, err := filepath.Glob("testdata/mutants/" + *mutantsFlag + ".patch")
	if err != nil || len(patches) == 0 {
		t.Fatalf("no mutant matches %q: %v", *mutantsFlag, err)
	}
	for _, patch := range patches {
		text, err := os.ReadFile(patch)
		must(t, err)
		field := func(prefix string) (values []string) {
			for _, match := range regexp.MustCompile("(?m)^"+prefix+"(.+)$").FindAllStringSubmatch(string(text), -1) {
				values = append(values, match[1])
			}
			if len(values) == 0 {
				t.Fatalf("%s has no line that starts with %q", patch, prefix)
			}
			return values
		}
		s, err := scenario.Load(strings.TrimSuffix(patch, ".patch") + ".yaml")
		must(t, err)
		mutants = append(mutants, mutant{absolute(t, patch), field("--- a/")[0], field("Program: ")[0], field("Law: "), s})
	}
	return mutants
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func command(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// apply returns a patched copy of the mutant's file.
func (m mutant) apply(t *testing.T) string {
	dir := t.TempDir()
	command(t, "git", "init", "--quiet", dir) // inside another repository, git would skip the patch
	command(t, "install", "-D", filepath.Join("../..", m.file), filepath.Join(dir, m.file))
	command(t, "git", "-C", dir, "apply", m.patch)
	return filepath.Join(dir, m.file)
}

// build returns a directory with the programs, of which one has the patch.
func (m mutant) build(t *testing.T) string {
	dir := t.TempDir()
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{absolute(t, filepath.Join("../..", m.file)): m.apply(t)}})
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600))
	command(t, "cp", "../../bin/isthmus", "../../bin/isthmus-controlplane", "../../bin/isthmus-proxy", dir)
	command(t, "go", "build", "-overlay", filepath.Join(dir, "overlay.json"), "-ldflags", "-w", "-o", dir, "../../cmd/"+m.program)
	return dir
}

func TestMutantsApply(t *testing.T) {
	for _, m := range loadMutants(t) {
		m.apply(t)
	}
}

// TestMutants proves that the laws detect faults: a mutant's scenario breaks one of its laws, and none with the real programs.
func TestMutants(t *testing.T) {
	for _, m := range loadMutants(t) {
		t.Run(strings.TrimSuffix(filepath.Base(m.patch), ".patch"), func(t *testing.T) {
			t.Parallel()
			cfg := configure(t, m.scenario)
			cfg.Deadline /= 3
			cfg.AllClear = slices.Contains(m.laws, string(oracle.Cleared))
			t.Run("mutant", func(t *testing.T) {
				broken := cfg
				broken.Bin = m.build(t)
				broken.Stop = func(v oracle.Violation) bool { return slices.Contains(m.laws, string(v.Law)) }
				if !slices.ContainsFunc(run.Run(t, broken, m.scenario), broken.Stop) {
					t.Errorf("the mutant survived: it broke none of %q", m.laws)
				}
			})
			t.Run("control", func(t *testing.T) {
				for _, v := range run.Run(t, cfg, m.scenario) {
					t.Error(v)
				}
			})
		})
	}
}
