package build

import (
	"maps"
	"runtime"
	"slices"

	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/internal/parallel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/feature"
)

// WithAllHosts returns a plan that does or does not keep every host translated, as sidecars need that do not load on demand.
// A new plan does. After a change to true, the hosts count as [Plan.Behind] until [Plan.Advance] has translated them.
func (p Plan) WithAllHosts(all bool) Plan {
	if p.lazy != all {
		return p
	}
	if p.lazy, p.unplaced = !all, (hostSet{}); !p.Serves() {
		return p
	}
	if all {
		unplaced := p.unplaced.Edit()
		for host := range p.hosts.Keys() {
			unplaced.Put(host, present)
		}
		p.unplaced = unplaced.Map()
		return p
	}
	zones := zonesOf(p.seen.Zones)
	changes := newEdits(zones)
	for _, names := range p.placed.All() {
		changes.drop(names)
	}
	p.layers, p.placed = changes.apply(p.layers, zones), immutable.Map[mesh.Host, placed]{}
	return p
}

// hasAllHosts reports whether the layers have every host.
func (p Plan) hasAllHosts() bool { return !p.lazy && p.unplaced.Len() == 0 }

// withPlaced returns a plan whose layers have these hosts too, for some views or else for all. It is for reading, and must not be
// advanced.
func (p Plan) withPlaced(hosts []mesh.Host, views ...string) Plan {
	zones := zonesOf(p.seen.Zones)
	st := &step{Plan: p, old: p.seen, new: p.seen, edits: newEdits(zones), views: views}
	st.placeAll(slices.DeleteFunc(slices.Clone(hosts), func(h mesh.Host) bool { return p.placed.At(h) != nil }))
	st.layers = st.edits.apply(st.layers, zones)
	return st.Plan
}

// withEveryHost is withPlaced for all hosts.
func (p Plan) withEveryHost() Plan {
	if p.hasAllHosts() {
		return p
	}
	return p.withPlaced(slices.Collect(p.hosts.Keys()))
}

// fills is how many unplaced hosts a step translates for each changed host that it may translate. A sidecar waits for them all.
const fills = 8

// place brings the layers up to date. Of the hosts that they lack, it adds all if most is 0.
func (st *step) place(most int) {
	if st.lazy {
		return
	}
	due := maps.Clone(st.rebuilt)
	for host := range st.unplaced.Keys() {
		if most > 0 && len(due) >= len(st.rebuilt)+fills*most {
			break
		}
		due[host] = true
	}
	all, before := zonesOf(st.new.Zones), zonesOf(st.old.Zones)
	relist := func(host mesh.Host, zones []string) {
		if names := st.placed.At(host); names != nil && !due[host] {
			st.edits.relist(names, st.relist(st.hosts.At(host).host, names, zones), zones)
		}
	}
	for host := range st.done {
		relist(host, all)
	}
	if fresh := slices.DeleteFunc(slices.Clone(all), func(z string) bool { return slices.Contains(before, z) }); len(fresh) > 0 {
		for host := range st.placed.Keys() {
			if !st.done[host] {
				relist(host, fresh)
			}
		}
	}
	hosts := slices.Collect(maps.Keys(due))
	st.unplaced = st.unplaced.With(nil, hosts...)
	st.placeAll(hosts)
}

// share is how many hosts are worth a CPU of their own. With fewer, the other CPUs are left to the streams.
const share = 16

// placeAll replaces what the layers have of some hosts, which need not exist. It uses all CPUs if there are many.
func (st *step) placeAll(hosts []mesh.Host) {
	names, resources := make([]*placed, len(hosts)), make([]*made, len(hosts))
	workers := make([]step, max(1, min(runtime.GOMAXPROCS(0), len(hosts)/share)))
	for i := range workers {
		workers[i] = *st
		workers[i].work = Work{}
	}
	parallel.For(len(workers), len(hosts), func(worker, i int) {
		if b := st.hosts.At(hosts[i]); b != nil {
			names[i], resources[i] = workers[worker].build(b.host)
		}
	})
	for i := range workers {
		st.work = st.work.plus(workers[i].work)
	}
	next := st.placed.Edit()
	for i, host := range hosts {
		if old := st.placed.At(host); old != nil {
			st.edits.drop(old)
			next.Drop(host)
		}
		if names[i] != nil {
			st.edits.put(resources[i])
			next.Put(host, names[i])
		}
	}
	st.placed = next.Map()
}

// ForKeys is [Plan.For] for a sidecar, limited to the hosts that it would have after loading some keys of a [Demand].
// It translates no other host.
func (p Plan) ForKeys(id mesh.ProxyID, keys ...string) xds.State {
	own := Own{features: feature.Reserve}
	if p.seen != nil && p.seen.Mesh.Stack().HasIPv6() {
		own.features |= feature.IPv6
	}
	if id.Kind != mesh.Sidecar || !p.Serves() || p.hasAllHosts() {
		state, _ := p.For(id, own)
		return state
	}
	_, own = p.layered(id, own)
	s := Selection{own: own, hosts: p.hosts, index: p.index, from: selectedFrom{demand: &Demand{Keys: map[string]bool{}}, view: own.view}}
	for _, key := range keys {
		s.from.demand.Keys[key] = true
	}
	state, _ := p.withPlaced(slices.Collect(maps.Keys(s.wanted()))).layered(id, own)
	return xds.Union(p.index.entryNames.common, p.index.entryNames.namespaces[own.view], state, p.catchAlls(own.rest).plain())
}
