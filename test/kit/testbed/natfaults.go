package testbed

import (
	"net/http"
	"syscall"
	"testing"
	"time"

	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/test/kit/loadgen"
)

// NATFault is a fault of the tunnel that no GET may notice.
type NATFault struct {
	Name string
	// Graceful is set if no other request may fail either.
	Graceful bool
	// ToSecond is the argument of Balance before the fault.
	ToSecond []string
	Inject   Fault
}

// Faults returns the faults of gateways and of the network. The load balancer withdraws a gateway that has ended.
func (n *NAT) Faults() []NATFault {
	stopHub := func(signal syscall.Signal) Fault {
		return func(tb testing.TB) func() {
			if signal == syscall.SIGTERM {
				n.Balance(tb)
			}
			n.Hub.Stop(tb, signal)
			n.Balance(tb)
			return func() { n.Hub.Start(tb) }
		}
	}
	stopMember := func(signal syscall.Signal) Fault {
		return func(tb testing.TB) func() {
			// Clients are connected through the only gateway that runs.
			n.do(tb, control.Restart, "west/gateway")
			n.Member.Stop(tb, signal)
			return func() { n.Member.Start(tb) }
		}
	}
	forget := func(strict bool) Fault {
		return func(tb testing.TB) func() {
			n.ForgetMappings(tb, strict)
			return func() {}
		}
	}
	return []NATFault{
		{"hub-with-parked-killed", false, []string{"west"}, stopHub(syscall.SIGKILL)},
		{"hub-with-clients-killed", false, []string{"north"}, stopHub(syscall.SIGKILL)},
		{"hub-with-parked-stopped", true, []string{"west"}, stopHub(syscall.SIGTERM)},
		{"hub-with-clients-stopped", true, []string{"north"}, stopHub(syscall.SIGTERM)},
		{"hub-stopped-before-withdrawal", false, []string{"west"}, func(tb testing.TB) func() {
			defer n.Balance(tb)
			n.Hub.Stop(tb, syscall.SIGTERM)
			return func() { n.Hub.Start(tb) }
		}},
		{"member-killed", false, nil, stopMember(syscall.SIGKILL)},
		{"member-stopped", true, nil, stopMember(syscall.SIGTERM)},
		{"mappings-forgotten", false, nil, forget(false)},
		{"mappings-dropped", false, nil, forget(true)},
	}
}

// Play injects a fault under a load from the client. It returns the requests from the fault until they have recovered, and fails
// the test for those that had to succeed.
func (n *NAT) Play(tb testing.TB, f NATFault, client *Pod, load loadgen.Config) loadgen.Requests {
	tb.Helper()
	n.Balance(tb, f.ToSecond...)
	n.Repark(tb)
	run := client.Start(tb, load)
	AwaitSteady(tb, run, load.Rate)
	began := time.Now()
	defer f.Inject(tb)()
	AwaitSteady(tb, run, 2*load.Rate)
	all := run.Stop(tb).Requests.Since(began.Add(-time.Second))
	failed := all.Failed()
	if !f.Graceful {
		failed = failed.Method(http.MethodGet)
	}
	if len(failed) > 0 {
		tb.Errorf("%s: of %v\nthese had to succeed: %v", f.Name, all, failed)
	}
	return all
}

// AwaitSteady waits until so many consecutive requests have succeeded, counting from now.
func AwaitSteady(tb testing.TB, run *Run, requests int) {
	tb.Helper()
	since := time.Now()
	run.Await(tb, "requests to succeed", func(rs loadgen.Requests) bool {
		return len(rs.Since(since).Where(func(r loadgen.Request) bool { return r.Err == "" }).LastStreak(requests)) > 0
	})
}
