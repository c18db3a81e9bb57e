package testbed

import (
	"encoding/json"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/test/kit/loadgen"
)

// waitLimit is how long a condition may take to come true.
const waitLimit = 90 * time.Second

// Run is a load in progress.
type Run struct {
	client   *control.Running
	stdin    *os.File
	sessions int
	done     chan struct{} // closed when the client's output has ended

	mu      sync.Mutex // guards started and report
	started bool
	report  loadgen.Report
}

// Start starts a load in the pod and returns when its sessions are open.
func (p *Pod) Start(tb testing.TB, cfg loadgen.Config) *Run {
	tb.Helper()
	config, err := json.Marshal(cfg)
	check(tb, err)
	childIn, stdin, err := os.Pipe()
	check(tb, err)
	defer childIn.Close()
	stdout, childOut, err := os.Pipe()
	check(tb, err)
	r := &Run{stdin: stdin, sessions: len(cfg.Sessions), done: make(chan struct{})}
	go r.collect(stdout)
	tb.Cleanup(func() {
		_, _ = stdin.Close(), stdout.Close()
		<-r.done
	})
	r.client = p.exec(tb.Context(), tb, clientEnv+"="+string(config), childIn, childOut)
	check(tb, childOut.Close())
	r.Await(tb, "the sessions to open", func(loadgen.Requests) bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.started
	})
	return r
}

func (r *Run) collect(stdout *os.File) {
	defer close(r.done)
	for in := json.NewDecoder(stdout); ; {
		var e loadgen.Event
		if in.Decode(&e) != nil {
			return
		}
		r.mu.Lock()
		switch {
		case e.Request != nil:
			r.report.Requests = append(r.report.Requests, *e.Request)
		case e.Session != nil:
			r.report.Sessions = append(r.report.Sessions, *e.Session)
		case e.Started:
			r.started = true
		}
		r.mu.Unlock()
	}
}

// Report returns the requests and sessions that have finished so far.
func (r *Run) Report() loadgen.Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	return loadgen.Report{Requests: slices.Clone(r.report.Requests), Sessions: slices.Clone(r.report.Sessions)}
}

// Await waits until the finished requests satisfy a condition.
func (r *Run) Await(tb testing.TB, what string, satisfied func(loadgen.Requests) bool) {
	tb.Helper()
	for deadline := time.After(waitLimit); !satisfied(r.Report().Requests); {
		select {
		case <-time.After(100 * time.Millisecond):
		case <-r.done:
			tb.Fatalf("the client exited while waiting for %s: %v", what, r.Report())
		case <-deadline:
			tb.Fatalf("waited %v for %s: %v", waitLimit, what, r.Report())
		}
	}
}

// Stop ends the schedule, waits for the requests in flight and the final check of the sessions, and returns the report.
func (r *Run) Stop(tb testing.TB) loadgen.Report {
	tb.Helper()
	check(tb, r.stdin.Close())
	code, err := r.client.Wait()
	check(tb, err)
	<-r.done
	report := r.Report()
	if code != 0 || len(report.Sessions) != r.sessions {
		tb.Fatalf("the client exited with code %d and reported %d of %d sessions: %v", code, len(report.Sessions), r.sessions, report)
	}
	return report
}
