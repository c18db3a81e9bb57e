package build

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/eligibility"
	"isthmus.dev/isthmus/xds"
)

// step is one Advance under way.
type step struct {
	Plan
	old, new *world.Snapshot
	edits    *edits
	// endpoints are hosts of which nothing but endpoints changed; whole those to be translated, some of them new or gone.
	endpoints map[mesh.Host]bool
	whole     map[mesh.Host]bool
	// done are the hosts that the step has replaced or removed; rebuilt are those that changed in more than their endpoints.
	done, rebuilt map[mesh.Host]bool
	// everyHost is set if something has changed that any host may depend on.
	everyHost bool
	// views, unless empty, are the only ones for which hosts are placed.
	views []string
}

// membership renews what follows from the federation document, and from what counts for the whole mesh.
func (st *step) membership() {
	st.everyHost = !onlyExempted(st.old, st.new) || !sameSelf(st.old.Identity, st.new.Identity)
	if st.everyHost || st.old.Identity != st.new.Identity {
		self := selfOf(st.new)
		st.self, st.everyHost = self, st.everyHost || self != st.self
	}
	if st.everyHost {
		st.epoch = &epoch{}
	}
	if st.old.Identity == st.new.Identity {
		return
	}
	st.edits.common.swapMembers(st.old.Identity, st.new.Identity, translate.Common)
	st.edits.common.putBundle(st.new.Identity)
}

// renewDialled keeps the Envoy cluster for headless endpoints while there are any.
func (st *step) renewDialled() {
	switch id := st.new.Identity; {
	case st.old.Identity == id && (st.old.Dialled == nil) == (st.new.Dialled == nil):
	case st.new.Dialled == nil:
		st.edits.common.remove(xds.ClusterType, translate.Dialled)
	default:
		st.edits.common.put(xds.ClusterType, translate.DialledCluster(mesh.TrustDomainOf(id.Self, id.Federation)))
	}
}

// mark finds the hosts that changed.
func (st *step) mark() {
	st.endpoints, st.whole = map[mesh.Host]bool{}, map[mesh.Host]bool{}
	behind := st.behind.Edit()
	changed := func(host mesh.Host) {
		for _, name := range st.withGlobalName(host) {
			behind.Put(name, present)
		}
	}
	if st.everyHost {
		for name := range st.new.Services.Keys() {
			changed(name.LocalHost())
		}
		for name := range st.new.Imports.Keys() {
			changed(name.ClusterSetHost())
		}
		for host := range st.hosts.Keys() {
			changed(host)
		}
	}
	for name := range immutable.Diff(st.old.Services, st.new.Services) {
		changed(name.LocalHost())
	}
	for name := range immutable.Diff(st.old.Imports, st.new.Imports) {
		for _, host := range st.withGlobalName(name.ClusterSetHost()) {
			if b := st.hosts.At(host); b != nil {
				if h := st.make(host); h != nil && sameShape(b.host, h) {
					st.endpoints[host] = true
					continue
				}
			}
			behind.Put(host, present)
		}
	}
	for name := range immutable.Diff(st.old.Global, st.new.Global) {
		changed(name.LocalHost())
	}
	for host := range immutable.Diff(st.old.VIPs, st.new.VIPs) {
		if name, ok := mesh.ServiceOfPodHost(host); ok {
			host = name.ClusterSetHost()
		}
		changed(host)
	}
	for name := range immutable.Diff(st.old.ClusterSetIPs, st.new.ClusterSetIPs) {
		changed(name.ClusterSetHost())
	}
	for name := range immutable.Diff(st.old.Lingering, st.new.Lingering) {
		changed(name.LocalHost())
		changed(name.ClusterSetHost())
	}
	for host := range immutable.Diff(st.old.Rules, st.new.Rules) {
		changed(host)
	}
	for name := range immutable.Diff(st.old.Backends, st.new.Backends) {
		st.endpoints[name.LocalHost()] = true
		if i := st.new.Imports.At(name); i != nil && i.Exporter(st.self.Cluster) != nil {
			st.endpoints[name.ClusterSetHost()] = true
		}
	}
	st.markRoutesOnly(changed)
	st.markSplits(changed)
	st.markNamespaces(changed)
	st.markReachability(changed)
	st.behind = behind.Map()
}

// withGlobalName returns a host, and the local name too if that is made from it.
func (st *step) withGlobalName(host mesh.Host) []mesh.Host {
	if st.new.Global.Len() > 0 {
		if name, set := mesh.ServiceOf(host); set && st.new.Global.At(name) != nil {
			return []mesh.Host{host, name.LocalHost()}
		}
	}
	return []mesh.Host{host}
}

// take chooses which hosts are translated now, at most so many, or all for 0: those first whose rules name no other, which
// may be named by the rest. It looks at a bounded number of them too.
func (st *step) take(most int) {
	behind, later := st.behind.Edit(), st.later.Edit()
	looked := 0
	for host := range st.behind.Keys() {
		if most > 0 && (len(st.whole) == most || looked == looks*most) {
			break
		}
		looked++
		behind.Drop(host)
		if h := st.make(host); h != nil && len(h.Targets()) > 0 {
			later.Put(host, present)
		} else {
			later.Drop(host)
			st.whole[host] = true
		}
	}
	st.behind, st.later = behind.Map(), later.Map()
	if st.behind.Len() > 0 {
		return
	}
	var due []mesh.Host
	for host := range st.later.Keys() {
		if most > 0 && len(st.whole) == most {
			break
		}
		due = append(due, host)
		st.whole[host] = true
	}
	st.later = st.later.With(nil, due...)
}

// looks is how many hosts are looked at for one that is translated. To look takes a thirtieth of the time.
const looks = 16

// renewHosts replaces the hosts that were taken, those whose endpoints changed, and those whose rules name a host that has
// changed. It translates none of them.
func (st *step) renewHosts() {
	before, hosts, referrers := st.hosts, st.hosts.Edit(), st.referrers.Edit()
	rebuild, relist := map[mesh.Host]bool{}, map[mesh.Host]bool{}
	for host := range st.endpoints {
		if _, known := hosts.Get(host); known && !st.whole[host] {
			st.replace(hosts, referrers, host, rebuild, relist)
		}
	}
	for host := range st.whole {
		st.replace(hosts, referrers, host, rebuild, relist)
	}
	st.hosts, st.referrers = hosts.Map(), referrers.Map()
	for _, changed := range []map[mesh.Host]bool{rebuild, relist} { // a referrer can have variants with a target's endpoints
		for host := range maps.Clone(changed) {
			if of := st.referrers.At(host); of != nil {
				for referrer := range of.Keys() {
					changed[referrer] = true
				}
			}
		}
	}
	maps.Copy(relist, rebuild)
	done, labelled := st.hosts.Edit(), st.labelled.Edit()
	for host := range relist {
		b := st.hosts.At(host)
		if b == nil || b.host == nil {
			done.Drop(host)
			labelled.Drop(host)
			continue
		}
		next := st.renewed(b, rebuild[host])
		done.Put(host, next)
		if next.chosen == nil {
			labelled.Drop(host)
		} else if next.chosen != b.chosen {
			labelled.Put(host, next)
		}
	}
	st.hosts, st.labelled = done.Map(), labelled.Map()
	st.trackRanges(relist)
	st.listenAtAddresses(before, rebuild)
	st.rebuilt, st.done = rebuild, relist
}

// renewed returns a host without what is cached of its endpoints, and with reshaped set without anything that is cached.
func (st *step) renewed(b *built, reshaped bool) *built {
	h, targets := b.host, b.host.Targets()
	group := []*translate.Host{h}
	for target := range targets {
		if to := st.hosts.At(target); to != nil && to.host != nil {
			group = append(group, to.host)
		}
	}
	next := &built{host: h, shapes: b.shapes, endpoints: &cache{}, varies: translate.VariesByClient(group...)}
	if reshaped {
		next.shapes = &cache{}
	}
	switch ownEndpoints := next.varies || slices.ContainsFunc(group, (*translate.Host).Selects); {
	case ownEndpoints || h.Labelled() && (reshaped || b.varies):
		next.chosen = &sync.Map{}
	case h.Labelled():
		next.chosen = b.chosen
	}
	return next
}

// replace puts the present form of a host in the place of the one that was built, and notes what follows: all of it is to
// be built again, or its endpoints alone. A host that is gone keeps its entry, without a host, until its resources are
// removed.
func (st *step) replace(hosts *immutable.Edit[mesh.Host, built], referrers *immutable.Edit[mesh.Host, hostSet], name mesh.Host, rebuild, relist map[mesh.Host]bool) {
	old, known := hosts.Get(name)
	h := st.make(name)
	switch {
	case h == nil && !known:
		return
	case h != nil && known && old.host != nil && sameShape(old.host, h) && sameRetries(old.host, h):
		relist[name] = true
	default:
		rebuild[name] = true
	}
	next := built{}
	if known {
		next = *old
	}
	next.host, next.endpoints = h, &cache{}
	hosts.Put(name, &next)
	var before, after map[mesh.Host]bool
	if known && old.host != nil {
		before = old.host.Targets()
	}
	if h != nil {
		after = h.Targets()
	}
	for target := range before {
		if !after[target] {
			refer(referrers, target, nil, name)
		}
	}
	for target := range after {
		if !before[target] {
			refer(referrers, target, map[mesh.Host]*struct{}{name: present})
		}
	}
}

func refer(referrers *immutable.Edit[mesh.Host, hostSet], target mesh.Host, put map[mesh.Host]*struct{}, drop ...mesh.Host) {
	var of hostSet
	if had, ok := referrers.Get(target); ok {
		of = *had
	}
	if of = of.With(put, drop...); of.Len() == 0 {
		referrers.Drop(target)
		return
	}
	referrers.Put(target, &of)
}

// make gives the present form of a host; nil if there is none.
func (st *step) make(host mesh.Host) *translate.Host { return anyHost(st.new, st.self, host) }

// Host is a host as the resources of its outbound side are made of it; nil if a snapshot has none of that name.
func Host(s *world.Snapshot, host mesh.Host) *translate.Host { return makeHost(s, selfOf(s), host) }

// selfOf is this cluster as the hosts of a snapshot see it.
func selfOf(s *world.Snapshot) translate.Self {
	self := translate.Self{Root: s.Root(), Scopes: s.Scopes}
	if s.Identity != nil {
		self = translate.SelfOf(s.Identity, s.Root(), s.Scopes)
	}
	self.Localities, self.Domain, self.Stack = s.Mesh.LocalityDefaults(), s.Mesh.Domain(), s.Mesh.Stack()
	if roots := s.Roots(); len(roots) > 1 {
		self.SecondRoot = roots[1]
	}
	if s.Mesh != nil {
		self.TrustDomainAliases, self.FailureDetection = strings.Join(s.Mesh.Aliases, " "), s.Mesh.FailureDetection
	}
	self.Paths, self.Protocols = s.Mesh.PathNormalization(), s.Mesh.ProtocolSettings()
	self.Lax = !s.StrictGuards()
	return self
}

func makeHost(s *world.Snapshot, self translate.Self, host mesh.Host) *translate.Host {
	name, set := mesh.ServiceOf(host)
	if !set && s.Global.At(name) != nil {
		return translate.GlobalHost(localHost(s, self, name), makeHost(s, self, name.ClusterSetHost()), s.VIP(host))
	}
	if !set {
		return localHost(s, self, name)
	}
	if i := s.Imports.At(name); i != nil {
		h := translate.SetHost(self, i, s.Backends.At(name), s.Lingering.At(name), s.Rules.At(host), s.VIP(host), s.Identity)
		var exported *mesh.Service
		if own := i.Exporter(self.Cluster); own != nil {
			exported, h.NotGlobal = own.Local, notGlobal(own.Local)
		}
		h.Audience = s.Mesh.Defaults().Audience(name.Namespace, exported)
		h.HostOwners = s.Mesh.Owners()
		h.Splits = splitsOf(s, h)
		if h.Headless {
			h.Pods = translate.HeadlessPods(h, s.VIP)
		} else if address := s.ClusterSetIPs.At(name); address != nil {
			h.ClusterSetIP = *address
		}
		return h
	}
	return nil
}

// localHost makes the host of a Service, or of a ServiceEntry with its rivals; nil if there is none.
func localHost(s *world.Snapshot, self translate.Self, name mesh.ServiceName) *translate.Host {
	service, host := s.Services.At(name), name.LocalHost()
	if service == nil {
		return nil
	}
	h := translate.LocalHost(self, service, s.Backends.At(name), s.Lingering.At(name), s.Rules.At(host), s.VIP(host))
	if service.Headless { // routes that preceded the Service leave a virtual IP, which must not replace the pods in DNS
		h.VIP = netip.Addr{}
	}
	h.HostOwners = s.Mesh.Owners()
	h.Splits = splitsOf(s, h)
	if service.Outside == nil {
		h.Audience = s.Mesh.Defaults().Audience(name.Namespace, service)
		h.NotGlobal, h.NamespaceNotGlobal = notGlobal(service), service.Global == nil && namespaceNotGlobal(s, name.Namespace)
		return h
	}
	for _, rival := range service.Outside.Rivals {
		h.Rivals = append(h.Rivals, localHost(s, self, rival))
	}
	return h
}

// sameRetries reports whether a change of endpoints leaves the retry policies of a host's routes as they are. It is not part of
// sameShape, because endpoint changes must not wait among the other changes.
func sameRetries(a, b *translate.Host) bool {
	ready := func(e *translate.Exporter, port uint32) int {
		of := eligibility.Exporter{Exporter: &e.Exporter, Backends: e.Backends, Port: port, HasBridge: a.HasBridge(e.Cluster)}
		return eligibility.Ready(of, nil)
	}
	return len(a.Exporters) < 2 || slices.EqualFunc(a.Exporters, b.Exporters, func(x, y translate.Exporter) bool {
		return x.Withdrawn == y.Withdrawn && eligibility.SpansZones(x.Backends) == eligibility.SpansZones(y.Backends) &&
			!slices.ContainsFunc(x.Ports, func(port uint32) bool { return ready(&x, port) != ready(&y, port) })
	})
}
