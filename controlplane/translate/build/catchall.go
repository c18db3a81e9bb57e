package build

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/feature"
	"isthmus.dev/isthmus/xds/hostload"
)

// catchAll has the inputs of the listener for the connections that have none of their own.
type catchAll struct {
	self       mesh.ClusterName
	federation mesh.FederationName
	closed     bool
	dialled    *mesh.Dialled
	scope      *rule.Scope // limits dialled to its hosts; nil: nothing does
	namespace  string      // of the workload, if there is a scope
	ranges     *translate.Ranges
	features   feature.Set
}

func catchAllOf(s *world.Snapshot) catchAll {
	return catchAll{self: s.Identity.Self, federation: s.Identity.Federation, closed: s.Mesh != nil && s.Mesh.Closed, dialled: s.Dialled}
}

// catchAllFor adds a Sidecar's outbound policy, the address ranges of a view, and the owners of endpoints for a namespace.
func (p Plan) catchAllFor(own *Own, namespace string) catchAll {
	c := catchAllOf(p.seen)
	c.ranges, c.features = p.rangesFor(own.view, own.workload), own.features&feature.IPv6
	if dialled := p.seen.Owners.Dialled[namespace]; dialled != nil {
		c.dialled = dialled
	}
	if scope := p.self.Scope(own.view); scope != nil && scope.Closed != nil {
		if c.closed = *scope.Closed; c.closed {
			c.scope, c.namespace = scope, namespace
		}
	}
	return c
}

// visible returns the headless endpoints that the sidecar may reach.
func (c catchAll) visible() *mesh.Dialled {
	switch {
	case c.dialled == nil:
		return &mesh.Dialled{}
	case c.scope == nil:
		return c.dialled
	}
	return &mesh.Dialled{Ports: slices.DeleteFunc(slices.Clone(c.dialled.Ports), func(p mesh.DialledPort) bool {
		return !c.scope.ShowsTo(c.namespace, p.Service.Namespace, p.Service.LocalHost())
	})}
}

// listener describes the listener, with the headless endpoints d.
func (c catchAll) listener(d *mesh.Dialled) translate.OnDemand {
	return translate.OnDemand{Self: c.self, Federation: c.federation, Closed: c.closed, Dialled: d, Ranges: c.ranges, Features: c.features}
}

// catchAlls is what the sidecars with one catchAll share. Each part is translated at its first use.
type catchAlls struct {
	dialled *mesh.Dialled
	hosts   map[mesh.ServiceName]mesh.Host // of dialled
	// plain is the listener of a sidecar whose agent cannot load hosts.
	plain func() xds.State
	// table and unloaded give the headless endpoints to the agent and to Envoy.
	table    func() resource
	unloaded func() *translate.Ranges
	// variants has the resources of each catchAllVariant.
	variants cache
}

func (p Plan) catchAlls(c catchAll) *catchAlls {
	shared, ok := p.index.catchAlls.Load(c)
	if !ok {
		d, hosts := c.visible(), map[mesh.ServiceName]mesh.Host{}
		for _, port := range d.Ports {
			hosts[port.Service] = port.Service.LocalHost()
		}
		shared, _ = p.index.catchAlls.LoadOrStore(c, &catchAlls{
			dialled: d, hosts: hosts,
			plain: sync.OnceValue(func() xds.State {
				return xds.State{}.Apply(xds.ListenerType, []resource{c.listener(d).Plain()}, nil)
			}),
			table:    sync.OnceValue(func() resource { return headlessTable(d, c.features) }),
			unloaded: sync.OnceValue(func() *translate.Ranges { return translate.UnloadedEndpoints(d) }),
		})
	}
	return shared.(*catchAlls)
}

func headlessTable(d *mesh.Dialled, features feature.Set) resource {
	table := hostload.Headless{}
	for _, p := range d.Ports {
		for _, address := range p.Addresses {
			if address.Is4() || features.Has(feature.IPv6) { // any other sidecar's pod rejects IPv6
				table.Add(string(p.Service.LocalHost()), netip.AddrPortFrom(address, uint16(p.Target)))
			}
		}
	}
	data, err := json.Marshal(table)
	if err != nil {
		panic(err) // it has only strings and bytes
	}
	return onDemandResource(hostload.HeadlessKey, &workloadpb.OnDemand{Headless: data})
}

// catchAllVariant has the other inputs of the listener of a sidecar whose agent can load hosts.
type catchAllVariant struct {
	load, entries, byHost bool
	// headless is set if the agent can load headless Services, and allHeadless if the sidecar gets them all.
	headless, allHeadless bool
}

// selectedCatchAll is the catch-all listener of one sidecar, with its inputs.
type selectedCatchAll struct {
	shared       *catchAlls
	variant      catchAllVariant
	except, pods []netip.Addr
	translated   *translated
	state        xds.State
}

// selectCatchAll returns the catch-all listener and the way through the agent. load is whether the listener uses that way.
func (p Plan) selectCatchAll(s *Selection, namespace string, demand *Demand, load bool) xds.State {
	v := catchAllVariant{
		load: load, entries: p.index.external.entryVIPs > 0, byHost: p.self.Protocols.RouteByHost && demand.Keys[hostload.Resource],
		headless: demand.Keys[hostload.HeadlessKey],
	}
	v.allHeadless = !v.headless || demand.AllHeadless || p.seen.Mesh != nil && p.seen.Mesh.LoadAllHosts
	next, c := selectedCatchAll{shared: p.catchAlls(s.own.rest), variant: v, except: s.except}, &s.catchAll
	if s.headless = nil; v.headless && len(next.shared.dialled.Ports) > 0 {
		s.headless = p.headlessFor(s, namespace, next.shared.hosts)
		next.pods = p.podsOf(s.headless)
	}
	if c.shared != next.shared || c.variant != v || !slices.Equal(c.except, next.except) || !slices.Equal(c.pods, next.pods) {
		key := sight{view: fmt.Sprint(v, next.except, next.pods)}
		next.translated = next.shared.variants.get(key, func() []resource { return p.translateCatchAll(s.own.rest, &next) })
		edits := newChange()
		for _, r := range next.translated.resources {
			edits.put(r.Body.TypeUrl, r)
		}
		next.state = edits.apply(xds.State{})
		*c = next
	}
	if v.byHost {
		return xds.Union(c.state, p.byHostState(s.own.view, s.own.rest.closed))
	}
	return c.state
}

func (p Plan) translateCatchAll(from catchAll, c *selectedCatchAll) (out []resource) {
	o := from.listener(c.shared.dialled)
	o.Except, o.Entries, o.ByHost, o.NamedPorts = c.except, c.variant.entries, c.variant.byHost, p.index.byHost.ports
	if c.variant.load {
		o.Load = p.index.ranges
	}
	if c.variant.headless {
		o.Loaded, out = dialledAt(o.Dialled, c.pods), []resource{c.shared.table()}
	}
	if !c.variant.allHeadless {
		o.Dialled, o.Unloaded = o.Loaded, c.shared.unloaded()
	}
	for _, list := range o.Resources() {
		out = append(out, list...)
	}
	return out
}

// headlessFor returns the headless Services that a sidecar has requested, that its Sidecar names, or that select it, sorted.
// The members of a StatefulSet therefore need no control plane to reach each other.
func (p Plan) headlessFor(s *Selection, namespace string, all map[mesh.ServiceName]mesh.Host) []mesh.Host {
	own, out := &s.own, slices.Clone(s.requestedHeadless)
	add := func(name mesh.Host) {
		if p.hasHeadless(name) {
			out = append(out, name)
		}
	}
	if scope := p.self.Scope(own.view); scope.PreloadsAny() {
		for service, host := range all {
			if scope.Preloads(namespace, service.Namespace, host) {
				add(host)
			}
		}
	}
	if own.serving != nil {
		for _, service := range own.serving.Services {
			add(service.Name.LocalHost())
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// requestedHeadless returns the headless Services among the keys of a demand.
func (p Plan) requestedHeadless(demand *Demand) (out []mesh.Host) {
	for key := range demand.Keys {
		if p.hasHeadless(mesh.Host(key)) {
			out = append(out, mesh.Host(key))
		}
	}
	return out
}

func (p Plan) hasHeadless(name mesh.Host) bool {
	b := p.hosts.At(name)
	return b != nil && isHeadless(b.host)
}

// podsOf returns the addresses of headless Services, sorted.
func (p Plan) podsOf(hosts []mesh.Host) (out []netip.Addr) {
	for _, name := range hosts {
		for _, w := range p.hosts.At(name).host.Exporters[0].Backends.Instances {
			out = append(out, w.Address, cmp.Or(w.SecondAddress, w.Address))
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}

// dialledAt returns the endpoints at some sorted addresses. They may be filed under another Service that has the same pods.
func dialledAt(d *mesh.Dialled, addresses []netip.Addr) *mesh.Dialled {
	out := &mesh.Dialled{}
	for _, p := range d.Ports {
		all := p.Addresses
		p.Addresses = nil
		for _, address := range all {
			if _, found := slices.BinarySearchFunc(addresses, address, netip.Addr.Compare); found {
				p.Addresses = append(p.Addresses, address)
			}
		}
		if p.Addresses != nil {
			out.Ports = append(out.Ports, p)
		}
	}
	return out
}
