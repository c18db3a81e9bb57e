package build

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

// byHostIndex is what sidecars need to route by Host and SNI.
type byHostIndex struct {
	// facts counts the hosts that state each fact.
	facts immutable.Map[hostload.Fact, int]
	ports []uint32 // sorted
	// tables has the xds.State of each tableKey that was used.
	tables *sync.Map
	// routed is set if a table depends on the view.
	routed bool
}

type tableKey struct {
	view   string
	closed bool // REGISTRY_ONLY
}

// trackByHost follows the rebuilt hosts, and reports whether the ports have changed.
func (st *step) trackByHost(before immutable.Map[mesh.Host, built]) (portsChanged bool) {
	x, moved := &st.index.byHost, map[hostload.Fact]int{}
	count := func(b *built, by int) {
		if b != nil {
			for _, fact := range b.host.ByHostFacts() {
				moved[fact] += by
			}
		}
	}
	for name := range st.rebuilt {
		count(before.At(name), -1)
		count(st.hosts.At(name), 1)
	}
	rerouted := false // the routes decide who sees such a host
	for fact := range moved {
		rerouted = rerouted || fact.Kind == hostload.Routed
	}
	sameInputs := st.old.Mesh == st.new.Mesh && st.old.Aliases.ByName.Same(st.new.Aliases.ByName)
	if !addCounts(&x.facts, moved) && !rerouted && sameInputs && x.tables != nil {
		return false
	}
	x.tables, x.routed = &sync.Map{}, false
	var ports []uint32
	for fact := range x.facts.Keys() {
		x.routed = x.routed || fact.Kind == hostload.Routed
		if fact.Kind == hostload.HTTPPort || fact.Kind == hostload.TLSPort {
			ports = append(ports, fact.Port)
		}
	}
	slices.Sort(ports)
	portsChanged, x.ports = !slices.Equal(ports, x.ports), ports
	return portsChanged
}

// addCounts changes counts, and reports whether a key has appeared or disappeared.
func addCounts[K comparable](counts *immutable.Map[K, int], moved map[K]int) (keysChanged bool) {
	edit := counts.Edit()
	for key, by := range moved {
		had := *cmp.Or(counts.At(key), new(int))
		if n := had + by; n == 0 {
			edit.Drop(key)
		} else if by != 0 {
			edit.Put(key, &n)
		}
		keysChanged = keysChanged || (had == 0) != (had+by == 0)
	}
	*counts = edit.Map()
	return keysChanged
}

// byHostState returns the hostload.Table of a view.
func (p Plan) byHostState(view string, closed bool) xds.State {
	x := p.index.byHost
	if !x.routed {
		view = ""
	}
	state, known := x.tables.Load(tableKey{view, closed})
	if !known {
		data, err := json.Marshal(p.byHostTable(view, closed))
		if err != nil {
			panic(err) // it has only strings and numbers
		}
		table := onDemandResource(hostload.Resource, &workloadpb.OnDemand{ByHost: data})
		state, _ = x.tables.LoadOrStore(tableKey{view, closed}, xds.State{}.Apply(xds.OnDemandType, []resource{table}, nil))
	}
	return state.(xds.State)
}

func (p Plan) byHostTable(view string, closed bool) hostload.Table {
	x := p.index.byHost
	t := hostload.Table{
		ClusterDomain: string(p.self.Domain), RegistryOnly: closed, Silence: p.self.Protocols.DetectionTimeout(),
		Aliases: map[string]string{},
	}
	names := map[string]bool{"*.svc": true, "*." + mesh.ClusterLocalDomain: true, "*." + mesh.ClusterSetDomain: true}
	names[p.self.Domain.Resolvable("*."+mesh.ClusterLocalDomain)] = true
	addNamespace := func(domain string) {
		namespace, _, _ := strings.Cut(domain, ".")
		names["*."+namespace] = true
	}
	for fact := range x.facts.Keys() {
		t.Facts = append(t.Facts, fact.Hash())
		if fact.Kind == hostload.Domain {
			addNamespace(fact.Name)
		} else if fact.Kind == hostload.Routed && p.hosts.At(mesh.Host(fact.Name)).host.In(view).Sees(view) {
			names[fact.Name] = true
		}
	}
	for name := range p.seen.Aliases.ByName.Keys() {
		t.Aliases[string(name)] = string(p.seen.Aliases.Resolve(name))
		_, domain, _ := strings.Cut(string(name), ".")
		addNamespace(domain)
	}
	slices.Sort(t.Facts)
	t.Names = slices.Sorted(maps.Keys(names))
	for _, port := range slices.Compact(slices.Clone(x.ports)) {
		if !closed && x.facts.At(hostload.Fact{Kind: hostload.RawPort, Port: port}) == nil {
			t.Inspected = append(t.Inspected, port)
		}
	}
	return t
}
