package run

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/internal/cli/workload"
	"isthmus.dev/isthmus/test/internal/testbed"
	"isthmus.dev/isthmus/test/scenarios/internal/scenario"
)

// pod is a running scenario.Pod.
type pod struct {
	*control.Workload
	app *testbed.Program
}

// begin applies the first objects, starts the pods, and then the load.
func (r *runner) begin() error {
	s := r.state
	for _, c := range s.ClusterNames() {
		if err := r.send(c, "apply", s.Objects(c)); err != nil {
			return err
		}
	}
	var g errgroup.Group
	g.SetLimit(4)
	for _, p := range s.Pods {
		running := new(pod)
		r.pods[p.Name] = running
		g.Go(func() error { return r.start(p, running) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for _, f := range s.Flows {
		if err := r.connect(f); err != nil {
			return err
		}
	}
	return nil
}

func (r *runner) start(p scenario.Pod, running *pod) (err error) {
	request := workload.Request{Cluster: p.Cluster, Namespace: p.Namespace, Name: p.Name, Account: p.Name}
	if p.Service != "" {
		request.Labels = map[string]string{"app": p.Service, "version": p.Version}
	}
	if p.NoProbe {
		request.Probe = "none"
	}
	if running.Workload, err = r.bed.Control().NewWorkload(r.t.Context(), request); err != nil || p.Service == "" {
		return err
	}
	return r.startApp(p, running)
}

func (r *runner) startApp(p scenario.Pod, running *pod) (err error) {
	running.app, err = r.bed.StartResponder(r.t.Context(), p.Cluster, p.Name, r.load.receive)
	return err
}

// send applies or deletes objects.
func (r *runner) send(cluster, verb string, objects []scenario.Object) error {
	if len(objects) == 0 {
		return nil
	}
	manifest := scenario.Manifest(objects)
	if out, err := r.isthmus(cluster, manifest, verb, "-f", "-"); err != nil {
		return fmt.Errorf("%w\n%s\n%s", err, out, manifest)
	}
	return nil
}

// supports reports whether the programs have the command that an event needs.
func (r *runner) supports(e scenario.Event) bool {
	command, word := []string{"cluster"}, "undrain"
	switch e.Do {
	case scenario.Drain:
	case scenario.Move, scenario.Rebuild, scenario.Transfer: // one release added all three
		command, word = []string{"trust", "authority"}, "transfer"
	default:
		return true
	}
	if !r.Older {
		return true
	}
	help, _ := r.isthmus("", "", append(command, "--help")...) // empty on an error
	return bytes.Contains(help, []byte(word))
}

// do carries out an event. r.state is the state before it.
func (r *runner) do(e scenario.Event) (err error) {
	owner, name, part := e.Target.Split()
	switch {
	case e.Rule != nil:
		return r.change(e)
	case e.Do == scenario.Add:
		r.pods[e.Pod.Name] = new(pod)
		return r.start(*e.Pod, r.pods[e.Pod.Name])
	case e.Do == scenario.Remove:
		p := r.pods[e.Pod.Name]
		return errors.Join(p.Leave(30*time.Second), p.Release())
	case part == scenario.App:
		return r.signal(e.Do, r.state.Pod(name))
	case part == scenario.Readers && e.Do == scenario.Stall:
		r.load.stall(owner)
	case part == scenario.Readers:
		r.load.resume(owner)
	case e.Do == scenario.Rotate:
		_, err = r.isthmus(r.state.Authority, "", "trust", "rotate", "--soak", "1s", "--detach")
	case e.Do == scenario.Rejoin:
		return r.rejoin(owner)
	case e.Do == scenario.Rebuild:
		return r.rebuild(owner)
	case e.Do == scenario.Move:
		return r.move(owner)
	case e.Do == scenario.Transfer:
		_, err = r.isthmus(r.state.Authority, "", "trust", "authority", "transfer", owner, "--yes")
	case e.Do == scenario.Evict:
		_, err = r.isthmus(r.state.Authority, "", "cluster", "evict", owner, "--yes")
	case e.Do == scenario.Drain:
		_, err = r.isthmus(owner, "", "cluster", "drain", "--yes")
	case e.Do == scenario.Undrain:
		_, err = r.isthmus(owner, "", "cluster", "undrain")
	default:
		action := string(e.Do)
		if e.Do == scenario.Hang {
			action = control.Freeze
		}
		err = r.fault(action, e.Target)
		if part == scenario.ControlPlane && e.Do == scenario.Kill {
			time.Sleep(4 * time.Second) // other clusters react after about 3 s, and calls before that would not show it
		}
	}
	return err
}

func (r *runner) fault(action string, target scenario.Target) error {
	ctx, cancel := context.WithTimeout(r.t.Context(), commandLimit)
	defer cancel()
	return r.bed.Control().Fault(ctx, action, string(target))
}

// change applies or deletes a rule, and waits until the proxies have it.
func (r *runner) change(e scenario.Event) error {
	after := r.state.After(e)
	var g errgroup.Group
	for _, c := range r.state.ClustersOf(*e.Rule) {
		g.Go(func() error {
			changed, removed := scenario.Diff(r.state.Objects(c), after.Objects(c))
			if err := errors.Join(r.send(c, "apply", changed), r.send(c, "delete", removed)); err != nil {
				return err
			}
			if problem := await(r.Deadline, func() string { return r.unsynced(c) }); problem != "" {
				return errors.New(problem)
			}
			return nil
		})
	}
	return g.Wait()
}

// signal breaks or mends an application. Its sidecar keeps running.
func (r *runner) signal(do scenario.Action, p scenario.Pod) error {
	running := r.pods[p.Name]
	switch {
	case do == scenario.Hang:
		return running.app.Signal(syscall.SIGSTOP)
	case do == scenario.Kill:
		return running.app.Kill()
	case do == scenario.Restart:
		if err := running.app.Kill(); err != nil {
			return err
		}
	case r.state.Faults[p.Part(scenario.App)] == scenario.Hang:
		return running.app.Signal(syscall.SIGCONT)
	}
	return r.startApp(p, running)
}
