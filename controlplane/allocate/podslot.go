package allocate

import (
	"hash/fnv"

	"isthmus.dev/isthmus/mesh"
)

// This file gives each pod of a shared slot an index of its own, so that consistent hashing in another cluster can
// choose the pod. It also decides which pods may stand in for those that have left a slot.
//
// The exporter always publishes these indexes, because the hash rule may exist only in an importer.

// SlotStride is more than the index of any slot. A pod's index is that of its slot plus a positive multiple of Stride.
const SlotStride = 64

// PodIndexes returns the index of each pod that shares a slot. It returns none for a service that exceeds [mesh.MaxSlotParts].
// A pod that the slot's claim does not list gets an index that follows from its name.
func PodIndexes(slots []mesh.SlotPods, ports int) map[mesh.WorkloadName]uint32 {
	shared := 0
	for i := range slots {
		if n := len(slots[i].Pods); n > 1 {
			shared += n
		}
	}
	if shared == 0 || shared*ports > mesh.MaxSlotParts {
		return nil
	}
	indexes, taken := make(map[mesh.WorkloadName]uint32, shared), make(map[uint32]bool, shared)
	for _, s := range slots {
		if len(s.Pods) < 2 {
			continue
		}
		var stored map[string]uint32
		if s.Claim != nil {
			stored = s.Claim.PodIndexes
		}
		for _, index := range stored {
			taken[index] = true
		}
		for _, pod := range s.Pods {
			if index, ok := stored[pod.String()]; ok {
				indexes[pod] = index
				continue
			}
			hash := fnv.New32a()
			_, _ = hash.Write([]byte(pod.String())) // never fails
			index := hash.Sum32()*SlotStride + s.Slot.Index
			for index < SlotStride || taken[index] {
				index += SlotStride
			}
			indexes[pod], taken[index] = index, true
		}
	}
	return indexes
}

// FitsSlot reports whether a pod has the identity of a claim, and belongs to every subset that selected the claim's slot.
func FitsSlot(c *mesh.SlotClaim, w *mesh.Workload) bool {
	if c == nil || c.Account != SlotAccount(w) || c.Bare != w.Bare {
		return false
	}
	for key, want := range c.Labels {
		got, ok := w.Labels[key]
		if key == mesh.LabelZone {
			got, ok = w.Zone, true
		}
		if !ok || got != want {
			return false
		}
	}
	return true
}

// SlotAccount returns a pod's service account as a claim has it. A Service can list pods of other namespaces.
func SlotAccount(w *mesh.Workload) string { return w.Name.Namespace + "/" + w.ServiceAccount }
