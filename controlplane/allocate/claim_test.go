package allocate

import (
	"fmt"
	"maps"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func podsOfVersion(version, n int) (pods []*mesh.Workload) {
	for i := range n {
		pods = append(pods, workload(fmt.Sprintf("p%d-%d", version, i), "z", fmt.Sprint("v", version)))
	}
	return pods
}

func TestNewVersionGetsTheIndexVacatedLongestAgo(t *testing.T) {
	var slots []mesh.SlotPods
	for version := range 3 * SlotStride {
		pods := podsOfVersion(version, 1)
		slots = ClaimedSlots(slots, pods, nil, 1, 0)
		if got, want := Live(slots, pods, nil, nil)[0].Slot.Index, version%SlotStride; int(got) != want {
			t.Fatalf("version %d has index %d, want %d", version, got, want)
		}
	}
}

func TestClaimsStayWithinTheirLimits(t *testing.T) {
	const ports = 16
	var slots []mesh.SlotPods
	for version, n := range []int{200, 250, 300, 40, 200} {
		pods, indexes := podsOfVersion(version, n), 0
		slots = ClaimedSlots(slots, pods, nil, ports, 0)
		for _, s := range slots {
			indexes += len(s.Claim.PodIndexes)
		}
		if live := len(Live(slots, pods, nil, nil)); live != SlotLimit || len(slots) > SlotStride || indexes*ports > mesh.MaxSlotParts {
			t.Errorf("%d pods: %d slots with pods, %d in all, and %d pod indexes", n, live, len(slots), indexes)
		}
		if !SamePlaces(slots, ClaimedSlots(slots, pods, nil, ports, 0)) {
			t.Errorf("%d pods: placing again changes the slots", n)
		}
	}
}

func TestPlacementWithoutClaimsKeepsItsIndexes(t *testing.T) {
	pods := podsOfVersion(1, 100)
	old := Slots(nil, pods, Keys(), 0)
	next := ClaimedSlots(old, pods, nil, 1, 0)
	if SamePlaces(old, next) {
		t.Error("the claims would not be stored")
	}
	if !maps.Equal(PodIndexes(old, 1), PodIndexes(next, 1)) {
		t.Error("pod indexes changed")
	}
	for i := range next {
		next[i].Claim = nil
	}
	if !SamePlaces(old, next) {
		t.Errorf("got slots %v, want %v", describe(next), describe(old))
	}
}
