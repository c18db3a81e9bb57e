package translate

import (
	"cmp"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/admission"
	"isthmus.dev/isthmus/rule/eligibility"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// socketMatch is the name under which Envoy looks for what chooses the transport socket of an endpoint.
const socketMatch = "envoy.transport_socket_match"

// clusterKey is the key of what chooses it: the cluster that an endpoint is in.
const clusterKey = "cluster"

// candidate is one endpoint with the rank it has before priorities are numbered.
type candidate struct {
	from     *Exporter
	exporter int // the index of from
	rank     rank
	locality mesh.Locality
	cluster  mesh.ClusterName
	part     mesh.ClusterName // that holds it; empty if the Envoy cluster has no parts
	name     string           // of the instance, or the slot
	fallback bool             // see rank
	// ready, failed and starting count its pods. Without a ready one it only counts for spill-over, and has no weight and no endpoint.
	ready, failed, starting uint32
	weight                  uint32
	share                   uint32  // of its place, where places have shares
	position                float64 // in its priority, see interleave
	endpoint                *endpointv3.LbEndpoint
}

// Endpoints are the load assignments of one port and subset of a host, for clients in each of zones. Endpoints that are
// known not to answer are left out; priorities have no gaps. Zones differ in the order of endpoints only, which are made once;
// those that have no endpoint nearer than others share one assignment. Of a host in parts there is one for each part.
// subset may be any of [Host.Destinations].
func Endpoints(h *Host, p mesh.Port, subset string, rules rule.Effective, zones []string) [][]xds.Resource {
	out := make([][]xds.Resource, len(zones))
	if h.Plain() && h.Outside.Resolution != mesh.Static {
		return out // they are in the Envoy cluster
	}
	p = p.ForRequests()
	name, r := h.clusterName(p.Number, subset), h.ranking(rules, p, subset)
	if r.hashed && h.spansClusters() {
		h = h.withSlotPerPod()
	}
	d := Destination{h, p, subset, rules}
	all, parts := r.candidates(d), h.parts(rules, p, subset)
	if r.hashed && h.spansClusters() {
		h.sameRing(all)
	}
	partOf := map[mesh.ClusterName]mesh.ClusterName{}
	for _, one := range parts {
		for _, e := range one.exporters {
			partOf[e.Cluster] = one.name
		}
	}
	for i := range all {
		all[i].part = partOf[all[i].cluster]
	}
	layouts := make([]layout, 0, len(zones))
	for i, zone := range zones {
		l := layout{ranked: r.ranked(inside(all, r.within(d, d.Boundaries(zone))), zone)}
		l.keepsZone = zone != "" && r.lb.PrefersZone() && h.failsOver()
		if same := slices.IndexFunc(layouts, l.same); same >= 0 {
			out[i] = out[same]
		} else if parts == nil {
			out[i] = []xds.Resource{l.assignment(name)}
		} else {
			for _, one := range parts {
				of := layout{keepsZone: l.keepsZone && one.name == h.Self.Cluster}
				of.ranked = slices.DeleteFunc(slices.Clone(l.ranked), func(c candidate) bool { return c.part != one.name })
				out[i] = append(out[i], of.assignment(PartName(name, one.name)))
			}
		}
		layouts = append(layouts, l)
	}
	return out
}

// failsOver reports whether both this cluster and another one export the host.
func (h *Host) failsOver() bool {
	return len(h.Exporters) > 1 && slices.ContainsFunc(h.Exporters, func(e Exporter) bool { return e.Local != nil })
}

// layout is the ranked endpoints for the clients of one zone.
type layout struct {
	ranked []candidate
	// keepsZone makes a preferred zone keep priority 0 while it has no endpoint. Envoy remembers the priorities that a request
	// has tried by number. If the rest of the cluster moved up to 0 when the zone's last endpoint is removed, a request that
	// had just failed there would skip the rest of the cluster.
	keepsZone bool
}

func (l layout) emptyZone() bool {
	return l.keepsZone && len(l.ranked) > 0 && l.ranked[0].rank.distance != sameZone
}

// same reports whether two layouts of the same candidates give the same assignments.
func (l layout) same(o layout) bool {
	return l.emptyZone() == o.emptyZone() && sameOrder(l.ranked, o.ranked)
}

func (l layout) assignment(name string) xds.Resource {
	cla := assignment(name, l.ranked)
	if l.emptyZone() {
		prependEmptyPriority(cla)
	}
	return resource(name, cla)
}

// prependEmptyPriority moves all endpoints down by one priority.
func prependEmptyPriority(cla *endpointv3.ClusterLoadAssignment) {
	for _, group := range cla.Endpoints {
		group.Priority++
	}
	cla.Endpoints = slices.Insert(cla.Endpoints, 0, &endpointv3.LocalityLbEndpoints{})
}

// sameOrder tells whether two orders of the same candidates give the same assignment: a rank counts by where it ends.
func sameOrder(a, b []candidate) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i].endpoint != b[i].endpoint || a[i].share != b[i].share || a[i].weight != b[i].weight || i > 0 && (a[i].rank == a[i-1].rank) != (b[i].rank == b[i-1].rank) {
			return false
		}
	}
	return true
}

// candidates are the endpoints of one port and subset, not ranked yet.
func (r ranking) candidates(d Destination) []candidate {
	h, p, part := d.Host, d.Port, selectorOf(d.Rules, d.Subset)
	var all []candidate
	for i := range h.Exporters {
		e := &h.Exporters[i]
		if r.verdicts[i].Excluded != eligibility.None || h.edge && e.Local != nil { // kube-proxy reaches the local pods
			continue
		}
		of, port, first := h, p, len(all)
		part.onlyMeshed = d.onlyMeshedAt(e)
		if e.standIn != nil {
			of, port = e.standIn.Host, e.standIn.Port
		}
		if e.Local != nil {
			all = append(all, localEndpoints(of, e, port, part)...)
		} else {
			all = append(all, slotEndpoints(of, e, port, part)...)
		}
		for k := first; k < len(all); k++ {
			all[k].exporter, all[k].fallback = i, all[k].fallback || e.standIn != nil
		}
	}
	return all
}

func localEndpoints(h *Host, e *Exporter, p mesh.Port, part selector) []candidate {
	if h.Plain() {
		return plainEndpoints(h, e, p, part)
	}
	own, ok := e.Local.Port(p.Number)
	if !ok || e.Backends == nil {
		return nil
	}
	out := make([]candidate, 0, len(e.Backends.Instances))
	var last traffic.Party // of the endpoint before
	var peer rule.Fragment // its facts
	for _, w := range e.Backends.Instances {
		if h.ClientNode != "" && w.Node != h.ClientNode {
			continue
		}
		port, at := w.TargetPort(own), mesh.Locality{Region: e.Region, Zone: w.Zone}
		selected, fallback := part.selects(e.Cluster, at, w.Labels)
		if !selected || port == 0 || !w.Address.IsValid() || part.onlyMeshed && !h.Self.meshed(w) {
			continue
		}
		c := candidate{from: e, locality: at, cluster: e.Cluster, name: w.Name.Name, fallback: fallback}
		if !w.Serves(port) {
			if c.failed = 1; w.Ready || w.Failed {
				out = append(out, c)
			} else if !w.Terminating {
				c.failed, c.starting = 0, 1
				out = append(out, c)
			}
			continue
		}
		if of := traffic.Of(e.Cluster, w); peer == nil || of != last {
			last, peer = of, peerFacts(of.String())
		}
		facts := peer
		if w.Bare {
			facts = slices.Concat(peer, h.Self.bareSocket(w))
		}
		c.ready, c.weight = 1, max(w.Weight, 1)
		c.endpoint = lbEndpoint(socketAddress(w.Address.String(), port), "", facts, c.weight)
		out = append(out, c)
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
func slotEndpoints(h *Host, e *Exporter, p mesh.Port, part selector) []candidate {
	slots := slices.Clone(e.Remote.Slots)
	slices.SortFunc(slots, func(a, b mesh.Slot) int { return cmp.Compare(a.Index, b.Index) })
	out := make([]candidate, 0, len(slots))
	for _, slot := range slots {
		at := mesh.Locality{Region: e.Region, Zone: slot.Zone}
		selected, fallback := part.selects(e.Cluster, at, slot.Labels)
		if !selected || !eligibility.Reaches(slot, h.HasBridge(e.Cluster), part.onlyMeshed) {
			continue
		}
		c := candidate{from: e, locality: at, cluster: e.Cluster, name: slotKey(slot.Index), fallback: fallback, failed: slot.Failed, starting: slot.Starting}
		if slices.Contains(slot.Down, p.Number) {
			c.failed += slot.Healthy
		} else if slot.Healthy > 0 {
			via, sni := e.Cluster, mesh.SlotSNI(slot.Index, p.Number, "", h.Service.ClusterSetHost())
			facts := peerFacts(slotPeer(e.Cluster, h.Service.Namespace, slot))
			if p.Detect || !p.Protocol.IsHTTP() {
				facts = append(facts, carriesOpaque...)
			}
			if admission.IstioBridged(slot) {
				via, sni, facts = bridgeTo(e.Cluster), h.bridgeSNI(e, p.Number, slot, part), append(facts, behindBridge(e.Cluster)...)
			}
			c.ready, c.weight = slot.Healthy, min(slot.Healthy, maxWeight)
			c.endpoint = lbEndpoint(internalAddress(EgressName(via), SlotEndpoint(h.Service, p.Number, slot)), sni, facts, c.weight)
		}
		out = append(out, c)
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
const clearKey = xdsname.PlaintextKey

var inTheClear = rule.Encode(&endpointv3.LbEndpoint{Metadata: metadata(socketMatch, map[string]string{clearKey: "yes"})})

// carriesOpaque marks the slots that TCP connections use. The agent leads those past the internal listener, which loses resets
// and some closes (proxy/rewrite/direct).
var carriesOpaque = rule.Encode(&endpointv3.LbEndpoint{Metadata: metadata(xdsname.OpaqueKey, nil)})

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

// lastPriority holds all further ranks. Envoy rejects priorities above 128, and an empty zone may take one.
const lastPriority = 127

// assignment groups candidates in order into priorities and localities. Localities have weights only where a rule shares requests among them.
func assignment(name string, all []candidate) *endpointv3.ClusterLoadAssignment {
	cla := &endpointv3.ClusterLoadAssignment{
		ClusterName: name, Policy: &endpointv3.ClusterLoadAssignment_Policy{OverprovisioningFactor: u32(noSpill)},
	}
	var group *endpointv3.LocalityLbEndpoints
	priority := uint32(0)
	for i, c := range all {
		newPriority := i > 0 && c.rank != all[i-1].rank && priority < lastPriority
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
		if c.weight != c.endpoint.GetLoadBalancingWeight().GetValue() { // other zones share the endpoint
			c.endpoint = proto.CloneOf(c.endpoint)
			c.endpoint.LoadBalancingWeight = u32(c.weight)
		}
		group.LbEndpoints = append(group.LbEndpoints, c.endpoint)
	}
	return cla
}
