package testbed

import (
	"context"
	"os"
	"syscall"
	"testing"

	"isthmus.dev/isthmus/demo/control"
)

// Fault injects a fault and returns the function that ends it.
type Fault func(tb testing.TB) (restore func())

// demoFault applies an action of `isthmus demo fault` to a target.
func (b *Bed) demoFault(action, target string) Fault {
	return func(tb testing.TB) func() {
		tb.Helper()
		b.do(tb, action, target)
		return func() { b.do(tb, control.Restore, target) }
	}
}

func (b *Bed) do(tb testing.TB, action, target string) {
	tb.Helper()
	// Not the test's context, which has ended when a cleanup restores the target.
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
	defer cancel()
	check(tb, b.control.Fault(ctx, action, target))
}

// restart restarts targets gracefully, one after the other. The fault is over when it returns.
func (b *Bed) restart(targets ...string) Fault {
	return func(tb testing.TB) func() {
		tb.Helper()
		for _, target := range targets {
			b.do(tb, control.Restart, target)
		}
		return func() {}
	}
}

// freezeAgent stops the agent of a proxy while its Envoy keeps running.
func (b *Bed) freezeAgent(target string) Fault {
	return func(tb testing.TB) func() {
		tb.Helper()
		agent, err := os.FindProcess(b.pid(tb, target))
		check(tb, err)
		check(tb, agent.Signal(syscall.SIGSTOP))
		return func() { check(tb, agent.Signal(syscall.SIGCONT)) }
	}
}

// killApp kills the pod's application. The sidecar keeps running and the pod stays registered.
func (p *Pod) killApp(tb testing.TB) (restore func()) {
	tb.Helper()
	check(tb, p.app.Signal(syscall.SIGKILL))
	_, err := p.app.Wait()
	check(tb, err)
	return func() { p.startApp(tb) }
}
