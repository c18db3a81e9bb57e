package testbed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"

	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/test/kit/loadgen"
)

// The environment variables that turn the test binary into a loadgen.Responder or a loadgen.Caller.
const (
	responderEnv = "ISTHMUS_TESTBED_RESPONDER" // its name
	callerEnv    = "ISTHMUS_TESTBED_CALLER"
)

// Control returns the client of the demo's control socket.
func (b *Bed) Control() control.Client { return b.control }

// printer returns a function that writes JSON lines, and is safe for concurrent use.
func printer(w io.Writer) func(any) error {
	var mu sync.Mutex
	out := json.NewEncoder(w)
	return func(v any) error {
		mu.Lock()
		defer mu.Unlock()
		return out.Encode(v)
	}
}

// runResponder prints an empty receipt when it listens, and then those of its calls.
func runResponder(name string) error {
	listeners, err := loadgen.Listen(context.Background())
	if err != nil {
		return err
	}
	emit := printer(os.Stdout)
	report := func(r loadgen.Receipt) { _ = emit(r) } // a closed pipe ends the process with SIGPIPE
	report(loadgen.Receipt{})
	return loadgen.Responder{Name: name, Report: report}.Respond(listeners)
}

// runCaller makes the calls on standard input, and prints their outcomes. A null resumes the stalled calls.
func runCaller() error {
	var caller loadgen.Caller
	emit := printer(os.Stdout)
	for in := json.NewDecoder(os.Stdin); ; {
		var call *loadgen.Call
		switch err := in.Decode(&call); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case call == nil:
			caller.Resume()
		default:
			go func() { _ = emit(caller.Do(context.Background(), *call)) }()
		}
	}
}

// Program is a copy of the test binary in a pod. The end of the context that started it kills it.
type Program struct {
	running *control.Running
	stdin   *os.File
	done    chan struct{} // closed when its output has ended
}

// startProgram runs the test binary in a pod, or on the cluster's node if pod is empty, and passes its output to each.
func startProgram[T any](ctx context.Context, b *Bed, cluster, pod, env string, each func(T)) (*Program, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	childIn, stdin, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	stdout, childOut, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, childIn.Close(), stdin.Close())
	}
	p := &Program{stdin: stdin, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		defer control.CloseAll([]*os.File{stdin, stdout})
		for in := json.NewDecoder(stdout); ; {
			var v T
			if in.Decode(&v) != nil {
				return
			}
			each(v)
		}
	}()
	defer control.CloseAll([]*os.File{childIn, childOut})
	p.running, err = b.control.Start(ctx, control.Exec{
		ExecRequest: control.ExecRequest{Cluster: cluster, Pod: pod, Argv: []string{self}, Env: append(os.Environ(), env, "GOMAXPROCS=1")},
		Files:       []*os.File{childIn, childOut, os.Stderr},
	})
	return p, err
}

// Signal sends a signal to the program.
func (p *Program) Signal(sig syscall.Signal) error { return p.running.Signal(sig) }

// Kill kills the program, and returns when all its output has been read.
func (p *Program) Kill() error {
	if err := p.Signal(syscall.SIGKILL); err != nil {
		return err
	}
	_, err := p.running.Wait()
	<-p.done
	return err
}

// StartResponder runs a loadgen.Responder that is named after its pod, and returns when it listens.
func (b *Bed) StartResponder(ctx context.Context, cluster, pod string, report func(loadgen.Receipt)) (*Program, error) {
	listening := make(chan struct{})
	p, err := startProgram(ctx, b, cluster, pod, responderEnv+"="+pod, func(r loadgen.Receipt) {
		if r.Stage == "" {
			close(listening)
			return
		}
		report(r)
	})
	if err != nil {
		return nil, err
	}
	select {
	case <-listening:
		return p, nil
	case <-p.done:
		return nil, fmt.Errorf("the application of %s/%s exited", cluster, pod)
	}
}

// Caller is a loadgen.Caller in a pod.
type Caller struct {
	program *Program
	send    func(any) error
	waiting sync.Map // call ID → chan loadgen.Outcome
}

// StartCaller runs a caller in a pod. If pod is empty, it runs on the cluster's node, without a sidecar.
func (b *Bed) StartCaller(ctx context.Context, cluster, pod string) (*Caller, error) {
	c := new(Caller)
	p, err := startProgram(ctx, b, cluster, pod, callerEnv+"=1", func(o loadgen.Outcome) {
		if result, ok := c.waiting.LoadAndDelete(o.ID); ok {
			result.(chan loadgen.Outcome) <- o
		}
	})
	if err != nil {
		return nil, err
	}
	c.program, c.send = p, printer(p.stdin)
	return c, nil
}

// Do makes one call, whose ID must be unique.
func (c *Caller) Do(ctx context.Context, call loadgen.Call) loadgen.Outcome {
	result := make(chan loadgen.Outcome, 1)
	c.waiting.Store(call.ID, result)
	if err := c.send(call); err != nil {
		return loadgen.Outcome{ID: call.ID, Err: "instruct the caller: " + err.Error()}
	}
	select {
	case o := <-result:
		return o
	case <-c.program.done:
		return loadgen.Outcome{ID: call.ID, Err: "the caller exited"}
	case <-ctx.Done():
		return loadgen.Outcome{ID: call.ID, Err: ctx.Err().Error()}
	}
}

// Resume lets the stalled calls read on.
func (c *Caller) Resume() {
	_ = c.send(nil) // if the caller has exited, its calls report that
}
