package hack

import (
	"go/build/constraint"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// goTest is a top-level test or fuzz target. Its directories are relative to the repository.
type goTest struct {
	module, dir, name string
	constraint        string // the file's //go:build line, if any
}

var (
	testFunction   = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w*)\(\w+ \*testing\.[TF]\)`)
	constraintLine = regexp.MustCompile(`^//go:build .*`)
)

// declaredTests returns the tests of all files, whatever their build constraints.
func declaredTests(t *testing.T, root string) (tests []goTest) {
	t.Helper()
	tree, modules := os.DirFS(root), map[string]string{}
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch dir := path.Dir(name); {
		case err != nil:
			return err
		case entry.IsDir():
			if name != "." && entry.Name()[0] == '.' || slices.Contains([]string{"bin", "dist", "node_modules", "testdata"}, entry.Name()) {
				return fs.SkipDir
			}
			modules[name] = modules[dir]
			if _, err := fs.Stat(tree, path.Join(name, "go.mod")); err == nil {
				modules[name] = name
			}
		case strings.HasSuffix(name, "_test.go"):
			source, err := fs.ReadFile(tree, name)
			line := string(constraintLine.Find(source))
			for _, match := range testFunction.FindAllSubmatch(source, -1) {
				tests = append(tests, goTest{modules[dir], dir, string(match[1]), line})
			}
			return err
		}
		return nil
	})
	if err != nil || len(tests) == 0 {
		t.Fatalf("found %d tests: %v", len(tests), err)
	}
	return tests
}

// selection is what one go test command runs.
type selection struct {
	module             string
	packages, tags     []string
	run, skip, omitted *regexp.Regexp // nil if absent; omitted matches directories
}

func (s selection) includes(test goTest) bool {
	set := func(tag string) bool { return tag == "linux" || tag == "unix" || slices.Contains(s.tags, tag) }
	if expression, err := constraint.Parse(test.constraint); err == nil && !expression.Eval(set) {
		return false
	}
	listed := s.module == test.module && slices.ContainsFunc(s.packages, func(pattern string) bool {
		parent, recursive := strings.CutSuffix(pattern, "...")
		return pattern == test.dir || recursive && strings.HasPrefix(test.dir+"/", parent)
	})
	return listed && (s.run == nil || s.run.MatchString(test.name)) && (s.skip == nil || !s.skip.MatchString(test.name)) &&
		(s.omitted == nil || !s.omitted.MatchString(test.dir))
}

// parseSelections reads the go test commands of a dry run of make.
func parseSelections(commands string) (all []selection) {
	for line := range strings.Lines(strings.ReplaceAll(commands, "\\\n", " ")) {
		if !strings.Contains(line, "go test ") && !strings.Contains(line, "/gotestsum ") {
			continue
		}
		s, previous := selection{module: "."}, ""
		for word := range strings.FieldsSeq(strings.ReplaceAll(line, "grep -v", "-omit")) {
			word, _, _ = strings.Cut(strings.TrimPrefix(word, "'"), "'")
			switch {
			case previous == "cd" || previous == "-C":
				s.module = word
			case previous == "-tags":
				s.tags = strings.Split(word, ",")
			case previous == "-run":
				s.run = regexp.MustCompile(word)
			case previous == "-skip":
				s.skip = regexp.MustCompile(word)
			case previous == "-omit":
				s.omitted = regexp.MustCompile(word)
			case strings.HasPrefix(word, "./"):
				s.packages = append(s.packages, path.Join(s.module, word))
			}
			previous = word
		}
		all = append(all, s)
	}
	return all
}

func timesRun(test goTest, selections []selection) (n int) {
	for _, s := range selections {
		if s.includes(test) {
			n++
		}
	}
	return n
}

func runMake(t *testing.T, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "make", args...)
	cmd.Dir, cmd.Env, cmd.Stderr = "..", append(os.Environ(), "MAKEFLAGS=", "MAKELEVEL="), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, &stderr)
	}
	return string(out)
}

func TestEveryTestBelongsToAStage(t *testing.T) {
	stages := strings.Fields(runMake(t, "list-stages"))
	selections := parseSelections(runMake(t, append([]string{"--dry-run", "test-istio"}, stages...)...))
	tiers, err := os.ReadFile("tiers.txt")
	if err != nil {
		t.Fatal(err)
	}
	linted := strings.Split(strings.TrimSpace(string(tiers)), ",")
	for _, s := range selections {
		if i := slices.IndexFunc(s.tags, func(tag string) bool { return !slices.Contains(linted, tag) }); i >= 0 {
			t.Errorf("a stage sets the tag %s: add it to hack/tiers.txt, so that the linters see its files", s.tags[i])
		}
	}
	for _, test := range declaredTests(t, "..") {
		if test.module == "hack/kube/conformance" { // TestMCSConformance runs it
			continue
		}
		if timesRun(test, selections) == 0 {
			t.Errorf("%s in %s never runs: give its file a tier's build tag, or add it to a stage in the Makefile", test.name, test.dir)
		}
	}
}

func TestSelectionsFollowPackagesTagsAndPatterns(t *testing.T) {
	selections := parseSelections(`go build ./built
.tools/gotestsum -- ./a/... -skip '^TestSlow$'
go test -tags long,kube ./b \
	-run '^Test(One|Two)$'
cd a/own && go test $(go list ./... | grep -v '/checks$')
`)
	for test, want := range map[goTest]int{
		{".", "a/deep", "TestOne", ""}:            1,
		{".", "a", "TestSlow", ""}:                0,
		{".", "ab", "TestOne", ""}:                0,
		{".", "b", "TestTwo", ""}:                 1,
		{".", "b", "TestThree", ""}:               0,
		{".", "b", "TestTwo", "//go:build long"}:  1,
		{".", "b", "TestTwo", "//go:build smoke"}: 0,
		{".", "a", "TestTwo", "//go:build long"}:  0,
		{".", "built", "TestOne", ""}:             0,
		{"a/own", "a/own/lab", "TestOne", ""}:     1,
		{"a/own", "a/own/checks", "TestOne", ""}:  0,
	} {
		if got := timesRun(test, selections); got != want {
			t.Errorf("%+v runs %d times, want %d", test, got, want)
		}
	}
}
