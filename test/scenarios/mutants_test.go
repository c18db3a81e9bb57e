package scenarios

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/test/scenarios/internal/oracle"
	"isthmus.dev/isthmus/test/scenarios/internal/run"
	"isthmus.dev/isthmus/test/scenarios/internal/scenario"
)

const (
	// mutantRuns is how many random seeds may pass before a mutant has survived. maxSurvivors allows for unlucky seeds.
	mutantRuns   = 20
	maxSurvivors = 2
)

var mutantsFlag = flag.String("mutants", "*", "a pattern for the names in testdata/mutants")

// mutant is a patch of one file that breaks one promise. Its header names the program to build, and the laws that may reject it.
type mutant struct {
	patch, file, program string
	laws                 []string
	// needs matches the scenarios that can show the fault. To save time, the others count as passed without being played.
	needs *regexp.Regexp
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
		needs, err := regexp.Compile(field("Needs: ")[0])
		must(t, err)
		mutants = append(mutants, mutant{absolute(t, patch), field("--- a/")[0], field("Program: ")[0], field("Law: "), needs})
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

// rejects reports whether a seed breaks one of the mutant's laws with the programs in bin, and not with the real ones.
func (m mutant) rejects(t *testing.T, bin string, seed int) bool {
	s := scenario.Generate(seed)
	if !m.needs.MatchString(s.YAML()) {
		return false
	}
	cfg := configure(t, s)
	cfg.Deadline /= 3
	cfg.Stop = func(v oracle.Violation) bool { return slices.Contains(m.laws, string(v.Law)) }
	broken := cfg
	broken.Bin = bin
	var found, control []oracle.Violation
	t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) { found = scenario.Filter(run.Run(t, broken, s), cfg.Stop) })
	if len(found) == 0 {
		return false
	}
	completed := t.Run(fmt.Sprint("control-", seed), func(t *testing.T) { control = run.Run(t, cfg, s.UpTo(found[0].Step, scenario.Flow{})) })
	return completed && !slices.ContainsFunc(control, cfg.Stop)
}

func TestMutantsApply(t *testing.T) {
	for _, m := range loadMutants(t) {
		m.apply(t)
	}
}

// TestMutants proves that the scenarios detect faults. Each mutant gets seeds of its own.
func TestMutants(t *testing.T) {
	mutants, first := loadMutants(t), firstSeed(t)
	table, rejected := make([]string, len(mutants)), make([]bool, len(mutants))
	t.Run("all", func(t *testing.T) {
		for i, m := range mutants {
			name := strings.TrimSuffix(filepath.Base(m.patch), ".patch")
			table[i] = fmt.Sprintf("%-24s survived", name)
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				bin := m.build(t)
				for n := 0; n < mutantRuns && !rejected[i]; n++ {
					if seed := first + i*mutantRuns + n; m.rejects(t, bin, seed) {
						table[i], rejected[i] = fmt.Sprintf("%-24s rejected in run %2d, by seed %d", name, n+1, seed), true
					}
				}
				t.Log(table[i])
			})
		}
	})
	t.Log("\n" + strings.Join(table, "\n"))
	if n := len(scenario.Filter(rejected, func(r bool) bool { return !r })); n > maxSurvivors || n == len(mutants) {
		t.Errorf("%d of %d mutants survived %d runs", n, len(mutants), mutantRuns)
	}
}
