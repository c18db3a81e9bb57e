package build

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world/owners"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// claimed is an address that ServiceEntries list. Several hosts and a Service may want its listeners, so they belong to the
// address rather than to a host, in layers below all others: removing one never removes another host's.
type claimed struct {
	hosts hostSet
	// listeners has the names of the listeners, as for a host.
	listeners placed
}

// AddressWinner returns the host that callers with a view reach at an address and port, or nil. hosts are those whose
// ServiceEntries may list the address, and owner is its owner for those callers in [world.Snapshot.Owners], or nil.
func AddressWinner(hosts []*translate.Host, owner *mesh.Claim, address netip.Addr, port uint32, view string) *translate.Host {
	namespace, _, _ := strings.Cut(view, "/")
	var best *translate.Host
	for _, h := range hosts {
		h = h.In(view)
		if _, ok := h.Port(port); !ok || !h.Sees(view) || !slices.Contains(h.Outside.Claimed(), address) || owners.Beats(owner, h.Outside.Claim(), namespace) {
			continue
		}
		if best == nil || mesh.CompareClaims(namespace, h.Outside.Claim(), best.Outside.Claim()) < 0 {
			best = h
		}
	}
	return best
}

// owner returns the owner of an address and port for callers with a view, or nil.
func (p Plan) owner(address netip.Addr, port uint32, view string) *mesh.Claim {
	namespace, _, _ := strings.Cut(view, "/")
	return p.seen.Owners.Owner(address, port, owners.Client{Namespace: namespace, Scope: p.self.Scope(view)})
}

// claimants returns the built hosts whose ServiceEntries list an address, by name.
func (p Plan) claimants(address netip.Addr) []*translate.Host {
	c := p.addresses.At(address)
	if c == nil {
		return nil
	}
	var out []*translate.Host
	for _, name := range slices.Sorted(c.hosts.Keys()) {
		out = append(out, p.hosts.At(name).host)
	}
	return out
}

// addressesWon returns h at each address at which callers with a view reach one of its ports.
func (p Plan) addressesWon(h *translate.Host, port uint32, view string) []*translate.Host {
	if h.Outside == nil {
		return nil
	}
	var out []*translate.Host
	for _, address := range h.Outside.Claimed() {
		if winner := AddressWinner(p.claimants(address), p.owner(address, port, view), address, port, view); winner != nil && winner.Name == h.Name {
			out = append(out, h.At(address))
		}
	}
	return out
}

// listenAtAddresses renews the listeners of the addresses that rebuilt hosts claim or claimed, and of those with another owner.
// before are the hosts as they were.
func (st *step) listenAtAddresses(before immutable.Map[mesh.Host, built], rebuilt map[mesh.Host]bool) {
	stale := map[netip.Addr]*claimed{}
	touch := func(address netip.Addr) *claimed {
		if stale[address] == nil {
			stale[address] = &claimed{}
			if had := st.addresses.At(address); had != nil {
				*stale[address] = *had
			}
		}
		return stale[address]
	}
	for name := range rebuilt {
		if b := before.At(name); b != nil {
			for _, address := range b.host.Addresses() {
				c := touch(address)
				c.hosts = c.hosts.With(nil, name)
			}
		}
		if b := st.hosts.At(name); b != nil {
			for _, address := range b.host.Addresses() {
				c := touch(address)
				c.hosts = c.hosts.With(map[mesh.Host]*struct{}{name: present})
			}
		}
	}
	for _, address := range owners.Changed(st.old.Owners, st.new.Owners, st.addresses.Keys()) {
		if st.addresses.At(address) != nil {
			touch(address)
		}
	}
	if len(stale) == 0 {
		return
	}
	st.addresses = st.addresses.With(stale)
	changes := newEdits(nil)
	for address, c := range stale {
		m := st.buildAddress(address)
		changes.drop(&c.listeners)
		changes.put(m)
		c.listeners = placed{common: namesByType(m.common), namespaces: variants(m)}
		if c.hosts.Len() == 0 {
			st.addresses = st.addresses.With(nil, address)
		}
		for name := range c.hosts.Keys() {
			st.forgetChoices(name)
		}
	}
	st.addressLayers = changes.apply(st.addressLayers, nil)
}

// forgetChoices drops what was made of a host for callers that rules choose by labels, which includes listeners at addresses.
func (st *step) forgetChoices(name mesh.Host) {
	if b := st.labelled.At(name); b != nil {
		next := *st.hosts.At(name)
		next.chosen = &sync.Map{}
		changed := map[mesh.Host]*built{name: &next}
		st.hosts, st.labelled = st.hosts.With(changed), st.labelled.With(changed)
	}
}

// buildAddress computes the listeners of an address for all callers, and what differs for some views.
func (st *step) buildAddress(address netip.Addr) *made {
	hosts, views, ports := st.claimants(address), map[string]bool{}, map[uint32]bool{}
	for _, namespace := range st.new.Owners.Namespaces(address) {
		views[namespace] = true
	}
	for _, h := range hosts {
		for _, view := range st.namespacesOf(h) {
			views[view] = true
		}
		for _, definition := range append([]*translate.Host{h}, h.Rivals...) {
			for _, p := range definition.Ports {
				ports[p.Number] = true
			}
		}
	}
	listeners := func(view string) map[string][]resource {
		out := map[string][]resource{}
		for _, number := range slices.Sorted(maps.Keys(ports)) {
			// Routes exist only once the host has a virtual address.
			if h := AddressWinner(hosts, st.owner(address, number, view), address, number, view); h != nil && h.VIP.IsValid() {
				p, _ := h.Port(number)
				out[xds.ListenerType] = append(out[xds.ListenerType], translate.Listener(h.At(address), p, h.For(view), finder(st.hosts, view, nil)))
				st.work.Listeners++
			}
		}
		return out
	}
	m := &made{common: listeners(""), namespaces: map[string]madeVariant{}}
	for view := range views {
		if differs := cover(listeners(view), m.common); len(differs) > 0 {
			m.namespaces[view] = madeVariant{common: differs}
		}
	}
	return m
}
