package run

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/proxy/machine/workload"
	"isthmus.dev/isthmus/test/kit/testbed"
	"isthmus.dev/isthmus/test/scenarios/oracle"
	"isthmus.dev/isthmus/test/scenarios/scenario"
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
	request := workload.Request{Cluster: p.Cluster, Namespace: p.Namespace, Name: p.Name, Account: p.Name, Zone: p.Zone}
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
		return r.change(r.state.ClustersOf(*e.Rule), r.state.Objects, r.state.After(e).Objects)
	case e.Do == scenario.Try:
		return r.try(e.Change)
	case e.Do == scenario.Add:
		r.pods[e.Pod.Name] = new(pod)
		return r.start(*e.Pod, r.pods[e.Pod.Name])
	case e.Do == scenario.Remove:
		p := r.pods[e.Pod.Name]
		r.load.endSessions()
		return errors.Join(p.Leave(30*time.Second), p.Release())
	case part == scenario.App:
		return r.signal(e.Do, r.state.Pod(name))
	case part == scenario.Readers && e.Do == scenario.Stall:
		r.load.stall(owner)
	case part == scenario.Readers:
		r.load.resume(owner)
	case e.Do == scenario.Rotate:
		return r.rotate()
	case e.Do == scenario.Rejoin:
		return r.rejoin(owner)
	case e.Do == scenario.Rebuild:
		return r.rebuild(owner)
	case e.Do == scenario.Move:
		return r.move(owner)
	case e.Do == scenario.Transfer:
		return r.insist(r.state.Authority, "trust", "authority", "transfer", owner, "--yes")
	case e.Do == scenario.Evict:
		return r.evict(owner)
	case e.Do == scenario.Drain:
		return r.drain(e)
	case e.Do == scenario.Undrain:
		_, err = r.isthmus(owner, "", "cluster", "undrain")
	default:
		action := string(e.Do)
		if e.Do == scenario.Restart && part != scenario.ControlPlane {
			r.load.endSessions()
		}
		if e.Do == scenario.Hang {
			action = control.Freeze
		}
		err = r.fault(action, e.Target)
	}
	return err
}

func (r *runner) fault(action string, target scenario.Target) error {
	ctx, cancel := context.WithTimeout(r.t.Context(), commandLimit)
	defer cancel()
	return r.bed.Control().Fault(ctx, action, string(target))
}

// drain drains a cluster. The command may report denials that the model cannot rule out, and the cluster then stays drained.
func (r *runner) drain(e scenario.Event) error {
	out, err := r.isthmus(string(e.Target), "", "cluster", "drain", "--yes", "-o", "json")
	denied := func(f scenario.Flow) bool { return oracle.Expect(r.state.After(e), f).Verdict != oracle.Served }
	if err == nil || strings.Contains(err.Error()+string(out), "drain_denied") && slices.ContainsFunc(r.state.Flows, denied) {
		return nil
	}
	return fmt.Errorf("%w\n%s", err, out)
}

// change replaces the objects of some clusters, and waits until their proxies have them.
func (r *runner) change(clusters []string, from, to func(cluster string) []scenario.Object) error {
	var g errgroup.Group
	for _, c := range clusters {
		g.Go(func() error {
			changed, removed := scenario.Diff(from(c), to(c))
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
