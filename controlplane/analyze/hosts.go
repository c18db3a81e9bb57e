package analyze

import (
	"net/netip"
	"slices"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// hostIndex has the hosts of a snapshot as the translator builds them.
type hostIndex struct {
	definitions cache[mesh.Host, *definitions]
	views       cache[hostIn, *translate.Host]
	rules       cache[rulesKey, rule.Effective]
	assumed     cache[mesh.Host, *translate.Host]
	routesOnly  cache[mesh.Host, *translate.Host]
	covered     lazy[map[mesh.Host][]mesh.Host]
	bySubset    cache[mesh.Host, *rule.Traffic]
	claimants   cache[netip.Addr, []*translate.Host]
	winners     cache[addressIn, *translate.Host]
}

type hostIn struct {
	host      mesh.Host
	namespace string
}

type rulesKey struct {
	host      *translate.Host
	namespace string
}

type addressIn struct {
	address   netip.Addr
	port      uint32
	namespace string
}

// definitions are a host and its rivals. The maps are filled only for the hosts of ServiceEntries.
type definitions struct {
	oldest      *translate.Host
	byEntry     map[mesh.ObjectName]*translate.Host
	byNamespace map[string][]*translate.Host // oldest first
}

func (z *Analyzer) definitionsOf(name mesh.Host) *definitions {
	return z.hosts.definitions.get(name, func() *definitions {
		d := &definitions{oldest: build.Host(z.snapshot, name)}
		if d.oldest == nil {
			return d
		}
		all := append([]*translate.Host{d.oldest}, d.oldest.Rivals...)
		for _, h := range all {
			h.Ports = slices.Clone(h.Ports)
			for i, p := range h.Ports {
				h.Ports[i] = z.effective(p)
			}
		}
		if d.oldest.Outside == nil {
			return d
		}
		d.byEntry, d.byNamespace = map[mesh.ObjectName]*translate.Host{}, map[string][]*translate.Host{}
		for _, h := range all {
			d.byEntry[h.Outside.Object] = h
			for _, merged := range h.Outside.Merged {
				d.byEntry[merged] = h
			}
			d.byNamespace[h.Outside.Object.Namespace] = append(d.byNamespace[h.Outside.Object.Namespace], h)
		}
		return d
	})
}

// hostIn returns a host as the clients in a namespace see it, or nil.
func (z *Analyzer) hostIn(name mesh.Host, namespace string) *translate.Host {
	return z.hosts.views.get(hostIn{name, namespace}, func() *translate.Host {
		d := z.definitionsOf(name)
		// A namespace's own entry wins, so those of all other namespaces need no comparison.
		if own := d.byNamespace[namespace]; len(own) == 1 && own[0].Sees(namespace) && namespace != mesh.SystemNamespace {
			return own[0]
		}
		return d.oldest.In(namespace)
	})
}

// rulesFor returns what governs a host for the clients in a namespace.
func (z *Analyzer) rulesFor(h *translate.Host, namespace string) rule.Effective {
	return z.hosts.rules.get(rulesKey{h, namespace}, func() rule.Effective { return h.For(namespace) })
}

// lookup returns how the clients in a namespace resolve hosts.
func (z *Analyzer) lookup(namespace string) translate.Lookup {
	return func(name mesh.Host) (*translate.Host, rule.Effective) {
		if h := z.hostIn(name, namespace); h != nil {
			return h, z.rulesFor(h, namespace)
		}
		return z.routesOnly(name), rule.Effective{}
	}
}

// assumedHost stands in for a host that the snapshot does not define. It has the host's rules, but no ports or endpoints.
func (z *Analyzer) assumedHost(name mesh.Host) *translate.Host {
	return z.hosts.assumed.get(name, func() *translate.Host {
		service, _ := mesh.ServiceOf(name)
		h := &translate.Host{Host: rule.Host{Name: name, Service: service, Rules: z.rulesCovering(name), Root: z.snapshot.Root(), OwnPods: true}}
		h.HostOwners = z.snapshot.Mesh.Owners()
		if roots := z.snapshot.Roots(); len(roots) > 1 {
			h.SecondRoot = roots[1]
		}
		return h
	})
}

// addressWinner returns the host that clients in a namespace reach at a ServiceEntry's address and port, or nil.
func (z *Analyzer) addressWinner(address netip.Addr, port uint32, namespace string) *translate.Host {
	claimants := z.hosts.claimants.get(address, func() (out []*translate.Host) {
		seen := map[mesh.Host]bool{}
		for _, entry := range z.snapshot.EntriesFor(address.String()) {
			name := entry.Name.LocalHost()
			if h := z.definitionsOf(name).oldest; h != nil && !seen[name] {
				seen[name], out = true, append(out, h)
			}
		}
		return out
	})
	return z.hosts.winners.get(addressIn{address, port, namespace}, func() *translate.Host {
		hosts := claimants
		if len(hosts) == 1 {
			hosts = []*translate.Host{z.hostIn(hosts[0].Name, namespace)}
		}
		return build.AddressWinner(hosts, z.addressOwner(address, port, namespace), address, port, namespace)
	})
}

// effective returns a port as this cluster's proxies treat it.
func (z *Analyzer) effective(p mesh.Port) mesh.Port {
	p.Detect = p.Detect && !z.snapshot.Mesh.ProtocolSettings().NoDetection
	return p
}

// host returns a host as clients in the analyzed object's namespace see it, or nil.
func (a *analysis) host(name mesh.Host) *translate.Host { return a.hostIn(name, a.object.Namespace) }
