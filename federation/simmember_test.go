//go:build integration

package federation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/gateways/addresses"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/federation/streams/peering"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/test/kit/fedbench"
)

// simMember is a Core, and a stand-in for the rest of its control plane, which has no proxies.
type simMember struct {
	sim       *simulation
	index     int
	name      mesh.ClusterName
	gateway   netip.AddrPort
	dir       string
	exporters []int      // whose services it calls
	light     bool       // see simLight
	barred    *simMember // one that it cannot dial, or nil
	simStanding

	// core and halt are nil while the member is not running. They and generation are owned by the test's goroutine.
	core       *Core
	halt       func()
	generation uint32 // counts the endpoint changes

	received [simKinds]atomic.Int64
	slow     atomic.Bool // it reads one byte a second
	crashed  atomic.Bool // its Core cannot dial, so it says no goodbye
	changed  bell.Bell   // rung when view or synced changes

	mu     sync.Mutex // guards the fields below
	view   catalog.View
	synced map[mesh.Source]bool
	remote map[mesh.ClusterName]*mesh.Catalogue
}

func simService(member, number int) mesh.ServiceName {
	return mesh.ServiceName{Namespace: fedbench.Namespace, Name: fedbench.Service(member, number)}
}

// simBackends is one slot. Its number of pods shows which change an importer has.
func simBackends(name mesh.ServiceName, generation uint32) *mesh.Backends {
	slot := mesh.SlotPods{Slot: mesh.Slot{Zone: "a", Healthy: 1 + generation, Total: 1 + generation}}
	return &mesh.Backends{Service: name, Accounts: []string{name.Namespace + "/default"}, Served: true, Slots: []mesh.SlotPods{slot}}
}

// export replaces the member's services.
func (m *simMember) export(count int) {
	services, backends := map[mesh.ServiceName]*mesh.Service{}, map[mesh.ServiceName]*mesh.Backends{}
	ports := []mesh.Port{{Name: "http", Number: 8080, TargetPort: 8080, Protocol: mesh.HTTP}}
	export := &mesh.Export{To: m.sim.shape.audience(m.index)}
	for i := range count {
		name := simService(m.index, i)
		services[name], backends[name] = &mesh.Service{Name: name, Ports: ports, Export: export}, simBackends(name, 0)
	}
	m.mu.Lock()
	m.view.Services, m.view.Backends = immutable.From(services), immutable.From(backends)
	m.mu.Unlock()
	m.change()
}

// change changes one endpoint.
func (m *simMember) change() {
	m.generation++
	name := simService(m.index, 0)
	m.mu.Lock()
	m.view.Backends = m.view.Backends.With(map[mesh.ServiceName]*mesh.Backends{name: simBackends(name, m.generation)})
	m.mu.Unlock()
	m.changed.Ring()
}

// open makes the Core from what is in the member's directory.
func (m *simMember) open() {
	m.view.Trust, m.synced, m.remote = nil, map[mesh.Source]bool{}, map[mesh.ClusterName]*mesh.Catalogue{}
	var log *slog.Logger
	if *simLog == string(m.name) {
		log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	state, err := Open(StateConfig{Dir: m.dir, Log: log})
	m.sim.check(err)
	dial := func(ctx context.Context, gateway netip.AddrPort) (net.Conn, error) {
		if m.crashed.Load() {
			return nil, net.ErrClosed
		}
		return m.dial(ctx, gateway)
	}
	m.core, err = New(Config{
		Dir: m.dir, State: state, Listen: m.listen, dial: dial, View: m.currentView, Watch: m.changed.Watch, Send: m.apply, Log: log,
		Peering:  m.peering(),
		Accepted: func(mesh.ClusterName) []rule.Acceptance { return nil },
		Admit:    func(mesh.ClusterName, *mesh.ExportedService) *rule.Producer { return &rule.Producer{} },
		Progress: func() Progress { return m.progress(state.Membership()) }, Progressed: m.changed.Watch,
		Calls: Calls{
			Served: observe.NewTally(time.Now()), Observers: func() []*mesh.Observers { return nil }, Pulse: m.pulse,
			Told: func(mesh.ClusterName, observe.Reading) {},
		},
	})
	m.sim.check(err)
}

// peering makes the first service of each exporter used, as a sidecar does that calls it.
func (m *simMember) peering() peering.Options {
	used := map[string]bool{}
	for _, exporter := range m.exporters {
		used[fedbench.Service(exporter, 0)] = true
	}
	options := peering.Options{Uses: func() peering.Uses { return func(_, _, name string) bool { return used[name] } }}
	if m.light {
		options.Neighbours = 2
		options.Fetch = func(member string) bool { return !m.sim.light[member] }
	}
	return options.SparseAbove(m.sim.shape.sparseAbove)
}

func (m *simMember) start() {
	if m.core == nil {
		m.open()
	}
	ctx, cancel := context.WithCancel(context.Background())
	core, ended := m.core, make(chan error, 1)
	go func() { ended <- core.Run(ctx) }()
	m.halt = func() {
		m.crashed.Store(true)
		defer m.crashed.Store(false)
		m.sim.network.Kill(m.gateway.String())
		cancel()
		if err := <-ended; err != nil && !errors.Is(err, net.ErrClosed) {
			m.sim.t.Errorf("%s ended: %v", m.name, err)
		}
	}
}

// crash ends the member and its gateway, and resets their connections.
func (m *simMember) crash() {
	if m.halt != nil {
		m.halt()
	}
	m.core, m.halt = nil, nil
}

// join redeems a token over the network. The Core does not run yet: Join holds a mutex while it waits, and fake time stands
// still while a goroutine waits for a mutex.
func (m *simMember) join(authority *membership.Membership) error {
	token, _, err := authority.CreateToken(join.Grant{Cluster: m.name, Namespaces: []string{"*"}})
	if err != nil {
		return err
	}
	_, err = m.core.Membership().Join(context.Background(), membership.JoinRequest{
		Token: token, Region: fedbench.Region(m.index), Gateways: addresses.Strings(m.gateways()),
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return m.dial(ctx, netip.MustParseAddrPort(address))
		},
	})
	return err
}

func (m *simMember) pulse() *observe.Pulse {
	now := time.Now()
	return &observe.Pulse{
		At: now, Services: &observe.PulseServices{Well: uint32(fedbench.Services(m.index))}, Proxies: &observe.PulseProxies{Synced: 1},
		Calls: &observe.PulseCalls{}, Findings: &observe.PulseFindings{}, CertificateEnds: now, IntermediateEnds: now, RootEnds: now,
	}
}

func (m *simMember) progress(of *membership.Membership) Progress {
	issuing := of.Issuing()
	p := Progress{Root: issuing.Root, Epoch: issuing.Epoch}
	if t := m.trust(); t != nil {
		p.Document = document.Version{Term: t.Term, Seq: t.Seq}
	}
	return p
}

func (m *simMember) trust() *mesh.Trust {
	view, _ := m.currentView()
	return view.Trust
}

func (m *simMember) currentView() (catalog.View, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.view, m.synced[mesh.SourceTrust] && m.synced[mesh.SourceRemote]
}

func (m *simMember) apply(_ context.Context, updates ...mesh.Update) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, u := range updates {
		switch u := u.(type) {
		case mesh.SetTrust:
			m.view.Trust = u.Trust
			m.changed.Ring()
		case mesh.Synced:
			m.synced[u.Source] = true
			m.changed.Ring()
		case mesh.SetRemote:
			m.remote[u.Cluster] = u.Catalogue
		}
	}
	return nil
}

// lacks returns why the member does not have the current services of another, or "". The exporter must also be reachable
// if the member calls it.
func (m *simMember) lacks(exporter *simMember, calls bool) string {
	m.mu.Lock()
	c := m.remote[exporter.name]
	m.mu.Unlock()
	if c == nil {
		return "has no catalogue of " + string(exporter.name)
	}
	s := c.Services[simService(exporter.index, 0)]
	switch {
	case s == nil || len(s.Slots) != 1:
		return "has no service of " + string(exporter.name)
	case calls && s.Slots[0].Total != 1+exporter.generation:
		return "has old endpoints of " + string(exporter.name)
	case c.Lost || c.Stale || calls && !c.Reachable:
		return fmt.Sprintf("has %s as lost %t, stale %t, reachable %t", exporter.name, c.Lost, c.Stale, c.Reachable)
	}
	return ""
}
