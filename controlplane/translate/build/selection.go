package build

import (
	"maps"
	"net/netip"
	"slices"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/feature"
	"isthmus.dev/isthmus/xds/hostload"
)

// Demand is what the agent of a sidecar has requested. It is immutable, and compared by pointer.
type Demand struct {
	// Keys are hosts and IPv4 addresses. The value is true if the workload has used the key, and false if the sidecar only holds it.
	Keys map[string]bool
	// Guarded keeps sending connections without a listener to the agent, even if the sidecar is to load every host. It is for the
	// time until the sidecar has them all.
	Guarded bool
	// AllHeadless keeps every headless Service in a sidecar that has had them all, until its agent has reported those in use.
	AllHeadless bool
	// Retained are the members whose listeners the sidecar had when it connected.
	Retained []mesh.ClusterName
}

// Selection is what one sidecar has of a plan, with what that was made of. The zero value has nothing.
type Selection struct {
	own Own
	// onDemand is false if the sidecar gets every host.
	onDemand bool
	// takesAll is set if the sidecar is to get every host, and waits if it gets nothing until the plan has them all.
	takesAll, waits bool

	from   selectedFrom
	hosts  immutable.Map[mesh.Host, built]
	index  index
	scoped map[mesh.Host]bool // the hosts that the Sidecar preloads

	parts        map[mesh.Host]*selected // every wanted host, even if it does not exist
	state        xds.State               // the resources of parts
	answers      xds.State
	except       []netip.Addr
	loaded, used []mesh.Host
	members      calledMembers

	topics   []string
	headless []mesh.Host
	catchAll selectedCatchAll
	// requestedHeadless is [Plan.requestedHeadless], which a change of endpoints leaves as it is.
	requestedHeadless []mesh.Host
}

// NewSelection returns the first argument for [Plan.Select] of a proxy that has announced features.
func NewSelection(features feature.Set) Selection { return Selection{own: Own{features: features}} }

// selectedFrom are the inputs that can change any part of a selection.
type selectedFrom struct {
	demand     *Demand
	scope      *rule.Scope
	view, zone string
}

// selected is the part of one host.
type selected struct {
	built  *built
	chosen *forSome
	// whole is false for a host that is only the target of routes or policies. It has clusters and endpoints.
	whole  bool
	loaded loaded
	// answer describes a whole host to the agent; nil if the sidecar does not see it.
	answer *resource
}

// Incomplete is [Own.Incomplete]. It is also true while the proxy waits for a plan with all hosts.
func (s Selection) Incomplete() bool { return s.waits || s.own.Incomplete() }

// TakesAll reports whether the proxy needs a plan with all hosts; see [Plan.WithAllHosts].
func (s Selection) TakesAll() bool { return s.takesAll }

// OnDemand reports whether the sidecar gets only some hosts.
func (s Selection) OnDemand() bool { return s.onDemand }

// Loaded returns the hosts for which a sidecar that loads on demand has listeners, sorted. The caller must not change the result.
func (s Selection) Loaded() []mesh.Host { return s.loaded }

// Used returns those of Loaded that the workload has used.
func (s Selection) Used() []mesh.Host { return s.used }

// Headless returns the headless Services that the sidecar has requested or preloads, which the caller must not change, and
// whether it has all others too.
func (s Selection) Headless() (hosts []mesh.Host, all bool) {
	return s.headless, s.catchAll.variant.allHeadless
}

// Select is [Plan.For] for a proxy whose agent may load hosts on demand; demand is nil if it cannot. had is the result of the
// previous call for the same proxy. The call is needed only if the demand has changed, or a step [Plan.Concerns] the proxy.
func (p Plan) Select(id mesh.ProxyID, demand *Demand, had Selection) (xds.State, Selection) {
	if id.Kind != mesh.Sidecar || !p.Serves() {
		all, own := p.layered(id, had.own)
		return all, Selection{own: own}
	}
	own := p.own(id.Workload(), had.own)
	s, scope := had, p.self.Scope(own.view)
	s.takesAll = demand == nil || scope.PreloadsAll() || p.seen.Mesh != nil && p.seen.Mesh.LoadAllHosts
	// A sidecar that switches to every host goes on loading on demand until the plan has them.
	s.own, s.waits, s.onDemand = own, false, !s.takesAll || had.onDemand && demand != nil && !p.hasAllHosts()
	switch {
	case s.onDemand:
	case !p.hasAllHosts():
		return xds.State{}, Selection{own: own, takesAll: true, waits: true}
	case demand == nil:
		return xds.Union(p.allFor(&own), p.catchAlls(own.rest).plain()), Selection{own: own, takesAll: true}
	case !demand.Guarded:
		s = Selection{own: own, takesAll: true, catchAll: had.catchAll, requestedHeadless: p.requestedHeadless(demand)}
		catchAll := p.selectCatchAll(&s, id.Namespace, demand, false)
		return xds.Union(p.allFor(&own), catchAll), s
	}
	s.from, s.hosts, s.index = selectedFrom{demand, scope, own.view, own.zone}, p.hosts, p.index
	reselected := s.preload(id.Namespace, had) || s.affected(had) || s.shortNamesChanged(had)
	if reselected {
		s.reselect(p, had)
		s.requestedHeadless = p.requestedHeadless(demand)
	} else {
		s.renewEndpoints(p)
	}
	if s.from != had.from || own.workload != had.own.workload || own.serving != had.own.serving ||
		reselected && !maps.EqualFunc(s.parts, had.parts, func(_, _ *selected) bool { return true }) {
		s.topics = s.listTopics(id)
	}
	s.selectMembers(p, reselected)
	catchAll := p.selectCatchAll(&s, id.Namespace, demand, true)
	if !s.onDemand {
		return xds.Union(p.allFor(&own), catchAll, p.index.state, s.answers), s
	}
	return xds.Union(p.addressLayers.common, p.addressLayers.namespaces[own.view], p.index.entryNames.common, p.index.entryNames.namespaces[own.view],
		p.index.base, s.members.state, s.state, own.state, own.chosen.secrets, own.calls.state, catchAll, p.index.state, s.answers, p.serviceRecords.of(own.workload)), s
}

// preload updates the hosts that the Sidecar names, and reports whether they have changed.
func (s *Selection) preload(namespace string, had Selection) (changed bool) {
	before := had.hosts
	if s.from.scope != had.from.scope {
		s.scoped, before, changed = nil, immutable.Map[mesh.Host, built]{}, true
	}
	if !s.onDemand || !s.from.scope.PreloadsAny() {
		return changed
	}
	if !had.onDemand {
		s.scoped, before = nil, immutable.Map[mesh.Host, built]{}
	}
	var next map[mesh.Host]bool
	for name := range immutable.Diff(before, s.hosts) {
		wanted := s.preloads(namespace, s.hosts.At(name))
		if wanted == s.scoped[name] {
			continue
		}
		if next == nil {
			next = make(map[mesh.Host]bool, len(s.scoped))
			maps.Copy(next, s.scoped)
		}
		if next[name] = true; !wanted {
			delete(next, name)
		}
	}
	if next != nil {
		s.scoped = next
	}
	return changed || next != nil
}

// preloads reports whether the Sidecar names a host, which may be nil.
func (s *Selection) preloads(namespace string, b *built) bool {
	if b == nil {
		return false
	}
	h := b.host.In(s.from.view)
	return s.from.scope.Preloads(namespace, h.Service.Namespace, h.Name, h.Service.LocalHost())
}

// affected reports whether anything but endpoints has changed that the selected hosts depend on.
func (s *Selection) affected(had Selection) bool {
	if s.from != had.from || s.own.workload != had.own.workload || !s.own.guard.Same(had.own.guard) || !s.eager().Same(had.eager()) {
		return true
	}
	for name, part := range s.parts {
		if b := s.hosts.At(name); s.own.chosen.hosts[name] != part.chosen || b != part.built && (b == nil || b.shapes != part.loaded.from) {
			return true
		}
	}
	for address := range immutable.Diff(had.index.owners.VIPs, s.index.owners.VIPs) {
		if _, requested := s.from.demand.Keys[address.String()]; requested {
			return true
		}
	}
	return false
}

// hostOf resolves a key of a Demand. The host is empty for an address that no host has.
func (s *Selection) hostOf(key string) (mesh.Host, netip.Addr) {
	address, err := netip.ParseAddr(key)
	if err != nil {
		return mesh.Host(key), netip.Addr{}
	}
	return s.index.owners.Host(address), address
}

// eager returns the hosts that the sidecar has without using them. The first use of an external host must not need the control
// plane, so only a sidecar with a reserve loads a ServiceEntry on demand.
func (s *Selection) eager() hostSet {
	if s.own.features.Has(feature.Reserve) && !s.index.tooManyHosts {
		return s.index.eager
	}
	return s.index.outside
}

// wanted returns the hosts that the sidecar needs, and for each whether it needs the whole host.
func (s *Selection) wanted() map[mesh.Host]bool {
	whole := maps.Collect(maps.All(s.scoped))
	for name := range s.eager().Keys() {
		whole[name] = true
	}
	for key := range s.from.demand.Keys {
		if name, _ := s.hostOf(key); name != "" {
			whole[name] = true
		}
	}
	all := map[mesh.Host]bool{}
	for _, a := range s.own.guard.Said {
		if a.Server != nil {
			all[a.Server.Server.Host] = false
		}
		if a.Shared != nil {
			all[a.Shared.Server.Host] = false
		}
		for _, host := range a.Extension.Hosts() {
			all[mesh.Host(host)] = false
		}
	}
	for name := range whole {
		if b := s.hosts.At(name); b != nil && b.host.In(s.from.view).Sees(s.from.view) {
			for target := range b.host.Targets() {
				all[target] = false
			}
		}
	}
	maps.Copy(all, whole)
	return all
}

// reselect loads the wanted hosts.
func (s *Selection) reselect(p Plan, had Selection) {
	samePlace := s.from.view == had.from.view && s.from.zone == had.from.zone
	c := newChange()
	s.parts = map[mesh.Host]*selected{}
	for name, whole := range s.wanted() {
		b, chosen := s.hosts.At(name), s.own.chosen.hosts[name]
		old := had.parts[name]
		if old == nil || !samePlace {
			old = &selected{}
		} else if old.built == b && old.chosen == chosen && old.whole == whole {
			s.parts[name] = old
			continue
		}
		part := &selected{built: b, chosen: chosen, whole: whole}
		if s.parts[name] = part; b == nil {
			continue
		}
		part.loaded = p.load(b, s.from.view, s.from.zone, old.loaded)
		resources := part.resources()
		if part.loaded.shape == old.loaded.shape && chosen == old.chosen && whole == old.whole {
			part.answer = old.answer
		} else if whole && b.host.In(s.from.view).Sees(s.from.view) {
			part.answer = answerFor(b.host, resources)
		}
		delete(resources, xds.NameTableType)
		c.swap(nil, resources)
	}
	for name, part := range had.parts {
		if s.parts[name] != part {
			c.swap(part.resources(), nil)
		}
	}
	s.state = c.apply(s.state)
	s.answer()
}

// renewEndpoints loads the selected hosts that have changed only in their endpoints.
func (s *Selection) renewEndpoints(p Plan) {
	cloned := false
	for name, old := range s.parts {
		if old.built == s.hosts.At(name) {
			continue
		}
		if !cloned {
			s.parts, cloned = maps.Clone(s.parts), true
		}
		part := *old
		part.built = s.hosts.At(name)
		part.loaded = p.load(part.built, s.from.view, s.from.zone, old.loaded)
		s.parts[name] = &part
		endpoints := part.loaded.endpoints.resources // their names belong to the shape
		if part.chosen != nil {
			endpoints = slices.Concat(endpoints, part.chosen.resources[xds.EndpointType])
		}
		s.state = s.state.Apply(xds.EndpointType, endpoints, nil)
	}
}

// resources returns the part's resources. Of two with one name, the later takes precedence.
func (part *selected) resources() map[string][]resource {
	out := part.loaded.all(part.whole)
	if part.chosen == nil {
		return out
	}
	for t, list := range part.chosen.resources {
		if part.whole || t == xds.ClusterType || t == xds.EndpointType {
			out[t] = append(out[t], list...)
		}
	}
	return out
}

// answerFor describes a host with these resources to the agent.
func answerFor(h *translate.Host, resources map[string][]resource) *resource {
	sorted := func(t string) []string { return slices.Compact(slices.Sorted(slices.Values(names(resources[t])))) }
	answer := &workloadpb.OnDemand{Host: string(h.Name), Listeners: sorted(xds.ListenerType), Routes: sorted(xds.RouteType)}
	if tables := resources[xds.NameTableType]; len(tables) > 0 && h.Outside == nil {
		answer.Names = &workloadpb.NameTable{}
		if err := tables[0].Body.UnmarshalTo(answer.Names); err != nil {
			panic(err) // translate.Names has encoded it
		}
	}
	r := onDemandResource(answer.Host, answer)
	return &r
}

// noHost answers a key for which the sidecar sees no host.
var noHost = onDemandResource("", &workloadpb.OnDemand{})

// answer describes each requested key and each preloaded host to the agent.
func (s *Selection) answer() {
	answers, answered, used := map[string]resource{}, map[mesh.Host]bool{}, map[mesh.Host]bool{}
	s.except, s.loaded = nil, nil
	for key, isUsed := range s.from.demand.Keys {
		name, address := s.hostOf(key)
		r := noHost
		if part := s.parts[name]; part != nil && part.answer != nil {
			r, answered[name] = *part.answer, true
			if isUsed {
				used[name] = true
			}
		} else if name != "" && address.IsValid() && !mesh.Virtual.Contains(address) {
			s.except = append(s.except, address) // a Service that is hidden, or left to kube-proxy
		}
		answers[key] = resource{Name: key, Version: r.Version, Body: r.Body}
	}
	for name, part := range s.parts {
		if part.answer == nil {
			continue
		}
		if s.loaded = append(s.loaded, name); !answered[name] {
			answers[string(name)] = *part.answer
		}
	}
	delete(answers, hostload.Resource) // see selectCatchAll
	delete(answers, hostload.HeadlessKey)
	s.answerExternal(answers)
	slices.Sort(s.loaded)
	slices.SortFunc(s.except, netip.Addr.Compare)
	s.used, s.answers = slices.Sorted(maps.Keys(used)), s.answers.With(xds.OnDemandType, answers)
}
