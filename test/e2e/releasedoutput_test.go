//go:build e2e

package e2e

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/txtar"
)

var recordRelease = flag.String("record-release", "", "make TestReleasedOutput add the output of this released `commit` to its record")

// releasedOutput has shell functions in its comment, and a section for each command, which lists the facts of its output.
const releasedOutput = "testdata/released-output.txtar"

// TestReleasedOutput runs commands against the demo. Their output must have every JSON field, JSON type, metric type
// and metric label that a release gave for the same command, and the same exit status. Additions are allowed.
func TestReleasedOutput(t *testing.T) {
	t.Parallel()
	record, err := txtar.ParseFile(releasedOutput)
	if err != nil {
		t.Fatal(err)
	}
	shell := outputShell{functions: string(record.Comment), bin: bin(""), dir: t.TempDir()}
	if *recordRelease != "" {
		shell.bin = buildRelease(t, *recordRelease)
	}
	defer shell.facts(t, "isthmus demo down")
	for i, step := range record.Files {
		want := strings.FieldsFunc(string(step.Data), func(r rune) bool { return r == '\n' })
		if *recordRelease != "" {
			want = slices.Compact(slices.Sorted(slices.Values(append(want, shell.stableFacts(t, step.Name)...))))
			record.Files[i].Data = []byte(strings.Join(want, "\n"))
			continue
		}
		if len(want) == 0 {
			t.Fatalf("%s has no facts; run this test with -record-release", step.Name)
		}
		eventually(t, 2*time.Minute, func() string {
			got, printed := shell.facts(t, step.Name)
			if want = got.lacks(want); len(want) == 0 {
				return ""
			}
			problem := fmt.Sprintf("%s lacks what a release gave:\n%s\nIt printed:\n%.2000s", step.Name, strings.Join(want, "\n"), printed)
			if strings.HasPrefix(step.Name, "once ") {
				t.Fatal(problem)
			}
			return problem
		})
	}
	if *recordRelease != "" {
		if err := os.WriteFile(releasedOutput, txtar.Format(record), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// outputShell runs commands in dir, with the binaries in bin.
type outputShell struct{ functions, bin, dir string }

// facts runs a command. What it leaves in the background runs until the test ends.
func (s outputShell) facts(t *testing.T, command string) (facts outputFacts, printed string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "bash", "-c", s.functions+command)
	cmd.Dir, cmd.Stderr, cmd.WaitDelay, cmd.SysProcAttr = s.dir, &stderr, 10*time.Second, &syscall.SysProcAttr{Setpgid: true}
	cmd.Env = append(os.Environ(), "PATH="+s.bin+":"+os.Getenv("PATH"), "ISTHMUS_DEMO_DIR="+filepath.Join(s.dir, "demo"),
		"KUBECONFIG=/dev/null", "RECORDING="+*recordRelease, "ISTHMUS_ENVOY="+cmp.Or(os.Getenv("ISTHMUS_ENVOY"), bin("../.tools/envoy")))
	out, err := cmd.Output()
	if cmd.ProcessState == nil {
		t.Fatalf("%s: %v", command, err)
	}
	if group := -cmd.Process.Pid; syscall.Kill(group, 0) == nil {
		t.Cleanup(func() { _ = syscall.Kill(group, syscall.SIGKILL) })
	}
	facts = factsOfOutput(out)
	facts[fmt.Sprint("exit ", cmd.ProcessState.ExitCode())] = true
	return facts, stderr.String() + string(out)
}

// stableFacts returns the facts that two runs of a command share, and none if the release lacks the command.
func (s outputShell) stableFacts(t *testing.T, command string) []string {
	t.Helper()
	facts, printed := s.facts(t, command)
	if !facts["exit 0"] {
		t.Logf("%s failed: %.300s", command, printed)
	}
	if facts["exit 64"] || facts["exit 22"] { // a usage error, or curl's status for an HTTP error
		return nil
	}
	if !strings.HasPrefix(command, "once ") {
		again, _ := s.facts(t, command)
		maps.DeleteFunc(facts, func(fact string, _ bool) bool { return !again[fact] })
	}
	maps.DeleteFunc(facts, func(_ string, recorded bool) bool { return !recorded })
	return slices.Collect(maps.Keys(facts))
}

// outputFacts are statements such as ".items[].name string". A false one follows from others, so the record omits it.
type outputFacts map[string]bool

func (f outputFacts) lacks(want []string) []string {
	return slices.DeleteFunc(slices.Clone(want), func(fact string) bool {
		_, found := f[fact]
		return found
	})
}

var (
	meshMetric  = regexp.MustCompile(`(?m)^(# TYPE )?((?:isthmus|istio|pilot)_\w+)(.*)$`)
	metricLabel = regexp.MustCompile(`(\w+)="([^"]*)"`)
	// enumLabel matches the labels whose values queries rely on, and which are the same in every run.
	enumLabel = regexp.MustCompile(`^(reporter|request_protocol|state|result|level|of|kind|phase)$`)
)

// factsOfOutput describes JSON documents, or metrics in the Prometheus text format.
func factsOfOutput(out []byte) outputFacts {
	facts := outputFacts{}
	for documents := json.NewDecoder(bytes.NewReader(out)); ; {
		var document any
		if err := documents.Decode(&document); errors.Is(err, io.EOF) {
			return facts
		} else if err != nil {
			break
		}
		facts.addJSON("$", document)
	}
	clear(facts) // a script cannot parse JSON that other text follows
	for _, line := range meshMetric.FindAllStringSubmatch(string(out), -1) {
		name, rest := line[2], line[3]
		if line[1] != "" {
			facts[name+rest] = true
		}
		for _, label := range metricLabel.FindAllStringSubmatch(rest, -1) {
			if enumLabel.MatchString(label[1]) {
				label[1] = label[0]
			}
			facts[name+"{"+label[1]+"}"] = true
		}
	}
	return facts
}

func (f outputFacts) addJSON(path string, value any) {
	note := func(kind string, recorded bool) { f[path+" "+kind] = f[path+" "+kind] || recorded }
	note("present", value == nil) // null stands for an unknown value of any type
	switch value := value.(type) {
	case map[string]any:
		note("object", len(value) == 0)
		for key, field := range value {
			f.addJSON(path+"."+key, field)
		}
	case []any:
		note("array", len(value) == 0)
		for _, item := range value {
			f.addJSON(path+"[]", item)
		}
	case float64:
		note("number", true)
	case string, bool:
		note(fmt.Sprintf("%T", value), true)
	}
}

func TestOutputFactsDetectBreaksAndAllowAdditions(t *testing.T) {
	for _, c := range []struct {
		was, is string
		broken  bool
	}{
		{`{"a":[{"n":1}]}`, `{"a":[{"n":2,"m":3}]}`, false},
		{`{"a":null,"b":[]}`, `{"a":1,"b":[1]}`, false},
		{`{"a":[{"n":1}]}`, `{"a":[{"n":"1"}]}`, true},
		{`{"a":[]}`, `{"a":null}`, true},
		{`{"a":null}`, `{}`, true},
		{`{"a":1}`, `{"a":1} done`, true},
		{`istio_x{a="1"} 1`, `istio_x{a="2",b="3"} 4`, false},
		{`istio_x{a="1"} 1`, `istio_x{b="1"} 1`, true},
		{`istio_x{state="well"} 1`, `istio_x{state="healthy"} 1`, true},
		{`# TYPE istio_x counter`, `# TYPE istio_x gauge`, true},
	} {
		gone := factsOfOutput([]byte(c.is)).lacks(slices.Collect(maps.Keys(factsOfOutput([]byte(c.was)))))
		if (len(gone) > 0) != c.broken {
			t.Errorf("from %s to %s: lacks %q, want broken=%t", c.was, c.is, gone, c.broken)
		}
	}
}
