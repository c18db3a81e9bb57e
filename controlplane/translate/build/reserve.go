package build

import (
	"hash/crc32"
	"maps"
	"net/netip"
	"slices"
	"time"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

const (
	// reserveShards is the number of resources in a reserve. More make a change smaller, and compress worse.
	reserveShards = 32
	// New endpoints wait for delayPerItem for each host and each sidecar, because a renewal's cost grows with both.
	delayPerItem     = 100 * time.Millisecond
	maxEndpointDelay = 270 * time.Second
	maxNewHostDelay  = 10 * time.Second
)

// urgency is how soon a change must reach the reserves.
type urgency int

const (
	unchanged urgency = iota
	newEndpoints
	newHost
	newPolicy
)

// Reserves makes the reserves of all sidecars; see docs/design/xds.md#the-reserve. The zero value is ready for Advance. It is not
// safe for concurrent use.
type Reserves struct {
	plan   Plan
	shards [reserveShards]*shard
	// due is when the shards with changes of each urgency are renewed; zero if none waits.
	due       [newPolicy + 1]time.Time
	workloads immutable.Map[mesh.WorkloadName, mesh.Workload] // of plan
}

func shardOf(name mesh.Host) uint32 {
	service, _ := mesh.ServiceOf(name) // both names of a Service change together
	return crc32.ChecksumIEEE([]byte(service.String())) % reserveShards
}

// Advance takes the newest plan, which must serve, and the sidecars that keep a reserve. It calls send for those whose reserves
// may have changed, and for those whose value in sidecars is true.
func (r *Reserves) Advance(p Plan, now time.Time, sidecars map[mesh.ProxyID]bool, send func(mesh.ProxyID, xds.State)) {
	p.loadWork = nil // Work is what proxies wait for
	if p.index.tooManyHosts || p.seen.Mesh != nil && p.seen.Mesh.LoadAllHosts {
		p.hosts, p.referrers = immutable.Map[mesh.Host, built]{}, immutable.Map[mesh.Host, hostSet]{}
	}
	changed := map[mesh.WorkloadName]bool{}
	insert(changed, immutable.Diff(r.workloads, p.seen.Workloads))
	r.workloads = p.seen.Workloads
	r.follow(p)
	renewed := r.renew(now, min(time.Duration(p.hosts.Len()+len(sidecars))*delayPerItem, maxEndpointDelay))
	states := map[[reserveShards]*resource]xds.State{}
	for id, isNew := range sidecars {
		if !renewed && !isNew && !changed[id.Workload()] {
			continue
		}
		w := p.seen.Workloads.At(id.Workload())
		if w == nil {
			continue
		}
		var parts [reserveShards]*resource
		view := p.seen.Scopes.View(id.Namespace, p.seen.Injected(w).Labels)
		for i, s := range r.shards {
			parts[i] = s.resourceFor(w, view)
		}
		state, known := states[parts]
		for _, part := range parts {
			if !known && part != nil {
				state = state.Apply(xds.OnDemandType, []resource{*part}, nil)
			}
		}
		states[parts] = state
		send(id, state)
	}
}

// follow notes in each shard how it differs from a plan.
func (r *Reserves) follow(p Plan) {
	before := r.plan
	r.plan = p
	all := before.epoch != p.epoch || !before.seen.Credentials.Same(p.seen.Credentials) ||
		before.seen.Identity != p.seen.Identity && len(membersNotIn(before.seen.Identity, p.seen.Identity).Members) > 0
	for i, s := range r.shards {
		switch {
		case s == nil:
			r.shards[i] = &shard{number: i, names: map[mesh.Host]bool{}, lag: newPolicy}
		case all:
			s.lag = newPolicy
		case s.headless && before.seen.Dialled != p.seen.Dialled:
			s.lag = max(s.lag, newEndpoints)
		}
	}
	for name := range immutable.Diff(before.hosts, p.hosts) {
		s := r.shards[shardOf(name)]
		lag := urgencyOf(s.plan.hosts.At(name), p.hosts.At(name))
		s.names[name], s.lag = true, max(s.lag, lag)
		if referrers := p.referrers.At(name); referrers != nil && lag > newEndpoints {
			for referrer := range referrers.Keys() {
				r.shards[shardOf(referrer)].lag = newPolicy
			}
		}
	}
}

// renew replaces the shards that are due, and reports whether there were any.
func (r *Reserves) renew(now time.Time, endpointDelay time.Duration) (renewed bool) {
	delays := [...]time.Duration{newEndpoints: endpointDelay, newHost: min(endpointDelay, maxNewHostDelay), newPolicy: 0}
	var next [newPolicy + 1]time.Time
	for i, s := range r.shards {
		if r.due[s.lag].IsZero() {
			r.due[s.lag] = now.Add(delays[s.lag])
		}
		switch {
		case s.lag == unchanged:
			s.plan = r.plan // this frees the older one
		case now.Before(r.due[s.lag]):
			next[s.lag] = r.due[s.lag]
		default:
			maps.DeleteFunc(s.names, func(name mesh.Host, _ bool) bool { return r.plan.hosts.At(name) == nil })
			r.shards[i], renewed = newShard(r.plan, i, s.names), true
		}
	}
	r.due = next
	return renewed
}

// urgencyOf compares two forms of a host. Every change is urgent unless pods can cause it.
func urgencyOf(was, is *built) urgency {
	switch {
	case is != nil && is.host.Outside != nil && was == nil: // sidecars capture its name at once, which may be in use already
	case was == nil:
		return newHost
	case is == nil || gainsSidecar(was.host, is.host):
	case was.shapes == is.shapes || sameShape(withoutPods(was.host), withoutPods(is.host)):
		return newEndpoints
	}
	return newPolicy
}

// gainsSidecar reports whether an endpoint that got plaintext must get mTLS now.
func gainsSidecar(was, is *translate.Host) bool {
	bare := map[netip.Addr]bool{}
	for _, w := range localPods(was) {
		bare[w.Address] = w.Bare
	}
	return slices.ContainsFunc(localPods(is), func(w *mesh.Workload) bool { return bare[w.Address] && !w.Bare })
}

func localPods(h *translate.Host) []*mesh.Workload {
	for i := range h.Exporters {
		if b := h.Exporters[i].Backends; b != nil {
			return b.Instances
		}
	}
	return nil
}

// withoutPods keeps one fact about a host's pods: whether any gets plaintext.
func withoutPods(h *translate.Host) *translate.Host {
	out := *h
	out.Pods, out.Lingering, out.Exporters = nil, nil, slices.Clone(h.Exporters)
	for i := range out.Exporters {
		e := &out.Exporters[i]
		if e.Backends != nil {
			e.Backends = &mesh.Backends{Bare: e.Backends.Bare}
		}
		if e.Remote != nil {
			e.Remote = new(*e.Remote)
			e.Remote.Slots, e.Remote.Identities = nil, nil
		}
	}
	return &out
}
