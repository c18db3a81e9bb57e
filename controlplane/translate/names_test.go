package translate

import (
	"testing"

	"isthmus.dev/isthmus/mesh"
)

// TestSlotEndpoint: a connection does not stay with a pod of a shared slot that is ready no more.
func TestSlotEndpoint(t *testing.T) {
	id := func(healthy uint32) string {
		return SlotEndpoint(mesh.ServiceName{Namespace: "shop", Name: "reviews"}, 80, mesh.Slot{Generation: 7, Healthy: healthy, Total: 3})
	}
	if id(3) == id(2) || id(2) == id(1) {
		t.Errorf("with 3, 2 and 1 pods ready the slot is %s, %s and %s", id(3), id(2), id(1))
	}
}
