package translate

import (
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// BalancesRequests reports whether a port's Envoy cluster has the load balancing for requests, and not that for connections.
// HTTP routes can lead to any port where this proxy originates TLS, so a key for requests applies there too.
func (h *Host) BalancesRequests(rules rule.Effective, p mesh.Port, subset string) bool {
	if p.Protocol.IsHTTP() {
		return true
	}
	said := h.Settings(rules, p, subset)
	return said.Hashed(true) && said.TLS.Encrypts() && h.SkipsMTLS(said) && !leavesTLSToApplication(p, said, rules)
}

// sameRing names endpoints for Envoy's hash as every cluster names them, by cluster and slot: where one user's requests always go to
// one endpoint, it is the same one whichever cluster they come from, and it stays when a slot's generation does not
// (https://www.envoyproxy.io/docs/envoy/latest/intro/arch_overview/upstream/load_balancing/load_balancers#ring-hash).
func (h *Host) sameRing(all []candidate) {
	local := h.localSlots()
	for i := range all {
		c := &all[i]
		if c.ready == 0 {
			continue
		}
		key := string(c.cluster) + "/" + c.name
		if index, ok := local[mesh.WorkloadName{Namespace: h.Service.Namespace, Name: c.name}]; ok {
			key = string(c.cluster) + "/" + slotKey(index)
		}
		named := proto.CloneOf(c.endpoint)
		named.Metadata = metadata("envoy.lb", map[string]string{"hash_key": key})
		c.endpoint = named
	}
}

// localSlots returns the index by which other clusters know each pod of this one.
func (h *Host) localSlots() map[mesh.WorkloadName]uint32 {
	indexes := map[mesh.WorkloadName]uint32{}
	for _, e := range h.Exporters {
		if e.Local == nil || e.Backends == nil {
			continue
		}
		maps.Copy(indexes, allocate.PodIndexes(e.Backends.Slots, len(e.Local.Ports)))
		for _, slot := range e.Backends.Slots {
			if len(slot.Pods) == 1 {
				indexes[slot.Pods[0]] = slot.Slot.Index
			}
		}
	}
	return indexes
}

// withSlotPerPod returns the host with each healthy pod of a remote shared slot in a slot of its own. Otherwise the gateway would
// choose among a slot's pods, whatever the hash.
func (h *Host) withSlotPerPod() *Host {
	out := *h
	out.Exporters = slices.Clone(h.Exporters)
	for i, e := range h.Exporters {
		if e.Remote == nil {
			continue
		}
		split := *e.Remote
		split.Slots = nil
		for _, slot := range e.Remote.Slots {
			for _, p := range slot.Parts {
				split.Slots = append(split.Slots, mesh.Slot{
					Index: p.Index, Down: p.Down, Healthy: 1, Total: 1,
					Generation: slot.Generation, Zone: slot.Zone, Labels: slot.Labels, Workload: slot.Workload, Edge: slot.Edge,
				})
			}
			slot.Healthy -= uint32(len(slot.Parts))
			slot.Total -= uint32(len(slot.Parts))
			split.Slots = append(split.Slots, slot)
		}
		out.Exporters[i].Remote = &split
	}
	return &out
}

// slotKey is what tells a slot from the others of its cluster, and from instances: their names have no slash.
func slotKey(index uint32) string { return fmt.Sprintf("slot/%d", index) }
