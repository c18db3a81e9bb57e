package workload

import (
	"fmt"
	"os"
	"syscall"

	"isthmus.dev/isthmus/cli/command"
	demohost "isthmus.dev/isthmus/demo/host"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/machine/hostrun"
)

// choose returns where the workload runs: in a cluster of the demo, or else on this machine.
func choose(g *command.Globals, f flags) (demoCluster string, host *hostrun.Place, err error) {
	demoCluster, socket := g.Selected()
	switch {
	case g.KubernetesByFlag():
		return "", nil, hint.Wrap(exit.Usagef("--context and --kubeconfig cannot select where a workload runs"),
			"to join that cluster from this machine, enroll it with 'isthmus machine enroll', and omit the flag")
	case g.Credential != "":
		return "", nil, hint.Wrap(exit.Usagef("--credential cannot select where a workload runs"),
			"to join that cluster from this machine, enroll it with 'isthmus machine enroll', and omit the flag")
	case demoCluster != "" && f.user != "":
		return "", nil, hint.Wrap(exit.Usagef("--user cannot be used in the demo, which runs everything as one user"), "omit --user")
	case demoCluster != "":
		return demoCluster, nil, nil
	case socket != "" && demohost.ClusterOf(socket) != "": // the demo's network does not reach this machine's
		err := hint.Code(fmt.Errorf("%s belongs to a cluster of the demo, which cannot reach a workload outside the demo", socket), "not_a_demo")
		return "", nil, hint.Wrapf(err, "select a cluster of 'isthmus demo up' by its name: --cluster %s", demohost.ClusterOf(socket))
	}
	host, err = hostrun.Select(hostrun.Config{
		Admin: socket, Namespace: g.Namespace, Account: f.account, User: f.user, DefaultProbe: !f.probeGiven,
		Timeout: g.Timeout, Env: g.Env, Warn: func(err error) { warn(g.Printer, err) },
	})
	return "", host, err
}

// runUnprivileged lets a process in a user namespace do the work, and passes the signals on to it.
func runUnprivileged(host *hostrun.Place, signals <-chan os.Signal) error {
	inner, err := host.Reexec()
	if err != nil {
		return err
	}
	done := make(chan ended, 1)
	go func() {
		code, err := inner.Wait()
		done <- ended{code: code, err: err}
	}()
	for {
		select {
		case s := <-signals:
			_ = inner.Signal(s.(syscall.Signal)) // it may just have exited
		case end := <-done:
			if end.err != nil {
				return end.err
			}
			return exit.Silently(end.code)
		}
	}
}
