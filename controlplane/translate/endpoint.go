package translate

import (
	"cmp"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/protobuf/reflect/protoreflect"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
)

// socketMatch is the name under which Envoy looks for what chooses the transport socket of an endpoint.
const socketMatch = "envoy.transport_socket_match"

// clusterKey is the key of what chooses it: the cluster that an endpoint is in.
const clusterKey = "cluster"

// candidate is one endpoint with the rank it has before priorities are numbered.
type candidate struct {
	from     *Exporter
	rank     rank
	locality mesh.Locality
	cluster  mesh.ClusterName
	name     string // of the instance, or the slot
	share    uint32 // of its place, where places have shares
	endpoint *endpointv3.LbEndpoint
}

// rank orders endpoints by preference; equal ranks share a priority. The order is by distance, then by region, then
// by name: within the cluster the client's zone if it is preferred, then the rest; then other clusters, the client's region (or the
// one a rule names for fail-over) first, one priority each. Clusters that the control plane has lost follow all others,
// in the same order. By default they are not withdrawn, because only their control plane may be down.
type rank struct {
	lost     bool
	distance int
	cluster  mesh.ClusterName
}

// Distances of rank.
const (
	sameZone = iota
	sameCluster
	sameRegion
	failoverRegion
	elsewhere
)

func (r rank) compare(o rank) int {
	if r.lost != o.lost {
		if r.lost {
			return 1
		}
		return -1
	}
	return cmp.Or(cmp.Compare(r.distance, o.distance), cmp.Compare(r.cluster, o.cluster))
}

// rankOf an endpoint of e in zone, for a client in zone from.
func (h *Host) rankOf(e *Exporter, zone, from string, lb *rule.Locality) rank {
	r := h.distanceOf(e, zone, from, lb)
	r.lost = e.Lost
	return r
}

func (h *Host) distanceOf(e *Exporter, zone, from string, lb *rule.Locality) rank {
	switch self := h.Self; {
	case lb != nil && lb.Disabled:
		return rank{}
	case lb != nil && len(lb.Priority) > 0:
		return rank{distance: lb.Behind(self.Cluster, mesh.Locality{Region: self.Region, Zone: from}, e.Cluster, mesh.Locality{Region: e.Region, Zone: zone})}
	case e.Cluster == self.Cluster && zone == from && zone != "" && lb.PrefersZone():
		return rank{distance: sameZone}
	case e.Cluster == self.Cluster:
		return rank{distance: sameCluster}
	case e.Region == self.Region:
		return rank{distance: sameRegion, cluster: e.Cluster}
	case lb != nil && lb.Failover[self.Region] == e.Region && e.Region != "":
		return rank{distance: failoverRegion, cluster: e.Cluster}
	}
	return rank{distance: elsewhere, cluster: e.Cluster}
}

// Endpoints are the load assignments of one port and subset of a host, for clients in each of zones. Endpoints that are
// known not to answer are left out; priorities have no gaps. Zones differ in the order of endpoints only, which are made once;
// those that have no endpoint nearer than others share one assignment. Of a host in parts there is one for each part.
func Endpoints(h *Host, p mesh.Port, subset string, rules rule.Effective, zones []string) [][]xds.Resource {
	if h.Plain() && h.Outside.Resolution != mesh.Static {
		return make([][]xds.Resource, len(zones)) // they are in the Envoy cluster
	}
	p = p.ForRequests()
	name := ClusterName(p.Number, subset, h.Name)
	said := rules.Settings(p.Number, subset, h.Self.Cluster)
	all, lb := candidates(h, p, subset, rules), said.Order(p.Protocol.IsHTTP())
	if said.Hashed(p.Protocol.IsHTTP()) && h.ClusterSet {
		h.sameRing(all)
	}
	parts := h.Parts(rules, p, subset)
	if parts == nil {
		return h.assignments(name, all, lb, zones, h.failsOver())
	}
	out := make([][]xds.Resource, len(zones))
	for _, c := range parts {
		of := slices.DeleteFunc(slices.Clone(all), func(e candidate) bool { return e.cluster != c })
		for i, r := range h.assignments(PartName(name, c), of, lb, zones, c == h.Self.Cluster) {
			out[i] = append(out[i], r...)
		}
	}
	return out
}

// failsOver reports whether both this cluster and another one export the host.
func (h *Host) failsOver() bool {
	return len(h.Exporters) > 1 && slices.ContainsFunc(h.Exporters, func(e Exporter) bool { return e.Local != nil })
}

// assignments is one assignment of these endpoints for each zone.
//
// With reserve, a preferred zone keeps priority 0 while it has no endpoint. Envoy remembers the priorities that a request
// has tried by number. If the rest of the cluster moved up to 0 when the zone's last endpoint is removed, a request that
// had just failed there would skip the rest of the cluster.
func (h *Host) assignments(name string, all []candidate, lb *rule.Locality, zones []string, reserve bool) [][]xds.Resource {
	type layout struct {
		ranked    []candidate
		emptyZone bool
	}
	out, layouts := make([][]xds.Resource, 0, len(zones)), make([]layout, 0, len(zones))
	for _, zone := range zones {
		l := layout{ranked: h.ranked(all, lb, zone)}
		l.emptyZone = reserve && zone != "" && lb.PrefersZone() && len(l.ranked) > 0 && l.ranked[0].rank.distance != sameZone
		if i := slices.IndexFunc(layouts, func(o layout) bool { return o.emptyZone == l.emptyZone && sameOrder(o.ranked, l.ranked) }); i >= 0 {
			out = append(out, out[i])
		} else {
			cla := assignment(name, l.ranked)
			if l.emptyZone {
				prependEmptyPriority(cla)
			}
			out = append(out, []xds.Resource{resource(name, cla)})
		}
		layouts = append(layouts, l)
	}
	return out
}

// prependEmptyPriority moves all endpoints down by one priority.
func prependEmptyPriority(cla *endpointv3.ClusterLoadAssignment) {
	for _, group := range cla.Endpoints {
		group.Priority++
	}
	cla.Endpoints = slices.Insert(cla.Endpoints, 0, &endpointv3.LocalityLbEndpoints{})
}

// ranked are endpoints as clients in a zone prefer them.
func (h *Host) ranked(all []candidate, lb *rule.Locality, zone string) []candidate {
	out := slices.Clone(all)
	for i := range out {
		out[i].rank = h.rankOf(out[i].from, out[i].locality.Zone, zone, lb)
	}
	if to := lb.Shares(mesh.Locality{Region: h.Self.Region, Zone: zone}); to != nil {
		// A mesh-wide distribution also covers hosts that have no endpoint in its localities. They keep the default order.
		if shared := distributed(out, to); len(shared) > 0 || !lb.Inherited {
			out = shared
		}
	}
	order(out)
	return out
}

// order sorts candidates as an assignment has them.
func order(all []candidate) {
	slices.SortStableFunc(all, func(a, b candidate) int {
		return cmp.Or(a.rank.compare(b.rank), cmp.Compare(a.cluster, b.cluster),
			cmp.Compare(a.locality.Region, b.locality.Region), cmp.Compare(a.locality.Zone, b.locality.Zone))
	})
}

// sameOrder tells whether two orders of the same candidates give the same assignment: a rank counts by where it ends.
func sameOrder(a, b []candidate) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i].endpoint != b[i].endpoint || a[i].share != b[i].share || i > 0 && (a[i].rank == a[i-1].rank) != (b[i].rank == b[i-1].rank) {
			return false
		}
	}
	return true
}

// candidates are the endpoints of one port and subset, not ranked yet.
func candidates(h *Host, p mesh.Port, subset string, rules rule.Effective) []candidate {
	part, _ := rules.Subset(subset)
	var all []candidate
	for i := range h.Exporters {
		e := &h.Exporters[i]
		if !slices.Contains(e.Ports, p.Number) {
			continue
		}
		if e.Local != nil {
			all = append(all, localEndpoints(h, e, p, part)...)
		} else if e.Reachable && !e.Withdrawn {
			all = append(all, slotEndpoints(h, e, p, part)...)
		}
	}
	return all
}

func localEndpoints(h *Host, e *Exporter, p mesh.Port, part *rule.Subset) []candidate {
	if h.Plain() {
		return plainEndpoints(h, e, p, part)
	}
	own, ok := e.Local.Port(p.Number)
	if !ok || e.Backends == nil {
		return nil
	}
	out := make([]candidate, 0, len(e.Backends.Instances))
	var last traffic.Party // with bare, of the endpoint before
	var bare bool
	var facts rule.Fragment // of both
	for _, w := range e.Backends.Instances {
		if h.ClientNode != "" && w.Node != h.ClientNode {
			continue
		}
		port, at := w.TargetPort(own), mesh.Locality{Region: e.Region, Zone: w.Zone}
		if !w.Serves(port) || !w.Address.IsValid() || !inSubset(part, e.Cluster, at, w.Labels) {
			continue
		}
		if of := traffic.Of(e.Cluster, w); facts == nil || of != last || bare != w.Bare {
			last, bare, facts = of, w.Bare, peerFacts(of.String())
			if bare {
				facts = append(facts, inTheClear...)
			}
		}
		out = append(out, candidate{
			from:     e,
			locality: at,
			cluster:  e.Cluster,
			name:     w.Name.Name,
			endpoint: lbEndpoint(socketAddress(w.Address.String(), port), "", facts, max(w.Weight, 1)),
		})
	}
	return out
}

// internalAddress is that of an internal listener; the endpoint tells several of them apart, empty where there is one.
func internalAddress(listener, endpoint string) *corev3.Address {
	return &corev3.Address{Address: &corev3.Address_EnvoyInternalAddress{EnvoyInternalAddress: &corev3.EnvoyInternalAddress{
		AddressNameSpecifier: &corev3.EnvoyInternalAddress_ServerListenerName{ServerListenerName: listener}, EndpointId: endpoint,
	}}}
}

// slotEndpoints addresses each slot of a remote service by an internal listener: an endpoint, a server name and an
// HTTP/2 connection of its own.
func slotEndpoints(h *Host, e *Exporter, p mesh.Port, part *rule.Subset) []candidate {
	slots := slices.Clone(e.Remote.Slots)
	slices.SortFunc(slots, func(a, b mesh.Slot) int { return cmp.Compare(a.Index, b.Index) })
	out := make([]candidate, 0, len(slots))
	for _, slot := range slots {
		at := mesh.Locality{Region: e.Region, Zone: slot.Zone}
		if slot.Healthy == 0 || slices.Contains(slot.Down, p.Number) || !inSubset(part, e.Cluster, at, slot.Labels) {
			continue
		}
		address := internalAddress(EgressName(e.Cluster), SlotEndpoint(h.Service, p.Number, slot))
		weight := min(slot.Healthy, maxWeight)
		out = append(out, candidate{
			from:     e,
			locality: at,
			cluster:  e.Cluster,
			name:     slotKey(slot.Index),
			endpoint: lbEndpoint(address, mesh.SlotSNI(slot.Index, p.Number, "", h.Name), peerFacts(slotPeer(e.Cluster, h.Service.Namespace, slot)), weight),
		})
	}
	return out
}

// maxWeight bounds the weight of one slot: Envoy refuses an assignment whose weights do not fit 32 bits together.
const maxWeight = 10_000

// lbEndpoint is one endpoint; hostname is the server name its connections ask for, where it is not that of all.
func lbEndpoint(address *corev3.Address, hostname string, facts rule.Fragment, weight uint32) *endpointv3.LbEndpoint {
	e := &endpointv3.LbEndpoint{
		HostIdentifier:      &endpointv3.LbEndpoint_Endpoint{Endpoint: &endpointv3.Endpoint{Address: address, Hostname: hostname}},
		LoadBalancingWeight: u32(weight),
	}
	e.ProtoReflect().SetUnknown(protoreflect.RawFields(facts)) // they are encoded once, and not with each endpoint for each zone
	return e
}

// peerFact is the fact of an endpoint that says whose it is, by which calls are counted.
const peerFact = "peer"

// peerFacts have nothing that is an instance's own: Envoy keeps metadata once for all endpoints that have the same, which costs each 24
// bytes, and 1.2 kB if they differ (measured).
func peerFacts(peer string) rule.Fragment {
	return rule.Encode(&endpointv3.LbEndpoint{Metadata: metadata(metadataFilter, map[string]string{peerFact: peer})})
}

// clearKey is the key of the transport socket for endpoints without a sidecar, and inTheClear the fact that chooses it.
const clearKey = "clear"

var inTheClear = rule.Encode(&endpointv3.LbEndpoint{Metadata: metadata(socketMatch, map[string]string{clearKey: "yes"})})

// PeerOf is whom calls to an endpoint are counted for; the zero value if it does not say it.
func PeerOf(e *endpointv3.LbEndpoint) traffic.Party {
	p, err := traffic.ParseParty(e.GetMetadata().GetFilterMetadata()[metadataFilter].GetFields()[peerFact].GetStringValue())
	if err != nil {
		return traffic.Party{}
	}
	return p
}

// slotPeer is who is behind a slot, as far as its cluster says it: older ones have no names of workloads.
func slotPeer(c mesh.ClusterName, namespace string, slot mesh.Slot) string {
	name := slot.Workload
	if name == "" {
		name = traffic.Party{Version: slot.Labels["version"]}.Name()
	}
	return string(c) + "/" + namespace + "/" + name
}

// inSubset tells whether an endpoint belongs to a subset; nil is the whole host.
func inSubset(part *rule.Subset, c mesh.ClusterName, at mesh.Locality, labels map[string]string) bool {
	return part == nil || part.Selects(c, at, labels)
}

// noSpill makes a priority carry all its traffic while one of its endpoints answers, in percent: Envoy's own 140 sends
// part of it to the next priority, which may be another cluster, when fewer than 71 % answer. It counts for up to
// 10,000 endpoints.
const noSpill = 100 * 10_000

// assignment groups candidates in order into priorities and localities. Localities have weights only where a rule shares requests among them.
func assignment(name string, all []candidate) *endpointv3.ClusterLoadAssignment {
	cla := &endpointv3.ClusterLoadAssignment{
		ClusterName: name, Policy: &endpointv3.ClusterLoadAssignment_Policy{OverprovisioningFactor: u32(noSpill)},
	}
	var group *endpointv3.LocalityLbEndpoints
	priority := uint32(0)
	for i, c := range all {
		newPriority := i > 0 && c.rank != all[i-1].rank
		if newPriority {
			priority++
		}
		if i == 0 || newPriority || c.locality != all[i-1].locality || c.cluster != all[i-1].cluster {
			group = &endpointv3.LocalityLbEndpoints{
				Locality: &corev3.Locality{Region: c.locality.Region, Zone: c.locality.Zone, SubZone: string(c.cluster)},
				Metadata: metadata(socketMatch, map[string]string{clusterKey: string(c.cluster)}),
				Priority: priority,
			}
			if c.share > 0 {
				group.LoadBalancingWeight = u32(c.share)
			}
			cla.Endpoints = append(cla.Endpoints, group)
		}
		group.LbEndpoints = append(group.LbEndpoints, c.endpoint)
	}
	return cla
}
