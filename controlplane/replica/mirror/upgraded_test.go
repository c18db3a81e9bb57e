package mirror

import (
	"slices"
	"testing"
)

// until: 10, because a follower of 0.8.0 takes a missing entry for true
func TestCompleteStateTurnsOffWeakerDefaults(t *testing.T) {
	p := newPair(t)
	p.lead()
	p.sent = nil
	changes := p.sync()
	for _, kind := range []string{"upgraded", "lax", "unguarded"} {
		if !slices.ContainsFunc(changes, func(c Change) bool { return c.Entry.Kind == kind && string(c.Value) == "false" }) {
			t.Errorf("the complete state lacks %s=false", kind)
		}
	}
}
