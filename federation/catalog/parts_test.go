package catalog

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/mesh"
)

// shared returns a service whose pods all share one slot.
func shared(name string, ports int, pods uint32) *mesh.ExportedService {
	s := wide(name, ports, 1)
	s.Slots[0].Healthy, s.Slots[0].Total = pods, pods
	for i := range pods {
		s.Slots[0].Parts = append(s.Slots[0].Parts, mesh.SlotPart{Index: 64 * (i + 1)})
	}
	return s
}

func TestInvalidPartsAreRejected(t *testing.T) {
	for want, damage := range map[string]func(*mesh.Slot){
		"occurs twice":                    func(s *mesh.Slot) { s.Parts[1].Index = s.Index },
		"lists 1 of its 2 healthy pods":   func(s *mesh.Slot) { s.Parts = s.Parts[:1] },
		"which the service does not have": func(s *mesh.Slot) { s.Parts[0].Down = []uint32{99} },
		"the limit of their product":      func(s *mesh.Slot) { *s = shared("a", 2, mesh.MaxSlotParts/2+1).Slots[0] },
	} {
		s := shared("a", 2, 2)
		damage(&s.Slots[0])
		if err := validate(s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func TestPartsOverBudgetLeaveTheSlots(t *testing.T) {
	const fit = Products / mesh.MaxSlotParts
	var services []*mesh.ExportedService
	for i := range fit + 1 {
		s := shared(fmt.Sprintf("s%02d", i), 64, mesh.MaxSlotParts/64)
		s.Slots[0].Parts[0].Down = []uint32{1}
		services = append(services, s)
	}
	w := newWorld(t)
	raw, err := Marshal(w.sign(t, 1, 1, services...))
	if err != nil {
		t.Fatal(err)
	}
	wire, err := Unmarshal(raw)
	if err != nil {
		t.Fatal(err)
	}
	got, err := Verify(wire, w.from, nil)
	if err != nil {
		t.Fatal(err)
	}
	services[fit].Slots[0].Parts = nil
	if diff := cmp.Diff(inUse(services...), got.Catalogue.Services); diff != "" {
		t.Errorf("imported services (-want +got):\n%s", diff)
	}
}

func TestPartsNeverMakeAServiceTooLarge(t *testing.T) {
	s := shared("a", 1, mesh.MaxSlotParts)
	for range 4 {
		s.VirtualServices = append(s.VirtualServices, make([]byte, MaxServiceBytes/4-100))
	}
	raw, err := encode(s)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := decode(raw); err != nil || countParts(got) > 0 || len(got.Slots) != 1 {
		t.Errorf("want the slot without its parts; error: %v", err)
	}
}
