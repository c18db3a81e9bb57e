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
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/federation/streams/peering"
	"isthmus.dev/isthmus/test/kit/testbed"
	"isthmus.dev/isthmus/test/scenarios/oracle"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

// commandLimit is how long a command of the CLI or of the demo may take.
const commandLimit = 3 * time.Minute

// Config selects what to test.
type Config struct {
	// Bin is the directory of the programs under test, and Envoy the path of their proxy.
	Bin, Envoy string
	// Older is set if they may lack commands. Events that need those are left out.
	Older bool
	// Previous is the directory of the previous release's programs. Only a scenario with an older cluster needs it.
	Previous string
	// Logs is a new directory for the logs of a run with violations. Empty: they are not kept.
	Logs string
	// Deadline is how long the mesh may take to meet an expectation.
	Deadline time.Duration
	// AllClear adds a wait of up to two minutes at the end, for the list of problems to empty.
	AllClear bool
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
	older string // the cluster that runs the previous release
	bed   *testbed.Bed
	state scenario.State
	steps []oracle.Step
	pods  map[string]*pod
	load  *load
	moves uint16
	env   []string // is added to that of each command
	// unconverged is set if the mesh has not been seen healthy since an event that can disturb it.
	unconverged bool
	rotation    rotation

	mu         sync.Mutex // guards violations
	violations []oracle.Violation
}

// Run plays a scenario, then ends its faults, and returns the violations that are not known.
func Run(t *testing.T, cfg Config, s *scenario.Scenario) []oracle.Violation {
	r := &runner{Config: cfg, t: t, dir: filepath.Join(t.TempDir(), "demo"), state: s.Start(), pods: map[string]*pod{}}
	r.older = s.Older
	if s.Older != "" {
		r.mixReleases(s.Older)
	}
	if s.Sparse {
		r.env = []string{peering.SparseEnv + "=1"}
	}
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
	play := func(events []scenario.Event) {
		for _, e := range events {
			if ok && r.supports(e) && r.state.Allows(e) {
				ok = (e.Early && len(r.steps) > 1 || r.rest()) && r.step(e, func() error { return r.do(e) })
			}
		}
	}
	play(s.Events)
	play(r.state.Repairs())
	if ok = ok && r.rest(); ok { // some calls must be judged by the last state alone
		time.Sleep(max(time.Until(r.steps[len(r.steps)-1].Done.Add(oracle.Grace)), 0) + time.Second)
	}
	if ok {
		r.outwaitEvictions()
	}
	r.load.stop()
	if ok {
		r.compareCounts()
	}
	history := r.load.history(r.steps) // without the next calls, which hold sessions on flows that promise none
	if ok && !r.Older {
		r.compareEdges()
	}
	if ok && r.AllClear {
		r.awaitAllClear()
	}
	if n := plaintext(); n > 0 {
		r.violate(oracle.Encrypted, scenario.Flow{}, fmt.Sprintf("%d packets on the link between clusters show a payload", n))
	}
	violations, tally := history.Judge()
	for _, v := range violations {
		r.record(v)
	}
	t.Logf("%d events, %+v", len(r.steps)-1, tally)
	if len(r.violations) > 0 {
		r.keepLogs()
	}
	return r.violations
}

// outwaitEvictions holds the sessions until those with an evicted cluster must have been closed.
func (r *runner) outwaitEvictions() {
	for _, s := range r.steps {
		if s.Event.Do == scenario.Evict && slices.ContainsFunc(r.state.Flows, func(f scenario.Flow) bool { return f.Sessions }) {
			time.Sleep(time.Until(s.Done.Add(oracle.EvictionLimit)))
		}
	}
}

// step runs an event's command. It reports whether the run can go on.
func (r *runner) step(e scenario.Event, do func() error) bool {
	r.steps = append(r.steps, oracle.Step{Event: e, During: r.state.During(e), After: r.state.After(e), Began: time.Now()})
	err := do()
	step := &r.steps[len(r.steps)-1]
	r.state, step.Done = step.After, time.Now()
	r.unconverged = r.unconverged || e.Rule == nil && e.Pod == nil && e.Do != scenario.Try
	r.t.Logf("%s %2d %-60s %4.1fs  %s", step.Began.Format("15:04:05.000"), len(r.steps)-1, e,
		step.Done.Sub(step.Began).Seconds(), r.verdicts())
	if err != nil {
		r.violate(oracle.Converges, scenario.Flow{}, err.Error())
	}
	return err == nil
}

// rest waits until the events so far have settled. It reports whether the run can go on.
func (r *runner) rest() bool {
	healthy := true
	if last := r.steps[len(r.steps)-1]; last.Event.Breaks() {
		time.Sleep(time.Until(last.Done.Add(4 * time.Second))) // other clusters react after about 3 s, and earlier calls would not show it
	}
	if r.unconverged && len(r.state.Faults) == 0 {
		healthy, r.unconverged = r.converge(), false
	}
	since := slices.IndexFunc(r.steps, func(s oracle.Step) bool { return s.Settled.IsZero() })
	unsettled := r.settle(r.steps[since:])
	for i := since; i < len(r.steps); i++ {
		r.steps[i].Settled, r.steps[i].Unsettled = time.Now(), unsettled
	}
	r.awaitReports(since)
	r.awaitProblems()
	r.checkRotation()
	for _, f := range r.state.Flows {
		if f.Sessions && oracle.Expect(r.state, f).Verdict == oracle.Served {
			r.load.hold(f.Name)
		}
	}
	r.inspect()
	if r.Stop == nil {
		return healthy
	}
	recent := r.load.history(r.steps)
	recent.Calls = scenario.Filter(recent.Calls, func(c oracle.Call) bool { return c.End.After(r.steps[since].Began.Add(-patience)) })
	judged, _ := recent.Judge()
	judged = scenario.Filter(judged, func(v oracle.Violation) bool { return !r.known(v) && v.Law != oracle.Loaded })
	return healthy && !slices.ContainsFunc(append(judged, r.violations...), r.Stop)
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
	cmd.Env = append(cmd.Environ(), r.env...)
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
