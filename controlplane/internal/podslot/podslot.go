// Package podslot gives each pod of a shared slot an index of its own, so that consistent hashing in another cluster can
// choose the pod. The index follows from the pod's name, so nothing is stored.
package podslot

import (
	"hash/fnv"

	"isthmus.dev/isthmus/mesh"
)

// stride is more than the index of any slot. A pod's index is that of its slot plus a positive multiple of stride.
const stride = 64

// Indexes returns the index of each pod that shares a slot. It returns none for a service that exceeds [mesh.MaxSlotParts].
func Indexes(slots []mesh.SlotPods, ports int) map[mesh.WorkloadName]uint32 {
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
		for _, pod := range s.Pods {
			hash := fnv.New32a()
			_, _ = hash.Write([]byte(pod.String())) // never fails
			index := hash.Sum32()*stride + s.Slot.Index
			for index < stride || taken[index] {
				index += stride
			}
			indexes[pod], taken[index] = index, true
		}
	}
	return indexes
}
