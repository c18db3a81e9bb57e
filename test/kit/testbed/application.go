package testbed

import (
	"syscall"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
)

// crashInterval is the time between the crashes of two replicas.
const crashInterval = 100 * time.Millisecond

// ApplicationFaults adds a service with three replicas in east and a fallback in north, and returns faults of those in east.
func (m *Mesh) ApplicationFaults(tb testing.TB) []Scenario {
	tb.Helper()
	s := Service{Name: "spread"}
	for _, name := range []string{"spread-1", "spread-2", "spread-3"} {
		s.Preferred = append(s.Preferred, m.bed.Server(tb, "east", s.Name, name))
	}
	m.bed.Server(tb, "north", s.Name, "spread-4")
	return []Scenario{
		m.all("one-drops", s, dropRequests(s.Preferred[:1])),
		m.all("two-drop", s, dropRequests(s.Preferred[:2])),
		m.all("all-drop", s, dropRequests(s.Preferred)),
		m.all("all-crash", s, crashTogether(s.Preferred)),
	}
}

func signalApps(tb testing.TB, pods []*Pod, sig syscall.Signal) {
	tb.Helper()
	for _, p := range pods {
		check(tb, p.app.Signal(sig))
	}
}

// dropRequests makes applications close each request's connection. They stay ready.
func dropRequests(pods []*Pod) Fault {
	return func(tb testing.TB) func() {
		signalApps(tb, pods, loadgen.SignalDrop)
		return func() { signalApps(tb, pods, loadgen.SignalRecover) }
	}
}

// crashTogether kills applications in quick succession. They stop responding first, so that each has requests in flight.
func crashTogether(pods []*Pod) Fault {
	return func(tb testing.TB) func() {
		signalApps(tb, pods, loadgen.SignalHang)
		for _, p := range pods {
			time.Sleep(crashInterval)
			p.killApp(tb)
		}
		return func() {
			for _, p := range pods {
				p.startApp(tb)
			}
		}
	}
}

// Burst opens connections from the pod to a service, and returns their results when all are closed again.
func (p *Pod) Burst(tb testing.TB, service string, burst loadgen.Burst) loadgen.Requests {
	tb.Helper()
	return p.Start(tb, loadgen.Config{Host: Host(service), Burst: burst}).Stop(tb).Requests
}
