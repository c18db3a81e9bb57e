package translate

import (
	"cmp"
	"net/netip"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// GlobalHost returns a local name that also reaches the other clusters of its clusterset name, set. It keeps its own addresses,
// ports and Envoy clusters, so that the setting changes no listener. This cluster is its first exporter, even without an export.
//
// local is nil if this cluster has no such Service. DNS then returns the address of set. vip is the one that a deleted Service
// retains for a while, if any.
func GlobalHost(local, set *Host, vip netip.Addr) *Host {
	set = set.inMeshClusters()
	if local == nil {
		h := *set
		h.Name, h.ClusterSet, h.Global = set.Service.LocalHost(), false, true
		h.VIP, h.ClusterSetIP, h.Alias = vip, netip.Addr{}, cmp.Or(set.ClusterSetIP, set.VIP)
		return &h
	}
	h, own := *local, local.Exporters[0]
	h.Global, h.Owner, h.Lingering = true, set.Owner, set.Lingering
	h.Rules, h.Producers, h.Splits = set.Rules, set.Producers, set.Splits
	if exported := set.exporter(h.Self.Cluster); exported != nil {
		own, h.OwnPods = *exported, set.OwnPods
		own.Ports = local.Exporters[0].Ports // including those on which it disagrees with the owner
	} else {
		h.OwnPods = local.hasPods()
	}
	h.Exporters = []Exporter{own}
	for _, e := range set.Exporters {
		if e.Remote != nil {
			e.Ports = nil
			for _, there := range h.Self.ports(e.Remote.Ports) {
				if here, ok := local.Port(there.Number); ok && compatible(here, there) {
					e.Ports = append(e.Ports, there.Number)
				}
			}
			h.Exporters = append(h.Exporters, e)
		}
	}
	return &h
}

// inMeshClusters returns a clusterset name without the endpoints and the rules of the members that meshClusters omits.
func (h *Host) inMeshClusters() *Host {
	omitted := func(c mesh.ClusterName) bool {
		return c != h.Self.Cluster && !h.Localities.Boundaries.ServesGlobalNames(string(c))
	}
	outside := func(e Exporter) bool { return omitted(e.Cluster) }
	if !slices.ContainsFunc(h.Exporters, outside) {
		return h
	}
	out := *h
	out.Exporters = slices.DeleteFunc(slices.Clone(h.Exporters), outside)
	out.Producers = slices.DeleteFunc(slices.Clone(h.Producers), func(p *rule.Producer) bool { return omitted(p.Cluster) })
	if omitted(h.Owner) { // a name is global only while an exporter remains
		out.Owner, out.Yields = out.Exporters[0].Cluster, false
	}
	return &out
}

// compatible reports whether the traffic for one port can go to another. A port without a declared protocol accepts requests too.
func compatible(a, b mesh.Port) bool { return a.Protocol == b.Protocol || a.Detect || b.Detect }

// staysLocal reports whether a DestinationRule keeps a global name from other clusters, whose gateways accept only mTLS.
func (h *Host) staysLocal(rules rule.Effective, p mesh.Port, destination string) bool {
	return h.Global && h.SkipsMTLS(rules.Settings(p.Number, subsetOf(destination), h.Self.Cluster))
}
