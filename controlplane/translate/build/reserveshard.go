package build

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

// maxShardBytes keeps one tenant's or exporter's huge rules out of every sidecar. At hostload.MaxReserveHosts, a usual shard has 40 kB.
// A larger shard retains only its external hosts, which a sidecar would otherwise have to preload.
const maxShardBytes = 256 << 10

// shard makes one resource of each reserve. That has two packs: the hosts that differ for the sidecar, and then all its hosts
// as most clients get them. So a rule for some clients costs only the hosts that it governs.
type shard struct {
	number int
	names  map[mesh.Host]bool // the hosts of plan, and those that have come since
	plan   Plan
	lag    urgency // of the changes since plan

	hosts    []mesh.Host            // sorted, without those that every sidecar loads
	labelled []mesh.Host            // those of hosts, and their targets, that can differ between two workloads
	differ   map[string][]mesh.Host // by view
	headless bool

	byClient  map[choice]*resource
	common    map[string][]byte // packs, by zone and hosts
	byContent map[string]*resource
}

func newShard(p Plan, number int, names map[mesh.Host]bool) *shard {
	s := &shard{
		number: number, names: names, plan: p, differ: map[string][]mesh.Host{},
		byClient: map[choice]*resource{}, common: map[string][]byte{}, byContent: map[string]*resource{},
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		h := p.hosts.At(name).host
		if p.index.eager.At(name) != nil && !isHeadless(h) {
			continue
		}
		s.hosts, s.headless = append(s.hosts, name), s.headless || isHeadless(h)
		for _, host := range withTargets(h) {
			if p.labelled.At(host) != nil {
				s.labelled = append(s.labelled, host)
			}
		}
		usual := h.In("").For("")
		for _, view := range p.namespacesOf(h) {
			if !p.loadsLater(h, view) {
				continue
			}
			if own, _ := p.sharedViews(h, usual, view); own != "" {
				s.differ[view] = append(s.differ[view], name)
			}
		}
	}
	return s
}

func withTargets(h *translate.Host) []mesh.Host {
	return slices.AppendSeq([]mesh.Host{h.Name}, maps.Keys(h.Targets()))
}

// loadsLater reports whether the sidecars with a view load a host at its first use. A hidden headless Service still gets mTLS.
func (p Plan) loadsLater(h *translate.Host, view string) bool {
	namespace, _, _ := strings.Cut(view, "/")
	h = h.In(view)
	scope := p.self.Scope(view)
	return isHeadless(h) || h.Sees(view) && (scope == nil || !scope.Preloads(namespace, h.Service.Namespace, h.Name, h.Service.LocalHost()))
}

// resourceFor returns the shard for one sidecar, or nil if it is empty.
func (s *shard) resourceFor(w *mesh.Workload, view string) *resource {
	p, client, chosen := &s.plan, choice{view: view, zone: w.Zone}, map[mesh.Host]*forSome{}
	for _, name := range s.labelled {
		if some := p.forSome(p.hosts.At(name), w, view); some != nil {
			chosen[name] = some
			client.matches += fmt.Sprintf("%p", some) // the plan keeps it alive
		}
	}
	if r, known := s.byClient[client]; known {
		return r
	}
	var own []mesh.Host
	common := make([]mesh.Host, 0, len(s.hosts))
	for _, name := range s.hosts {
		h := p.hosts.At(name).host
		if !p.loadsLater(h, view) {
			continue
		}
		common = append(common, name)
		if slices.Contains(s.differ[view], name) || isHeadless(h) && p.seen.Owners.Dialled[w.Name.Namespace] != nil ||
			len(chosen) > 0 && slices.ContainsFunc(withTargets(h), func(host mesh.Host) bool { return chosen[host] != nil }) {
			own = append(own, name)
		}
	}
	key, packs := s.packs(own, common, sight{view, w.Zone}, chosen)
	size := 0
	for _, pack := range packs {
		size += len(pack)
	}
	if size > maxShardBytes {
		inMesh := func(name mesh.Host) bool { return p.index.outside.At(name) == nil }
		own, common = slices.DeleteFunc(own, inMesh), slices.DeleteFunc(common, inMesh)
		key, packs = s.packs(own, common, sight{view, w.Zone}, chosen)
	}
	if s.byContent[key] == nil && len(common) > 0 {
		s.byContent[key] = new(onDemandResource(fmt.Sprint(hostload.ReserveKey, "/", s.number), &workloadpb.OnDemand{Reserve: packs}))
	}
	s.byClient[client] = s.byContent[key]
	return s.byContent[key]
}

// packs returns those of one resource, and a key that identifies their content.
func (s *shard) packs(own, common []mesh.Host, from sight, chosen map[mesh.Host]*forSome) (key string, packs [][]byte) {
	text := []byte(from.zone)
	for _, name := range common {
		text = append(append(text, ' '), name...)
	}
	key = string(text) + "\n"
	if s.common[key] == nil {
		s.common[key] = s.plan.pack(common, sight{zone: from.zone}, nil)
	}
	if len(own) == 0 {
		return key, [][]byte{s.common[key]}
	}
	first := s.plan.pack(own, from, chosen)
	return key + string(first), [][]byte{first, s.common[key]}
}

// pack selects each host as for a sidecar that has requested no other.
func (p Plan) pack(hosts []mesh.Host, from sight, forLabels map[mesh.Host]*forSome) []byte {
	var all []hostload.ReserveHost
	for _, name := range hosts {
		s := Selection{hosts: p.hosts, own: Own{chosen: chosen{hosts: forLabels}}}
		s.from = selectedFrom{demand: &Demand{Keys: map[string]bool{string(name): true}}, view: from.view, zone: from.zone}
		s.reselect(p, Selection{})
		s.selectMembers(p, true)
		h := hostload.ReserveHost{Keys: []string{string(name)}}
		for r := range s.state.All(xds.ListenerType) {
			address, _, _ := strings.Cut(r.Name, "_")
			h.Keys = append(h.Keys, address)
		}
		slices.Sort(h.Keys[1:])
		h.Keys = slices.Compact(h.Keys)
		state := xds.Union(s.members.state, s.state, s.answers, p.headlessChains(name, from.view))
		for _, t := range state.Types() {
			for _, r := range slices.SortedFunc(state.All(t), func(a, b resource) int { return strings.Compare(a.Name, b.Name) }) {
				h.Resources = append(h.Resources, hostload.ReserveResource{Name: r.Name, Body: r.Body})
			}
		}
		all = append(all, h)
	}
	return hostload.PackReserve(all)
}

// headlessChains returns [xds.LoadedListener] with only the pods of one headless Service, and nothing for any other host.
func (p Plan) headlessChains(name mesh.Host, view string) xds.State {
	if !isHeadless(p.hosts.At(name).host) {
		return xds.State{}
	}
	namespace, _, _ := strings.Cut(view, "/")
	c := catchAllOf(p.seen) // a Sidecar's limits are in the table by which the agent returns connections
	if dialled := p.seen.Owners.Dialled[namespace]; dialled != nil {
		c.dialled = dialled
	}
	o := translate.OnDemand{Self: c.self, Federation: c.federation, Loaded: dialledAt(c.visible(), p.podsOf([]mesh.Host{name}))}
	return xds.State{}.Apply(xds.ListenerType, o.Resources()[xds.ListenerType], []string{translate.OutboundListener, xds.UnlistedListener})
}
