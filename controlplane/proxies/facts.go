package proxies

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/untrusted"
	"isthmus.dev/isthmus/mesh"
)

// Bounds of one report.
const (
	maxPorts  = 1024 // more than the services of a pod have
	maxBehind = 32   // more types than there are
	maxSerial = 64   // bytes; ours have 34
	maxNack   = 300  // bytes that are kept
	maxClient = 256  // certificates, and bundles, that applications use
)

// checkReport says which bound a report exceeds.
func checkReport(r *workloadpb.HealthReport) error {
	if len(r.GetPorts()) > maxPorts || len(r.GetBehind()) > maxBehind {
		return fmt.Errorf("proxy report has %d ports and %d resource types (limits %d and %d)", len(r.GetPorts()), len(r.GetBehind()), maxPorts, maxBehind)
	}
	if s := r.GetSecrets(); len(s.GetAnchors()) > sha256.Size || len(s.GetSerial()) > maxSerial {
		return fmt.Errorf("proxy report has a hash of %d bytes and a serial number of %d bytes (limits %d and %d)", len(s.GetAnchors()), len(s.GetSerial()), sha256.Size, maxSerial)
	}
	if n := len(r.GetMovedSlots()); n > maxMovedSlots {
		return fmt.Errorf("proxy report has %d moved slots (limit %d)", n, maxMovedSlots)
	}
	if t := r.GetTunnels(); t != nil && proto.Size(t) > maxTunnelReport {
		return fmt.Errorf("proxy report has %d bytes about tunnels (limit %d)", proto.Size(t), maxTunnelReport)
	}
	s := r.GetSecrets()
	if n, m := len(s.GetApplication()), len(s.GetBundles()); n > maxClient || m > maxClient {
		return fmt.Errorf("the proxy reported %d Workload API certificates and %d trust bundles; the limit is %d of each", n, m, maxClient)
	}
	if slices.ContainsFunc(slices.Concat(s.GetApplication(), s.GetBundles()), func(name string) bool { return len(name) > maxSerial }) {
		return fmt.Errorf("proxy report has an identifier longer than %d bytes", maxSerial)
	}
	return nil
}

// Facts are what an agent says of its proxy, for people and for whoever needs to know what Envoy has.
type Facts struct {
	// Behind are the types of configuration, as URLs, of which Envoy may have less than was acknowledged.
	Behind []string
	Ports  []Port // by number
	// Secrets are nil where the agent says nothing of them.
	Secrets *Secrets
	// LoadFailure is the latest failure to load a host on demand; nil if there was none.
	LoadFailure *LoadFailure
	// IPv6 is set if the proxy can connect to gateways over IPv6. Agents up to release 0.4.0 never set it.
	IPv6 bool
	// SockDiagError is why the agent cannot use sock_diag(7). Agents up to release 0.6.0 never set it.
	SockDiagError string
	// PortsChecked is set if the agent has checked the application's ports. Agents up to release 0.8.0 never set it.
	PortsChecked bool
	// ClosedPorts and LoopbackPorts lack a listener on the workload's address. They are set only if the application is not probed.
	ClosedPorts, LoopbackPorts []uint32
}

// LoadFailure is a DNS query or a connection that failed because a sidecar could not load its host.
type LoadFailure struct {
	Target, Reason string
	Time           time.Time // by the sidecar's clock
}

// Secrets are what a proxy's Envoy has acknowledged.
type Secrets struct {
	Anchors [sha256.Size]byte // SHA-256 of the PEM of those it verifies by; zero: none
	Serial  string            // of the certificate that it shows, as identity.Serial; empty: none
	Refused string            // why it refused the newest ones; empty: it did not
	// Application are the serial numbers of certificates that applications use, Bundles the versions of the bundles that all of
	// them have been sent (translate.Bundle).
	Application, Bundles []string
}

func (s *Secrets) equal(o *Secrets) bool {
	if s == nil || o == nil {
		return s == o
	}
	return s.Anchors == o.Anchors && s.Serial == o.Serial && s.Refused == o.Refused && slices.Equal(s.Application, o.Application) && slices.Equal(s.Bundles, o.Bundles)
}

func factsOf(r *workloadpb.HealthReport) Facts {
	facts := Facts{Behind: r.GetBehind(), Ports: portsOf(r), Secrets: secretsOf(r.GetSecrets()), IPv6: r.GetIpv6()}
	facts.SockDiagError = untrusted.Clip(r.GetSockDiagError(), maxNack)
	if l := r.GetListening(); l != nil && len(l.GetClosed())+len(l.GetLoopbackOnly()) <= maxPorts {
		facts.PortsChecked, facts.ClosedPorts, facts.LoopbackPorts = true, l.GetClosed(), l.GetLoopbackOnly()
	}
	if f := r.GetLoadFailure(); f != nil {
		facts.LoadFailure = &LoadFailure{untrusted.Clip(f.GetTarget(), mesh.MaxObjectName), untrusted.Clip(f.GetReason(), maxNack), time.Unix(f.GetTimeUnix(), 0)}
	}
	return facts
}

func secretsOf(s *workloadpb.Secrets) *Secrets {
	if s == nil {
		return nil
	}
	out := &Secrets{Serial: s.GetSerial(), Refused: untrusted.Clip(s.GetNack(), maxNack), Application: s.GetApplication(), Bundles: s.GetBundles()}
	copy(out.Anchors[:], s.GetAnchors())
	return out
}

// portsOf reads the ports of a report, by number and each once.
func portsOf(r *workloadpb.HealthReport) []Port {
	var out []Port
	for _, p := range r.GetPorts() {
		port := Port{Number: p.GetPort(), LoopbackOnly: p.GetLoopbackOnly()}
		switch p.GetState() {
		case workloadpb.PortHealth_STATE_DOWN:
			port.State = Down
		case workloadpb.PortHealth_STATE_BUSY:
			port.State = Busy
		}
		out = append(out, port)
	}
	slices.SortStableFunc(out, func(a, b Port) int { return cmp.Compare(a.Number, b.Number) })
	return slices.CompactFunc(out, func(a, b Port) bool { return a.Number == b.Number })
}

// ledger is what the agents that are connected say. Run writes it, anybody reads it.
type ledger struct {
	mu      sync.Mutex // guards proxies; what is in it is not changed
	proxies map[mesh.WorkloadName]said
	moved   bell.Bell // rung when an agent comes, goes, or says other Secrets
}

// said is the newest stream of a proxy, and the report on it if there was one.
type said struct {
	stream uint64
	kind   mesh.ProxyKind
	facts  *Facts
}

func (l *ledger) open(name mesh.WorkloadName, kind mesh.ProxyKind, stream uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.proxies == nil {
		l.proxies = map[mesh.WorkloadName]said{}
	}
	l.proxies[name] = said{stream: stream, kind: kind}
	l.moved.Ring()
}

func (l *ledger) set(name mesh.WorkloadName, stream uint64, f Facts) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.proxies[name]
	if before.stream != stream {
		return
	}
	l.proxies[name] = said{stream: stream, kind: before.kind, facts: &f}
	if !before.secrets().equal(f.Secrets) {
		l.moved.Ring()
	}
}

func (s said) secrets() *Secrets {
	if s.facts == nil {
		return nil
	}
	return s.facts.Secrets
}

// all gives what is said now.
func (l *ledger) all() map[mesh.WorkloadName]said {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.proxies)
}

func (l *ledger) end(name mesh.WorkloadName, stream uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.proxies[name].stream == stream {
		delete(l.proxies, name)
		l.moved.Ring()
	}
}

// Facts gives what the agent of a proxy says now; ok is false while it says nothing.
func (t *Tracker) Facts(name mesh.WorkloadName) (f Facts, ok bool) {
	t.facts.mu.Lock()
	defer t.facts.mu.Unlock()
	if s := t.facts.proxies[name]; s.facts != nil {
		return *s.facts, true
	}
	return Facts{}, false
}

// All gives what the agents that are connected say.
func (t *Tracker) All() map[mesh.WorkloadName]Facts {
	t.facts.mu.Lock()
	defer t.facts.mu.Unlock()
	out := make(map[mesh.WorkloadName]Facts, len(t.facts.proxies))
	for name, s := range t.facts.proxies {
		if s.facts != nil {
			out[name] = *s.facts
		}
	}
	return out
}
