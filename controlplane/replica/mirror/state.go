package mirror

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/mesh"
)

// State is a replica's mesh state, fed by the registry through Send and by the leader through Apply. The two are not ordered, so it
// keeps what the leader has said of a workload until the registry has that workload.
type State struct {
	platform.State

	mu      sync.Mutex // guards the following, and orders updates that depend on them
	entries map[Entry]bool
	health  map[mesh.WorkloadName]*health
	secrets map[mesh.WorkloadName]map[string]*mesh.SecretState
	// inherited are the versions of the catalogues at Promote, until this replica has imported them itself.
	inherited map[mesh.ClusterName]mesh.CatalogueVersion
}

// New wraps a state.
func New(state platform.State) *State {
	return &State{
		State: state, entries: map[Entry]bool{}, health: map[mesh.WorkloadName]*health{}, secrets: map[mesh.WorkloadName]map[string]*mesh.SecretState{},
	}
}

// Send implements platform.State.
func (s *State) Send(ctx context.Context, updates ...mesh.Update) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]mesh.Update, 0, len(updates))
	for _, u := range updates {
		if remote, ok := u.(mesh.SetRemote); ok && s.outdated(remote) {
			continue
		}
		out = append(out, u)
		if set, ok := u.(mesh.SetWorkload); ok {
			out = s.appendHealth(out, set.Workload)
			for name, state := range s.secrets[set.Workload.Name] {
				out = append(out, mesh.SetSecret{Reader: set.Workload.Name, Name: name, State: state})
			}
		}
	}
	return s.State.Send(ctx, out...)
}

// outdated reports whether a new leader's stored copy of a catalogue would replace the newer one that it had as a follower.
// The copy is used once the exporter is known to be unreachable, because only the copy can be verified again.
func (s *State) outdated(u mesh.SetRemote) bool {
	if version, ok := s.inherited[u.Cluster]; ok && u.Catalogue != nil && !u.Catalogue.Lost && u.Catalogue.Version.Compare(version) < 0 {
		return true
	}
	delete(s.inherited, u.Cluster)
	return false
}

func (s *State) appendHealth(updates []mesh.Update, w *mesh.Workload) []mesh.Update {
	if w == nil || w.Bare {
		return updates
	}
	if h := s.health[w.Name]; h != nil && h.Address == w.Address && h.Machine == w.Machine {
		return append(updates, mesh.SetHealth{Name: w.Name, Ready: h.Ready, Down: h.Down, Failed: h.Failed})
	}
	return updates
}

// Promote ends the mirroring, because this replica leads. The state keeps its values until the leader's parts replace them.
func (s *State) Promote() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.entries)
	clear(s.health)
	clear(s.secrets)
	s.inherited = map[mesh.ClusterName]mesh.CatalogueVersion{}
	for cluster, c := range s.Snapshot().Remote.All() {
		s.inherited[cluster] = c.Version
	}
}

// Apply applies changes in one step. If complete is set they are the leader's whole state, and all other entries are deleted.
func (s *State) Apply(ctx context.Context, changes []Change, complete bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := batch{State: s, catalogues: map[mesh.ClusterName]*mesh.Catalogue{}}
	if complete {
		gone := maps.Clone(s.entries)
		for _, c := range changes {
			delete(gone, c.Entry)
		}
		changes = slices.Clip(changes)
		for entry := range gone {
			changes = append(changes, Change{Entry: entry})
		}
	}
	for _, c := range changes {
		if err := b.add(c); err != nil {
			return fmt.Errorf("decode %s %s from the leader: %w", c.Entry.Kind, c.Entry.Key, err)
		}
		if s.entries[c.Entry] = true; len(c.Value) == 0 {
			delete(s.entries, c.Entry)
		}
	}
	for cluster, c := range b.catalogues {
		b.updates = append(b.updates, mesh.SetRemote{Cluster: cluster, Catalogue: c})
	}
	for _, source := range mesh.Sources {
		if complete && source != mesh.SourceRegistry {
			b.updates = append(b.updates, mesh.Synced{Source: source})
		}
	}
	if len(b.updates) == 0 {
		return nil
	}
	return s.State.Send(ctx, b.updates...)
}

// batch turns changes into updates.
type batch struct {
	*State
	updates []mesh.Update
	// catalogues are those that change, with nil for a withdrawn one.
	catalogues map[mesh.ClusterName]*mesh.Catalogue
}

func (b *batch) emit(u ...mesh.Update) { b.updates = append(b.updates, u...) }

// decode passes a change's key and value to use. The value of a deletion is nil.
func decode[K, V any](c Change, use func(K, *V)) error {
	var key K
	var value *V
	err := json.Unmarshal([]byte(c.Entry.Key), &key)
	if err == nil && len(c.Value) > 0 {
		err = json.Unmarshal(c.Value, &value)
	}
	if err == nil {
		use(key, value)
	}
	return err
}

func orZero[V any](v *V) (value V) {
	if v != nil {
		value = *v
	}
	return value
}

func (b *batch) add(c Change) error {
	switch c.Entry.Kind {
	case kindTrust:
		return decode(c, func(_ string, t *trust) {
			if t != nil && t.Identity != nil {
				b.emit(mesh.SetTrust{Trust: t.Identity})
			}
			b.emit(mesh.SetTrust{Trust: orZero(t).Trust})
		})
	case kindDrained:
		return decode(c, func(_ string, drained *bool) { b.emit(mesh.SetDrained{Drained: orZero(drained)}) })
	case kindVIP:
		return decode(c, func(host mesh.Host, vip *netip.Addr) {
			b.emit(mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{host: orZero(vip)}})
		})
	case kindSlots:
		return decode(c, func(name mesh.ServiceName, p *mesh.Placement) { b.emit(mesh.SetSlots{Service: name, Slots: orZero(p)}) })
	case kindEdgePorts:
		return decode(c, func(name mesh.ServiceName, ports *mesh.EdgePorts) {
			b.emit(mesh.SetEdgePorts{Ports: map[mesh.ServiceName]mesh.EdgePorts{name: orZero(ports)}})
		})
	case kindKeys:
		return decode(c, func(at string, keys *mesh.Keys) { b.emit(mesh.SetKeys{At: at, Keys: keys}) })
	case kindCredential:
		return decode(c, func(name mesh.CredentialName, c *mesh.Credential) {
			b.emit(mesh.SetCredential{Name: name, Credential: c})
		})
	case kindSecret:
		return decode(c, b.setSecret)
	case kindHealth:
		return decode(c, b.setHealth)
	case kindCatalogue:
		return decode(c, b.setCatalogue)
	case kindImport:
		return decode(c, b.setImport)
	}
	return nil
}

func (b *batch) setSecret(key secretKey, state *mesh.SecretState) {
	if b.secrets[key.Reader] == nil {
		b.secrets[key.Reader] = map[string]*mesh.SecretState{}
	}
	of := b.secrets[key.Reader]
	if of[key.Name] = state; state == nil {
		delete(of, key.Name)
	}
	if len(of) == 0 {
		delete(b.secrets, key.Reader)
	}
	b.emit(mesh.SetSecret{Reader: key.Reader, Name: key.Name, State: state})
}

func (b *batch) setHealth(name mesh.WorkloadName, h *health) {
	if b.health[name] = h; h == nil {
		delete(b.health, name)
	}
	b.updates = b.appendHealth(b.updates, b.Snapshot().Workloads.At(name))
}

// setCatalogue starts a catalogue with the services that it had. Diff puts a header before the changes of its services.
func (b *batch) setCatalogue(cluster mesh.ClusterName, h *header) {
	if b.catalogues[cluster] = nil; h == nil {
		return
	}
	c := &h.Catalogue
	c.Services, b.catalogues[cluster] = map[mesh.ServiceName]*mesh.ExportedService{}, c
	maps.Copy(c.Services, orZero(b.Snapshot().Remote.At(cluster)).Services)
}

func (b *batch) setImport(key importKey, value *imported) {
	c := b.catalogues[key.Cluster]
	if c == nil {
		return // it is withdrawn as a whole
	}
	if value == nil {
		delete(c.Services, key.Service)
		return
	}
	next, old := &value.Service, orZero(c.Services[key.Service])
	switch same := func(a, b [][]byte) bool { return slices.EqualFunc(a, b, bytes.Equal) }; {
	case !value.HasRules:
	case old.Producer != nil && same(old.VirtualServices, next.VirtualServices) && same(old.DestinationRules, next.DestinationRules):
		next.Producer = old.Producer
	default:
		next.Producer = config.Producer(key.Cluster, next)
	}
	c.Services[key.Service] = next
}
