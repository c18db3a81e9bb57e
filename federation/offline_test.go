//go:build integration

package federation

import (
	"fmt"
	"testing"
)

// The member misses more documents than a peer sends in full, with or without a rotation among them. After a rotation it
// needs the catch-up protocol, and its peer has skipped documents too.
func TestOfflineMembersSkipDocuments(t *testing.T) {
	all := federation(t, "east", "west", "north")
	east, west, north := all[0], all[1], all[2]
	authority := east.core.Membership()
	grant := func(name string, namespaces []string, back bool) {
		t.Helper()
		if _, err := authority.Grant("north", append(namespaces, name), back); err != nil {
			t.Fatal(err)
		}
	}
	var many []string
	for i := range 990 {
		many = append(many, fmt.Sprintf("n%062d", i))
	}
	west.stop()
	north.stop()
	grant("toggled", many, false)
	for i := range 70 {
		grant("toggled", nil, i%2 == 0)
	}
	north = north.wake()
	current := func(c *cluster) func() bool {
		return func() bool { return c.core.Membership().Roster().Current().Hash == authority.Roster().Current().Hash }
	}
	north.until("the newest document", current(north))
	if got := len(north.core.Membership().Roster().Tail(1 << 30)); got != 1 {
		t.Errorf("north has fetched %d documents in a row, want only the newest", got)
	}
	together(east, north)

	rotated(t, false, east, north)
	north.until("the end of the rotation", current(north))
	east.stop()
	west = west.wake()
	west.until("the newest document from north", current(west))
	together(east.wake(), west, north)
}
