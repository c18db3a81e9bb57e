//go:build e2e

// Package scenarios runs generated scenarios on the demo, and judges them by the laws of package oracle.
// test/README.md describes how to run, replay and extend them.
package scenarios

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/testbed"
	"isthmus.dev/isthmus/test/scenarios/oracle"
	"isthmus.dev/isthmus/test/scenarios/run"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

var (
	seedFlag   = flag.String("seed", "", "the first seed (default: a random one)")
	runsFlag   = flag.Int("runs", 1, "how many consecutive seeds to run")
	fileFlag   = flag.String("file", "", "a scenario to run instead of seeds")
	binFlag    = flag.String("bin", "", "a directory with the programs of another build; known failures then count too")
	reduceFlag = flag.Duration("reduce", 10*time.Minute, "how long to spend on reducing a scenario that fails")
	deadline   = flag.Duration("deadline", time.Minute, "how long the mesh may take to meet an expectation")
)

func TestMain(m *testing.M) {
	testbed.Main()
	os.Exit(m.Run())
}

func TestGenerated(t *testing.T) {
	if *fileFlag != "" {
		t.Run(name(*fileFlag), func(t *testing.T) { playFile(t, *fileFlag, *reduceFlag) })
		return
	}
	first := firstSeed(t)
	for seed := first; seed < first+*runsFlag; seed++ {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			t.Parallel()
			playSeed(t, seed, *reduceFlag)
		})
	}
}

func firstSeed(t *testing.T) int {
	seed, err := strconv.Atoi(cmp.Or(*seedFlag, strconv.Itoa(rand.IntN(1_000_000_000))))
	if err != nil {
		t.Fatalf("the seed must be a number: %v", err)
	}
	return seed
}

// buildPrevious builds the previous release, which a scenario's older cluster runs.
var buildPrevious = sync.OnceValues(func() ([]byte, error) {
	build := exec.Command("sh", "-c", "./build.sh $(tail -n 1 releases | cut -d' ' -f1)")
	build.Dir = "../../hack/compat"
	build.Stderr = os.Stderr
	return build.Output()
})

func configure(t *testing.T, s *scenario.Scenario) run.Config {
	cfg := run.Config{Bin: absolute(t, cmp.Or(*binFlag, "../../bin")), Older: *binFlag != "", Deadline: *deadline}
	cfg.Envoy = cmp.Or(os.Getenv("ISTHMUS_ENVOY"), absolute(t, "../../.tools/envoy"))
	if *binFlag == "" {
		cfg.Known = isKnown
	}
	if s.Older != "" {
		dir, err := buildPrevious()
		if err != nil {
			t.Fatalf("build the previous release: %v", err)
		}
		cfg.Previous = strings.TrimSpace(string(dir))
	}
	return cfg
}

func TestFixed(t *testing.T) {
	files, err := filepath.Glob("testdata/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios in testdata: %v", err)
	}
	for _, file := range files {
		t.Run(name(file), func(t *testing.T) {
			t.Parallel()
			playFile(t, file, 0)
		})
	}
}

func name(file string) string { return strings.TrimSuffix(filepath.Base(file), ".yaml") }

func playSeed(t *testing.T, seed int, reduce time.Duration) {
	play(t, scenario.Generate(seed), fmt.Sprint("SEED=", seed), reduce)
}

func playFile(t *testing.T, file string, reduce time.Duration) {
	s, err := scenario.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	play(t, s, "FILE="+absolute(t, file), reduce)
}

func absolute(t *testing.T, path string) string {
	path, err := filepath.Abs(path)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// play runs a scenario. If it breaks a law, play saves and prints the smallest scenario that it finds to break the same.
func play(t *testing.T, s *scenario.Scenario, replay string, reduce time.Duration) {
	dir := absolute(t, filepath.Join("../../.cache/scenarios", filepath.Base(t.Name())))
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	cfg := configure(t, s)
	cfg.Logs, cfg.AllClear = dir, !strings.HasPrefix(t.Name(), "TestFixed/") // CI has no time for the wait
	t.Logf("scenario:\n%s", s.YAML())
	var violations []oracle.Violation
	t.Run("run", func(t *testing.T) { violations = run.Run(t, cfg, s) })
	if len(violations) == 0 {
		return
	}
	for _, v := range violations {
		t.Error(v)
	}
	first := slices.MinFunc(violations, func(a, b oracle.Violation) int { return cmp.Compare(a.Step, b.Step) })
	reduced := shrink(t, cfg, s, first, reduce)
	file := filepath.Join(dir, "reduced.yaml")
	text := fmt.Sprintf("# Law: %s.\n%s", first.Law, reduced.YAML())
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Error(err)
	}
	t.Logf("replay: make scenarios %s\nlogs: %s\nreduced: make scenarios FILE=%s\n%s", replay, dir, file, text)
}

// shrink reduces a scenario to what it needs to break the law of a violation.
func shrink(t *testing.T, cfg run.Config, s *scenario.Scenario, v oracle.Violation, limit time.Duration) *scenario.Scenario {
	same := func(o oracle.Violation) bool { return o.Law == v.Law && o.Flow.Name == v.Flow.Name }
	cfg.Logs, cfg.Stop, cfg.Deadline = "", same, cfg.Deadline/2
	cfg.AllClear = v.Law == oracle.Cleared
	fails := func(s *scenario.Scenario) (failed bool) {
		t.Run("reduce", func(t *testing.T) { failed = slices.ContainsFunc(run.Run(t, cfg, s), same) })
		return failed
	}
	end := time.Now().Add(limit)
	more := func() bool { return time.Now().Before(end) }
	if guess := s.UpTo(v.Step, v.Flow); more() && fails(guess) {
		s = guess
	}
	return scenario.Reduce(s, fails, more)
}
