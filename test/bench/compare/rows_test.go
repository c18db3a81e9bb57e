package compare

import (
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/testbed"
)

const (
	// rate is in requests per second. limitedRate leaves a sidecar with a CPU limit room for a fault or a burst.
	rate, limitedRate = 200, 40
	// brief is the length of most faults. long outlasts the 8 s after which a proxy gives up a silent peer.
	brief, long = 3 * time.Second, 10 * time.Second
	// aftermath is how long the measurement continues after the repair.
	aftermath = time.Second
)

// row is a scenario and how to play it.
type row struct {
	testbed.Scenario
	// length is the least time until the repair. A restart or a burst takes as long as it needs.
	length time.Duration
	burst  loadgen.Burst
	// limited gives the sidecars of the client and of the victims a CPU limit.
	limited bool
	// prepare, if set, returns the scenario. What it adds to the demo would change the rows before it.
	prepare func() testbed.Scenario
}

func rows(b *testing.B, m *testbed.Mesh, cli testbed.CLI) (all []row) {
	add := func(group string, r row, scenarios ...testbed.Scenario) {
		for _, r.Scenario = range scenarios {
			r.Name, r.NoSessions = group+"/"+r.Name, r.limited || r.length == 0
			if r.limited {
				r.Name, r.Rate = "limited/"+r.Name, limitedRate
			}
			all = append(all, r)
		}
	}
	burst := func(name string, protocol loadgen.Protocol, count int, limited bool) {
		s := m.NoFault()
		s.Name, s.Service, s.Victims = name, m.Single, m.Single.Preferred
		add("burst", row{length: brief, burst: loadgen.Burst{Protocol: protocol, Count: count}, limited: limited}, s)
	}
	pods := m.ApplicationFaults(b)
	add("restarted", row{}, m.Restarts()...)
	add("baseline", row{length: brief}, m.NoFault())
	add("pods", row{length: brief}, pods...)
	add("killed", row{length: brief}, m.Kills()...)
	add("paused", row{length: brief}, named(b, m.Pauses(), "local-sidecar"))
	add("frozen", row{length: long}, named(b, m.Freezes(), "gateway"), named(b, m.Freezes(), "remote-sidecar"), m.Partition())
	add("link", row{length: brief}, append(m.Links(), named(b, m.SlowLinks(), "only-link"))...)
	add("baseline", row{length: brief, limited: true}, m.NoFault())
	add("pods", row{length: brief, limited: true}, named(b, pods, "all-drop"))
	add("killed", row{length: brief, limited: true}, named(b, m.Kills(), "gateway"))
	// The bursts follow the faults, and the largest is last, because a proxy that one overloads can take long to recover.
	burst("http", loadgen.HTTP, 500, true)
	burst("tcp", loadgen.TCP, 150, true)
	burst("websocket", loadgen.WebSocket, 500, true)
	burst("http", loadgen.HTTP, 3000, false)
	burst("tcp", loadgen.TCP, 1000, false)
	burst("websocket", loadgen.WebSocket, 3000, false)
	return append(all, directRows(b, m, cli)...)
}

// directRows repeat faults on a port without a declared protocol, and with a new connection for each request on a TCP port.
func directRows(b *testing.B, m *testbed.Mesh, cli testbed.CLI) (all []row) {
	add := func(name string, r row, prepare func() testbed.Scenario) {
		r.Name, r.prepare = name, prepare
		all = append(all, r)
	}
	over := map[string]func() *testbed.Mesh{}
	for _, port := range []string{"undeclared", "tcp"} {
		mesh := sync.OnceValue(func() *testbed.Mesh { return m.Over(b, port, cli) })
		over[port] = mesh
		add(port+"/baseline", row{length: brief}, func() testbed.Scenario { return mesh().NoFault() })
		for _, name := range []string{"gateway", "sidecar"} {
			add(port+"/killed/"+name, row{length: brief}, func() testbed.Scenario { return named(b, mesh().Kills(), name) })
		}
		for _, name := range []string{"gateway", "remote-sidecar"} {
			add(port+"/frozen/"+name, row{length: long}, func() testbed.Scenario { return named(b, mesh().Freezes(), name) })
		}
	}
	second := sync.OnceValue(func() testbed.Scenario { return over["tcp"]().SecondAddress(b, cli) })
	add("tcp/two-addresses/one-lost", row{length: long}, second)
	add("tcp/two-addresses/burst", row{length: brief, burst: loadgen.Burst{Protocol: loadgen.TCP, Count: 1000}}, func() testbed.Scenario {
		second()
		return m.NoFault()
	})
	return all
}

func named(b *testing.B, scenarios []testbed.Scenario, name string) testbed.Scenario {
	for _, s := range scenarios {
		if s.Name == name {
			return s
		}
	}
	b.Fatalf("no scenario is named %s", name)
	return testbed.Scenario{}
}

func (r row) play(b *testing.B, bed *testbed.Bed, out *result) {
	trial := r.Begin(b, r.Rate/2)
	if r.limited {
		r.Client.LimitCPU(b)
		for _, p := range r.Victims {
			p.LimitCPU(b)
		}
	}
	cpu := bed.MeterCPU(b)
	trial.Inject(b)
	if r.burst.Count > 0 {
		out.burst = r.Client.Burst(b, r.Service.Name, r.burst)
	}
	time.Sleep(time.Until(trial.Injected.Add(r.length)))
	trial.Restore()
	time.Sleep(aftermath)
	end := time.Now()
	out.cpu = cpu()
	// The next row's warm-up waits until the victims are in use again.
	report := trial.Stop(b)
	out.cut = len(report.Cut())
	out.requests = report.Requests.Before(end).Where(func(r loadgen.Request) bool {
		return r.Due.Add(r.Delay + r.Latency).After(trial.Injected)
	})
	for _, rs := range []loadgen.Requests{out.requests, out.burst} {
		if len(rs.Failed()) > 0 {
			b.Logf("%.400s", rs)
		}
	}
}
