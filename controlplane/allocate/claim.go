package allocate

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"isthmus.dev/isthmus/mesh"
)

// ClaimedSlots is [Slots] with a claim on each slot, for a service with these subsets and so many ports. It uses more indexes
// than the limit, so that a vacated index goes to a pod that does not fit its claim only when no other is left.
//
// A claim never expires, because an importer's outage has no time limit. A relabelled pod keeps its slot, because moving it would
// interrupt the importers that are up to date.
func ClaimedSlots(prev []mesh.SlotPods, pods []*mesh.Workload, subsets []mesh.Subset, ports, limit int) []mesh.SlotPods {
	if limit <= 0 {
		limit = SlotLimit
	}
	t := newTable(prev, pods, Keys(subsets...), limit, max(limit, SlotStride))
	next, latest := t.assign(prev), uint32(0)
	for _, c := range t.claims {
		if c != nil {
			latest = max(latest, c.Vacated)
		}
	}
	zonal := slices.ContainsFunc(subsets, func(s mesh.Subset) bool { return s.Labels[mesh.LabelZone] != "" })
	for i, s := range next {
		if old := t.claims[s.Slot.Index]; len(s.Pods) > 0 {
			next[i].Claim = claimOf(old, t.slots[s.Slot.Index], zonal)
		} else if old != nil {
			next[i].Claim = new(*old)
			next[i].Claim.Vacated = cmp.Or(old.Vacated, latest+1)
		}
	}
	storePodIndexes(next, ports)
	return next
}

// lastUse is higher for the claim that importers are more likely to know.
func lastUse(c *mesh.SlotClaim) uint32 {
	if c == nil {
		return 0
	}
	return cmp.Or(c.Vacated, math.MaxUint32)
}

// claimOf returns the claim of a slot with these pods. New pods inherit the indexes of those that have left, so that rollouts add none.
func claimOf(old *mesh.SlotClaim, members []*pod, zonal bool) *mesh.SlotClaim {
	first, slot := members[0].Workload, render(0, members, nil).Slot
	c := &mesh.SlotClaim{Account: SlotAccount(first), Bare: first.Bare}
	for key, value := range slot.Labels {
		put(&c.Labels, key, value)
	}
	if zonal {
		put(&c.Labels, mesh.LabelZone, first.Zone)
	}
	if old == nil {
		return c
	}
	var heirs []string
	for _, p := range members {
		if index, ok := old.PodIndexes[p.Name.String()]; ok {
			put(&c.PodIndexes, p.Name.String(), index)
		} else {
			heirs = append(heirs, p.Name.String())
		}
	}
	for _, name := range slices.Sorted(maps.Keys(old.PodIndexes)) {
		if c.PodIndexes[name] != 0 || !FitsSlot(old, first) {
			continue
		}
		holder := name
		if len(heirs) > 0 {
			holder, heirs = heirs[0], heirs[1:]
		}
		put(&c.PodIndexes, holder, old.PodIndexes[name])
	}
	return c
}

// storePodIndexes lists the published pod indexes in the claims. Others stay, those of recently used slots first, while all
// together are within mesh.MaxSlotParts.
func storePodIndexes(slots []mesh.SlotPods, ports int) {
	published := PodIndexes(slots, ports)
	spare := mesh.MaxSlotParts/max(ports, 1) - len(published)
	recentFirst := func(a, b mesh.SlotPods) int { return cmp.Compare(lastUse(b.Claim), lastUse(a.Claim)) }
	for _, s := range slices.SortedStableFunc(slices.Values(slots), recentFirst) {
		if s.Claim == nil {
			continue
		}
		var kept map[string]uint32
		for _, name := range s.Pods {
			if index, ok := published[name]; ok {
				put(&kept, name.String(), index)
			}
		}
		for _, name := range slices.Sorted(maps.Keys(s.Claim.PodIndexes)) {
			if kept[name] == 0 && spare > 0 {
				put(&kept, name, s.Claim.PodIndexes[name])
				spare--
			}
		}
		s.Claim.PodIndexes = kept
	}
}

// put creates the map at its first entry. An empty map would be nil once it is stored and read, and so look like a change.
func put[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[key] = value
}
