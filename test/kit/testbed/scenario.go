package testbed

import (
	"testing"

	"isthmus.dev/isthmus/demo/control"
)

// Scenario is a fault and the load that meets it.
type Scenario struct {
	Name    string
	Rate    int // requests per second
	Client  *Pod
	Service Service
	// Victims are the replicas that the fault makes unreachable or slow. The first one holds the sessions.
	Victims []*Pod
	Fault   Fault
	// NoSessions omits the long-lived sessions, for which a restarting proxy would wait.
	NoSessions bool
}

// Service is an exported service.
type Service struct {
	Name string
	// Preferred are the replicas that share the client's requests while nothing is wrong.
	Preferred []*Pod
	// reconnects is set if the mesh balances only connections, so that each request needs its own.
	reconnects bool
}

// Mesh is a client in east and three services, in a demo started with `--clusters 3 --no-app`.
type Mesh struct {
	bed    *Bed
	rate   int
	Client *Pod
	// Local has two replicas in east. Single has one, in north.
	// Remote has two in north, which is in the client's region, and a fallback in west.
	Local, Single, Remote Service
	fallback              *Pod
}

// gateway is the east-west gateway in front of the preferred remote replicas.
const gateway = "north/gateway"

// NewMesh adds the pods to the demo in dir. Its scenarios send rate requests per second.
func NewMesh(tb testing.TB, dir string, rate int) *Mesh {
	tb.Helper()
	b := New(tb, dir)
	service := func(name, cluster string, replicas ...string) Service {
		s := Service{Name: name}
		for _, replica := range replicas {
			s.Preferred = append(s.Preferred, b.Server(tb, cluster, name, replica))
		}
		return s
	}
	return &Mesh{
		bed:      b,
		rate:     rate,
		Local:    service("local", "east", "local-1", "local-2"),
		Single:   service("single", "north", "single-1"),
		Remote:   service("remote", "north", "remote-1", "remote-2"),
		fallback: b.Server(tb, "west", "remote", "remote-3"),
		Client:   b.Client(tb, "east", "client"),
	}
}

// all is a fault that affects every preferred replica of a service.
func (m *Mesh) all(name string, s Service, f Fault) Scenario {
	return Scenario{Name: name, Rate: m.rate, Client: m.Client, Service: s, Victims: s.Preferred, Fault: f}
}

// one is a fault of the sidecar of a service's first replica.
func (m *Mesh) one(name string, s Service, f func(target string) Fault) Scenario {
	return Scenario{Name: name, Rate: m.rate, Client: m.Client, Service: s, Victims: s.Preferred[:1], Fault: f(s.Preferred[0].Sidecar())}
}

func (m *Mesh) freeze(target string) Fault { return m.bed.demoFault(control.Freeze, target) }
func (m *Mesh) kill(target string) Fault   { return m.bed.demoFault(control.Kill, target) }

// NoFault is the baseline.
func (m *Mesh) NoFault() Scenario {
	return m.all("none", m.Remote, func(testing.TB) func() { return func() {} })
}

// Pauses freeze each proxy on the path, with and without another replica to go to.
func (m *Mesh) Pauses() []Scenario {
	return []Scenario{
		m.all("client-sidecar", m.Remote, m.freeze(m.Client.Sidecar())),
		m.all("gateway", m.Remote, m.freeze(gateway)),
		m.one("remote-sidecar", m.Remote, m.freeze),
		m.one("local-sidecar", m.Local, m.freeze),
		m.all("only-gateway", m.Single, m.freeze(gateway)),
		m.one("only-sidecar", m.Single, m.freeze),
	}
}

// AgentPauses freeze the agent of each proxy on the path while its Envoy keeps running.
func (m *Mesh) AgentPauses() []Scenario {
	return []Scenario{
		m.all("client-agent", m.Remote, m.bed.freezeAgent(m.Client.Sidecar())),
		m.all("gateway-agent", m.Remote, m.bed.freezeAgent(gateway)),
		m.one("remote-agent", m.Remote, m.bed.freezeAgent),
	}
}

// Throttles limit a sidecar to a tenth of a core. The server has one replica, so the load cannot avoid it.
func (m *Mesh) Throttles() []Scenario {
	return []Scenario{
		m.all("client-sidecar", m.Remote, m.bed.throttle(m.Client.Sidecar())),
		m.one("only-sidecar", m.Single, m.bed.throttle),
	}
}

// SlowLinks give north's link a 600 ms round trip and 1 % loss. They need root and /dev/net/tun.
func (m *Mesh) SlowLinks() []Scenario {
	return []Scenario{
		m.all("with-fallback", m.Remote, m.bed.slowLink("north", "east")),
		m.all("only-link", m.Single, m.bed.slowLink("north", "east")),
	}
}

// Freezes make a peer silent while another is available.
func (m *Mesh) Freezes() []Scenario {
	return []Scenario{
		m.all("gateway", m.Remote, m.freeze(gateway)),
		m.one("local-sidecar", m.Local, m.freeze),
		m.one("remote-sidecar", m.Remote, m.freeze),
	}
}

// Partition drops every packet to and from north.
func (m *Mesh) Partition() Scenario {
	return m.all("link-cut", m.Remote, m.bed.demoFault(control.Cut, "north"))
}

// Kills end a process with SIGKILL while another is available.
func (m *Mesh) Kills() []Scenario {
	return []Scenario{
		m.all("gateway", m.Remote, m.kill(gateway)),
		m.one("sidecar", m.Remote, m.kill),
		m.one("application", m.Remote, func(string) Fault { return m.Remote.Preferred[0].killApp }),
	}
}

// Restarts restart all components of a kind gracefully, one at a time. The client's sidecar is not among them,
// because it restarts only together with its application.
func (m *Mesh) Restarts() []Scenario {
	north := m.Remote.Preferred
	return []Scenario{
		m.all("gateways", m.Remote, m.bed.restart("east/gateway", "west/gateway", gateway)),
		m.all("sidecars", m.Remote, m.bed.restart(m.fallback.Sidecar(), north[1].Sidecar(), north[0].Sidecar())),
		m.all("control-planes", m.Remote, m.bed.restart("east/controlplane", "west/controlplane", "north/controlplane")),
	}
}
