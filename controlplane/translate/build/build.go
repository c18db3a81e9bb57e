// Package build keeps the configuration of all proxies up to date at the cost of what changed.
//
// It is pure. A [Plan] is everything that was translated from a snapshot; [Plan.Step] takes the next snapshot, finds what
// differs ([immutable.Diff]) and calls the functions of package translate again for that alone, once for all proxies that see it
// alike. What a proxy has is the union of shared parts and its own ([Plan.For]):
//
//	addresses    listeners at the addresses that ServiceEntries list, for most clients and for some namespaces
//	common       clusters, listeners, routes and names under the rules that count for most clients
//	zone         endpoints, as clients in one zone prefer them
//	namespace    what differs for clients of a namespace with rules or a scope of its own, or of a part of one: it covers or hides what is below
//	place        endpoints that differ for that namespace, in one zone
//	own          the server side of one workload, what it has of rules that choose callers by its labels, and how its calls are told about
//
// A sidecar that loads hosts on demand gets a selection of that ([Plan.Select], selection.go and index.go). Its hosts are
// translated when the first proxy uses them (loaded.go), so the layers need hosts only while some sidecar takes them all
// ([Plan.WithAllHosts], placed.go).
//
// The law that holds it together is that a step gives what a fresh start gives: From(b) equals From(a).Step(b).
//
// The files: host.go makes the resources of one host, layers.go keeps the parts, own.go is what one workload has alone, chosen.go that of it which rules choose by labels, gateway.go is
// the east-west gateway's, edge.go the edge proxy's, ingress.go those for callers from outside,
// catchall.go the listener that every connection passes, tracking.go and changes.go find what has changed and for whom,
// machinenames.go the DNS records of Services for machines, told.go is how calls are counted, logged and traced.
package build

import (
	"net/netip"
	"slices"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// Work counts what was computed, since the plan was new: resources of each kind, encoded and hashed.
type Work struct {
	Hosts, Clusters, Endpoints, Routes, Listeners, Names, Slots uint64
}

// Resources is the number of resources.
func (w Work) Resources() uint64 {
	return w.Clusters + w.Endpoints + w.Routes + w.Listeners + w.Names + w.Slots
}

func (w Work) plus(o Work) Work {
	return Work{
		Hosts: w.Hosts + o.Hosts, Clusters: w.Clusters + o.Clusters, Endpoints: w.Endpoints + o.Endpoints, Routes: w.Routes + o.Routes,
		Listeners: w.Listeners + o.Listeners, Names: w.Names + o.Names, Slots: w.Slots + o.Slots,
	}
}

// Plan is an immutable value.
type Plan struct {
	options translate.Options
	seen    *world.Snapshot
	self    translate.Self
	epoch   *epoch
	// hosts are those that were built, as they were built; referrers are, by host, those whose rules name it.
	hosts     immutable.Map[mesh.Host, built]
	referrers immutable.Map[mesh.Host, hostSet]
	// labelled are those of hosts whose rules choose callers by labels.
	labelled immutable.Map[mesh.Host, built]
	// rewritten counts the routes that rewrite paths, by the service that they lead to.
	rewritten immutable.Map[mesh.ServiceName, int]
	layers    layers
	// placed are the hosts that layers have. A lazy plan has none; any other has all but unplaced.
	placed   immutable.Map[mesh.Host, placed]
	unplaced hostSet
	lazy     bool
	// addresses are those that the ServiceEntries of hosts list; addressLayers have their listeners.
	addresses      immutable.Map[netip.Addr, claimed]
	addressLayers  layers
	ranged         *ranged
	gateway        xds.State
	edge           edge
	index          index
	serviceRecords serviceRecords
	// behind are hosts that changed and are not built yet; later those of them whose rules name others.
	behind, later hostSet
	work          Work
	loadWork      *loadWork
	telling       *telling
}

type hostSet = immutable.Map[mesh.Host, struct{}]

var present = new(struct{})

// New is a plan of nothing.
func New(o translate.Options) Plan { return Plan{options: o, loadWork: &loadWork{}} }

// From translates all of a snapshot.
func From(s *world.Snapshot, o translate.Options) Plan { return New(o).Step(s) }

// Serves tells whether there is anything for proxies: not while the control plane has been in no federation. An empty
// answer would make proxies drop what they have.
func (p Plan) Serves() bool { return p.seen != nil && p.seen.Identity != nil }

// Step translates what differs between s and the snapshot that p was made from. Nothing is left behind.
func (p Plan) Step(s *world.Snapshot) Plan { return p.Advance(s, 0) }

// Behind is the number of hosts that changed and are not translated yet.
func (p Plan) Behind() int { return p.behind.Len() + p.later.Len() + p.unplaced.Len() }

// Of tells whether p was made from a snapshot, though some of its hosts may be left behind.
func (p Plan) Of(s *world.Snapshot) bool { return p.seen == s }

// Snapshot returns the snapshot that p was made from, or nil.
func (p Plan) Snapshot() *world.Snapshot { return p.seen }

// Work is what has been computed.
func (p Plan) Work() Work { return p.work.plus(p.loadWork.add(Work{})) }

// Advance is Step that translates at most some hosts, 0 is all; the others stay behind for the next call, with the same
// snapshot or a newer one. Endpoints of hosts that are known never wait: a peer that announces ten thousand services delays
// nobody's endpoints. A plan is complete at first.
func (p Plan) Advance(s *world.Snapshot, most int) Plan {
	if s.Identity == nil {
		return p.emptied(s)
	}
	if p.seen == nil || p.seen.Identity == nil {
		p, most = p.emptied(&world.Snapshot{}), 0
	}
	every := slices.Compact(slices.Sorted(slices.Values(slices.Concat(zonesOf(p.seen.Zones), zonesOf(s.Zones)))))
	st := &step{Plan: p, old: p.seen, new: s, edits: newEdits(every)}
	st.seen = s
	st.retell()
	st.membership()
	st.renewDialled()
	st.countRewrites()
	st.mark()
	st.take(most)
	st.renewHosts()
	st.place(most)
	st.layers = st.edits.apply(st.layers, zonesOf(s.Zones))
	st.reindex(p)
	st.renewServiceRecords()
	st.renewEdge(st.slots())
	return st.Plan
}

// emptied returns a plan with p's settings and counters, and no resources.
func (p Plan) emptied(s *world.Snapshot) Plan {
	return Plan{options: p.options, lazy: p.lazy, seen: s, work: p.work, loadWork: p.loadWork}
}

// For is what a proxy is to have. own is what it had of its own, from an earlier call for the same proxy, and is shared
// where it is the same; the zero Own if there is none. For a sidecar, a plan without all hosts translates them on each call.
func (p Plan) For(id mesh.ProxyID, own Own) (xds.State, Own) {
	if id.Kind != mesh.Sidecar || !p.Serves() {
		return p.layered(id, own)
	}
	state, own := p.withEveryHost().layered(id, own)
	return xds.Union(state, p.catchAlls(own.rest).plain()), own
}

// layered is For with only the hosts that the layers have, and without the catch-all listener.
func (p Plan) layered(id mesh.ProxyID, own Own) (xds.State, Own) {
	switch {
	case p.seen == nil || p.seen.Identity == nil:
		return xds.State{}, Own{}
	case id.Kind == mesh.EastWest:
		return p.gateway, Own{}
	}
	if id.Kind == mesh.Edge {
		calls := p.tell(id.Workload(), "", own.calls)
		return xds.Union(p.edge.state, calls.state), Own{calls: calls}
	}
	if id.Kind == mesh.Ingress {
		w := p.seen.Workloads.At(id.Workload())
		if w == nil {
			w = &mesh.Workload{Name: id.Workload()}
		}
		own.ingress = p.ingress(w, own.ingress)
		own.calls = p.tell(id.Workload(), denialNames(own.ingress.guard, nil, nil), own.calls)
		state := xds.Union(own.ingress.state, own.calls.state)
		if p.seen.Drained {
			state = state.Apply(xds.ClusterType, []resource{translate.DrainedMark()}, nil)
		}
		return state, own
	}
	own = p.own(id.Workload(), own)
	return p.allFor(&own), own
}

// allFor returns the layers of a sidecar together with its own resources.
func (p Plan) allFor(own *Own) xds.State {
	return xds.Union(p.addressLayers.common, p.addressLayers.namespaces[own.view], p.layers.common, p.layers.zone(own.zone), p.layers.namespaces[own.view],
		p.layers.places[place{own.view, own.zone}], own.state, own.chosen.state, own.chosen.secrets, own.calls.state, p.serviceRecords.of(own.workload))
}
