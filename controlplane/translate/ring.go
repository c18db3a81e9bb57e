package translate

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh"
)

// sameRing names endpoints for Envoy's hash as every cluster names them, by cluster and slot: where one user's requests always go to
// one endpoint, it is the same one whichever cluster they come from, and it stays when a slot's generation does not
// (https://www.envoyproxy.io/docs/envoy/latest/intro/arch_overview/upstream/load_balancing/load_balancers#ring-hash).
func (h *Host) sameRing(all []candidate) {
	for i := range all {
		c := &all[i]
		if c.ready == 0 {
			continue
		}
		key := string(c.cluster) + "/" + c.name
		if c.from.Backends != nil {
			for _, slot := range c.from.Backends.Slots {
				if slices.Equal(slot.Pods, []mesh.WorkloadName{{Namespace: h.Service.Namespace, Name: c.name}}) {
					key = string(c.cluster) + "/" + slotKey(slot.Slot.Index)
				}
			}
		}
		named := proto.CloneOf(c.endpoint)
		named.Metadata = metadata("envoy.lb", map[string]string{"hash_key": key})
		c.endpoint = named
	}
}

// slotKey is what tells a slot from the others of its cluster, and from instances: their names have no slash.
func slotKey(index uint32) string { return fmt.Sprintf("slot/%d", index) }
