package quota

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/internal/hint"
)

func TestSharesAndReserve(t *testing.T) {
	table, next := NewTable[int](Pool{Unit: "ports", Fix: "free some", Size: 30, Reserve: 5, Share: 10}), 0
	for _, step := range []struct {
		parties []Party
		want    int
		refusal string
	}{
		{[]Party{"a"}, 10, "a holds 10 ports, and its share is 10"},
		{[]Party{"b", "a"}, 10, "b holds 10"},
		{[]Party{"c"}, 5, "25 of 30 ports are in use, and the last 5 are reserved"},
		{[]Party{Administrator, "a"}, 5, "30 of 30"},
	} {
		first := next
		for ; next < 100 && table.Allows(step.parties...); next++ {
			table.Charge(next, step.parties...)
		}
		err := table.Admit(step.parties[0], 1)
		if next-first != step.want || hint.CodeOf(err) != Code || !strings.Contains(err.Error(), step.refusal) {
			t.Errorf("%q got %d units and then %v, want %d and %q", step.parties, next-first, err, step.want, step.refusal)
		}
	}
}

func TestHoldingsBeyondAShareStayAndAreReported(t *testing.T) {
	table := NewTable[int](Pool{Size: 100, Share: 10})
	for key := range 12 {
		table.Charge(key, "a")
		if err := table.Warning(); (err != nil) != (key >= 8) {
			t.Errorf("with %d units: got the warning %v", key+1, err)
		}
	}
	if err := table.Admit("a", 0); err != nil || !table.Has(11) {
		t.Errorf("a lost what it holds: %v", err)
	}
	table.Release(0)
	table.Charge(1, "b")
	table.Charge(2, "b", "a")
	if table.Allows("a") {
		t.Error("a may grow at its share")
	}
	table.Release(2)
	if !table.Allows("a") {
		t.Error("a may not grow below its share")
	}
}
