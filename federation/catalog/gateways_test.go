package catalog

import "testing"

func TestDrainingGatewayChangesEverySlot(t *testing.T) {
	before := exporting(3, 2)
	for _, draining := range []bool{false, true} {
		after := before
		after.Reconnects, after.Draining = 1, draining
		old := From(before)
		stepped := old.Step(before, after)
		if !sameEntries(stepped.entries, From(after).entries) {
			t.Errorf("draining %v: the step differs from an export from scratch", draining)
		}
		for i, e := range stepped.entries {
			received, err := decode(e.encoded)
			if err != nil || received.Draining != draining {
				t.Fatalf("draining %v: importers receive %+v, %v", draining, received, err)
			}
			for k, slot := range received.Slots {
				if slot.Generation == old.entries[i].service.Slots[k].Generation {
					t.Errorf("%s: slot %d keeps its generation", e.name, slot.Index)
				}
			}
		}
	}
}
