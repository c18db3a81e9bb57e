// Package run plays a scenario on a demo with real Envoys, and has the oracle judge it.
//
// It drives the demo through the programs under test and the demo's control socket, so it also runs older releases.
package run

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/test/internal/testbed"
	"isthmus.dev/isthmus/test/scenarios/internal/oracle"
	"isthmus.dev/isthmus/test/scenarios/internal/scenario"
)

// commandLimit is how long a command of the CLI or of the demo may take.
const commandLimit = 3 * time.Minute

// Config selects what to test.
type Config struct {
	// Bin is the directory of the programs under test, and Envoy the path of their proxy.
	Bin, Envoy string
	// Older is set if they may lack commands. Events that need those are left out.
	Older bool
	// Logs is a new directory for the logs of a run with violations. Empty: they are not kept.
	Logs string
	// Deadline is how long the mesh may take to meet an expectation.
	Deadline time.Duration
	// Known reports whether a violation is expected. It is also asked beforehand, with no Detail, to save the wait.
	Known func(oracle.Violation) bool
	// Stop reports whether a violation ends the run.
	Stop func(oracle.Violation) bool
}

// runner is one run. The test's goroutine owns it, except for the load and the violations.
type runner struct {
	Config
	t     *testing.T
	dir   string
	bed   *testbed.Bed
	state scenario.State
	steps []oracle.Step
	pods  map[string]*pod
	load  *load
	moves uint16
	// warnings are the checks that do not pass in a healthy mesh, as CLUSTER/ID.
	warnings []string

	mu         sync.Mutex // guards violations
	violations []oracle.Violation
}

// Run plays a scenario, then ends its faults, and returns the violations that are not known.
func Run(t *testing.T, cfg Config, s *scenario.Scenario) []oracle.Violation {
	r := &runner{Config: cfg, t: t, dir: filepath.Join(t.TempDir(), "demo"), state: s.Start(), pods: map[string]*pod{}}
	up := []string{"demo", "up", "--detach", "--no-app", "--envoy", cfg.Envoy, "--clusters", strconv.Itoa(s.Clusters)}
	if out, err := r.isthmus("", "", up...); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Cleanup(func() {
		if _, err := r.isthmus("", "", "demo", "down"); err != nil {
			t.Error(err)
		}
	})
	r.bed, r.load = testbed.New(t, r.dir), newLoad(t.Context())
	defer r.load.stop()
	plaintext := r.watchLink()
	ok := r.step(scenario.Event{}, r.begin)
	for _, e := range s.Events {
		if ok && r.supports(e) && r.state.Allows(e) {
			ok = r.step(e, func() error { return r.do(e) })
		}
	}
	for _, e := range r.state.Repairs() {
		ok = ok && r.step(e, func() error { return r.do(e) })
	}
	r.load.stop()
	if n := plaintext(); n > 0 {
		r.violate(oracle.Encrypted, scenario.Flow{}, fmt.Sprintf("%d packets on the link between clusters show a payload", n))
	}
	history := r.load.history(r.steps)
	for _, v := range history.Judge() {
		r.record(v)
	}
	t.Logf("%d events, %d calls", len(r.steps)-1, len(history.Calls))
	if len(r.violations) > 0 {
		r.keepLogs()
	}
	return r.violations
}

// step runs an event and waits until it has settled. It reports whether the run can go on.
func (r *runner) step(e scenario.Event, do func() error) bool {
	step := oracle.Step{Event: e, During: r.state.During(e), After: r.state.After(e), Began: time.Now()}
	err := do()
	before := r.state
	r.state, step.Done = step.After, time.Now()
	r.steps = append(r.steps, step)
	if err != nil {
		r.violate(oracle.Converges, scenario.Flow{}, err.Error())
		return false
	}
	healthy := len(r.state.Faults) > 0 || e.Rule != nil || e.Pod != nil || r.converge(before.Rotating || e.Do == scenario.Rotate)
	step.Unsettled = r.settle()
	step.Settled = time.Now()
	r.steps[len(r.steps)-1] = step
	r.t.Logf("%2d %-60s done in %4.1fs, settled in %4.1fs  %s", len(r.steps)-1, e,
		step.Done.Sub(step.Began).Seconds(), step.Settled.Sub(step.Done).Seconds(), r.verdicts())
	r.inspect()
	for _, v := range r.violations {
		healthy = healthy && (r.Stop == nil || !r.Stop(v))
	}
	return healthy
}

// verdicts abbreviates what the oracle expects of each flow.
func (r *runner) verdicts() (text string) {
	for _, f := range r.state.Flows {
		text += string(oracle.Expect(r.state, f).Verdict[0])
	}
	return text
}

func (r *runner) violation(law oracle.Law, f scenario.Flow, detail string) oracle.Violation {
	n := len(r.steps) - 1
	return oracle.Violation{Law: law, Step: n, Event: r.steps[n].Event, State: r.state, Flow: f, Detail: detail}
}

func (r *runner) violate(law oracle.Law, f scenario.Flow, detail string) {
	r.record(r.violation(law, f, detail))
}

func (r *runner) known(v oracle.Violation) bool { return r.Known != nil && r.Known(v) }

func (r *runner) record(v oracle.Violation) {
	if r.known(v) {
		r.t.Logf("known: %s", v)
		return
	}
	r.t.Logf("VIOLATION: %s", v)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.violations = append(r.violations, v)
}

// isthmus runs a command of the CLI, in a cluster unless that is empty, and returns its output.
func (r *runner) isthmus(cluster, stdin string, args ...string) ([]byte, error) {
	// Not the test's context, which has ended when the demo is taken down.
	ctx, cancel := context.WithTimeout(context.Background(), commandLimit)
	defer cancel()
	if cluster != "" {
		args = append([]string{"--cluster", cluster}, args...)
	}
	cmd := exec.CommandContext(ctx, filepath.Join(r.Bin, "isthmus"), append([]string{"--dir", r.dir}, args...)...)
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		return out, fmt.Errorf("isthmus %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return out, nil
}

func (r *runner) status() control.Document {
	doc, err := r.bed.Control().Status(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	return doc
}

// await polls until problem returns nothing, and returns the last problem if the deadline passes first.
func await(deadline time.Duration, problem func() string) string {
	for end, pause := time.Now().Add(deadline), 100*time.Millisecond; ; pause = min(2*pause, 2*time.Second) {
		last := time.Now().After(end)
		if p := problem(); p == "" || last {
			return p
		}
		time.Sleep(pause)
	}
}
