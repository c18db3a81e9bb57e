package xdsserver

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/controlplane/proxies/quarantine"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// maxVersion bounds what a proxy may give as its version, in bytes.
const maxVersion = 128

// record is what Status tells of a proxy.
type record struct {
	connected   bool
	since       time.Time
	version     string
	types       []xds.TypeStatus
	onDemand    bool
	hosts       []mesh.Host
	rejected    []quarantine.Rejection
	unsupported bool
}

// ProxyStatus is how far one proxy is with its configuration.
type ProxyStatus struct {
	ID        mesh.ProxyID
	Connected bool
	// Since is when it connected, or went.
	Since time.Time
	// Version of the program that it says to be; "" if it says none.
	Version string
	// Types in make-before-break order; those of its last moment when it is gone.
	Types []xds.TypeStatus
	// OnDemand is set for a sidecar that loads hosts on demand. Hosts are those that it has, sorted; they must not be changed.
	OnDemand bool
	Hosts    []mesh.Host
	// Rejected are the objects that its Envoy has rejected; they must not be changed.
	Rejected []quarantine.Rejection
	// Unsupported is set if its latest stream was rejected because of its release, which Version then names.
	Unsupported bool `json:",omitempty"`
}

func (r record) status(id mesh.ProxyID) ProxyStatus {
	return ProxyStatus{
		ID: id, Connected: r.connected, Since: r.since, Version: r.version, Types: slices.Clone(r.types),
		OnDemand: r.onDemand, Hosts: r.hosts, Rejected: r.rejected, Unsupported: r.unsupported,
	}
}

// Type returns the status of one type URL; zero if the proxy never asked for it.
func (p *ProxyStatus) Type(typeURL string) xds.TypeStatus {
	for _, t := range p.Types {
		if t.TypeURL == typeURL {
			return t
		}
	}
	return xds.TypeStatus{TypeURL: typeURL}
}

// Status lists the proxies that are connected, and those that went within Config.KeepGone, by namespace and instance.
func (s *Server) Status() []ProxyStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.prune()
	out := make([]ProxyStatus, 0, len(s.proxies))
	for id, p := range s.proxies {
		out = append(out, p.current().status(id))
	}
	slices.SortFunc(out, func(a, b ProxyStatus) int {
		return cmp.Or(cmp.Compare(a.ID.Namespace, b.ID.Namespace), cmp.Compare(a.ID.Instance, b.ID.Instance), cmp.Compare(a.ID.Kind, b.ID.Kind))
	})
	return out
}

// connect counts a new stream of id.
func (s *Server) connect(id mesh.ProxyID) (*proxy, uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.proxies[id]
	if p == nil {
		p = &proxy{}
		s.proxies[id] = p
	}
	if p.streams >= s.cfg.MaxStreams {
		return nil, 0, status.Errorf(codes.ResourceExhausted, "%s/%s already has %d xDS streams", id.Namespace, id.Instance, p.streams)
	}
	p.streams++
	p.latest++
	p.replicaSet = s.replicaSet(id)
	p.record = record{connected: true, since: s.cfg.Now()}
	s.touch(id, true)
	s.stand(id, func(m *mesh.Standing) { m.Connected, m.Draining = true, false })
	return p, p.latest, nil
}

func (s *Server) disconnect(id mesh.ProxyID, p *proxy) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.streams--; p.streams == 0 {
		p.record.connected, p.record.since = false, s.cfg.Now()
		s.touch(id, false)
		s.recount(id, p)
		s.stand(id, func(m *mesh.Standing) { m.Connected = len(p.remote) > 0 })
		s.prune()
	}
}

// report keeps what the newest stream of a proxy says; an older one that lingers says nothing any more.
func (s *Server) report(id mesh.ProxyID, p *proxy, stream uint64, types []xds.TypeStatus, rejected []quarantine.Rejection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.latest != stream {
		return
	}
	if s.changed != nil && !slices.EqualFunc(p.record.types, types, sameStatus) {
		s.touch(id, false)
	}
	p.record.types = append(p.record.types[:0], types...)
	s.recount(id, p)
	if !slices.Equal(p.record.rejected, rejected) {
		p.record.rejected = rejected
		s.touch(id, false)
		s.stood.Ring()
	}
	if refused, known := p.record.refusal(); known {
		s.stand(id, func(m *mesh.Standing) { m.Refused = refused })
	}
}

// refusal names the objects that the proxy has rejected, or else gives its last error.
func (r record) refusal() (said string, known bool) {
	if len(r.rejected) > 0 {
		return quarantine.Summary(r.rejected), true
	}
	return refusal(r.types)
}

// refusal is what a proxy said when it refused something that it is still to have; "" if it has accepted everything. It is not
// known while the proxy has only not answered yet.
func refusal(types []xds.TypeStatus) (said string, known bool) {
	synced := len(types) > 0
	for i := range types {
		if types[i].Nack != "" {
			return types[i].Nack, true
		}
		synced = synced && types[i].Synced
	}
	return "", synced
}

// stand changes how a proxy stands. Called with mu held.
func (s *Server) stand(id mesh.ProxyID, change func(*mesh.Standing)) {
	var next mesh.Standing
	before := s.standings.At(id)
	if before != nil {
		next = *before
	}
	if change(&next); before == nil || next != *before {
		s.standings = s.standings.With(map[mesh.ProxyID]*mesh.Standing{id: &next})
		s.stood.Ring()
	}
}

// MarkDraining records that a proxy is shutting down gracefully. Its next stream clears the mark.
func (s *Server) MarkDraining(id mesh.ProxyID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proxies[id] != nil {
		s.stand(id, func(m *mesh.Standing) { m.Draining = true })
	}
}

// Standings are how the proxies stand that Status lists.
func (s *Server) Standings() immutable.Map[mesh.ProxyID, mesh.Standing] {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.standings
}

// WatchStandings gives a value at the start and after each change of Standings or of a proxy's rejected objects,
// several at once to a slow reader, until ctx ends.
func (s *Server) WatchStandings(ctx context.Context) <-chan struct{} { return s.stood.Watch(ctx) }

// introduce keeps the version that the newest stream of a proxy gives.
func (s *Server) introduce(id mesh.ProxyID, p *proxy, stream uint64, version string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.latest == stream && len(version) <= maxVersion {
		p.record.version = version
		s.touch(id, false)
	}
}

// prune forgets proxies that went long ago, and the oldest of too many. Called with mu held.
func (s *Server) prune() {
	type gone struct {
		id    mesh.ProxyID
		since time.Time
	}
	var all []gone
	for id, p := range s.proxies {
		if p.streams == 0 && len(p.remote) == 0 {
			all = append(all, gone{id, p.record.since})
		}
	}
	slices.SortFunc(all, func(a, b gone) int { return b.since.Compare(a.since) })
	for i, g := range all {
		if i >= s.cfg.MaxGone || s.cfg.Now().Sub(g.since) > s.cfg.KeepGone {
			delete(s.proxies, g.id)
			s.standings = s.standings.With(nil, g.id)
		}
	}
}
