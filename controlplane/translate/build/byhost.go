package build

import (
	"cmp"
	"encoding/json"
	"slices"
	"sync"

	"isthmus.dev/isthmus/api/workload"
	"isthmus.dev/isthmus/controlplane/internal/aliases"
	"isthmus.dev/isthmus/internal/byhost"
	"isthmus.dev/isthmus/internal/pmap"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// byHostIndex is what sidecars need to route by Host and SNI.
type byHostIndex struct {
	// facts counts the hosts that state each fact.
	facts pmap.Map[byhost.Fact, int]
	ports []uint32 // sorted
	// tables encode the byhost.Table at its first use, by whether the outbound traffic policy is REGISTRY_ONLY.
	tables map[bool]func() xds.State
}

// trackByHost follows the rebuilt hosts, and reports whether the ports have changed.
func (st *step) trackByHost(before pmap.Map[mesh.Host, built]) (portsChanged bool) {
	x, moved := &st.index.byHost, map[byhost.Fact]int{}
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
	if !addCounts(&x.facts, moved) && st.old.Mesh == st.new.Mesh && st.old.Aliases.ByName.Same(st.new.Aliases.ByName) {
		return false
	}
	facts, names := x.facts, st.new.Aliases
	x.tables = map[bool]func() xds.State{}
	for _, closed := range []bool{false, true} {
		table := byhost.Table{ClusterDomain: string(st.self.Domain), RegistryOnly: closed, Silence: st.self.Protocols.DetectionTimeout()}
		x.tables[closed] = sync.OnceValue(func() xds.State { return byHostState(table, facts, names) })
	}
	var ports []uint32
	for fact := range facts.Keys() {
		if fact.Kind == byhost.HTTPPort || fact.Kind == byhost.TLSPort {
			ports = append(ports, fact.Port)
		}
	}
	slices.Sort(ports)
	portsChanged, x.ports = !slices.Equal(ports, x.ports), ports
	return portsChanged
}

// addCounts changes counts, and reports whether a key has appeared or disappeared.
func addCounts[K comparable](counts *pmap.Map[K, int], moved map[K]int) (keysChanged bool) {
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

func byHostState(table byhost.Table, facts pmap.Map[byhost.Fact, int], names aliases.Table) xds.State {
	for fact := range facts.Keys() {
		table.Facts = append(table.Facts, fact.Hash())
	}
	slices.Sort(table.Facts)
	table.Aliases = map[string]string{}
	for name := range names.ByName.Keys() {
		table.Aliases[string(name)] = string(names.Resolve(name))
	}
	data, err := json.Marshal(table)
	if err != nil {
		panic(err) // it has only strings and numbers
	}
	return xds.State{}.Apply(xds.OnDemandType, []resource{onDemandResource(byhost.Resource, &workload.OnDemand{ByHost: data})}, nil)
}
