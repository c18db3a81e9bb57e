//go:build integration

package federation

import (
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

func TestDialledConnectionEndsWithItsKey(t *testing.T) {
	t.Parallel()
	all := federation(t, "east", "west")
	east, west := all[0], all[1]
	for _, step := range []struct {
		name string
		act  func()
		ends bool
	}{
		{"a planned rotation", func() { rotated(t, false, all...) }, false},
		{"a forced rotation", func() { rotated(t, true, all...) }, true},
		{"a rejoin", func() { west = rebuild(t, east, west); together(east, west) }, true},
		{"an eviction", func() { _, _, err := east.core.Membership().Evict("west", ""); succeed(t, err) }, true},
	} {
		conn, err := east.core.relay.Dial(t.Context(), "west", mesh.ALPNGossip)
		succeed(t, err)
		closedByEast := tunnel.DialedConnOf(conn.RemoteAddr()).Superseded
		step.act()
		if step.ends {
			east.until("the end of the connection after "+step.name, closedByEast)
		} else if east.core.relay.TrustChanged(); closedByEast() {
			t.Errorf("%s closed the connection", step.name)
		}
	}
}

// A backup contains the key of the next root CA, and a transfer passes that key on.
func TestFormerAuthorityKnowsTheNextRoot(t *testing.T) {
	t.Parallel()
	for rotations, exposed := range []bool{true, true, false} {
		all, _ := guarded(t, "east", "west", "north")
		east, west, north := all[0], all[1], all[2]
		backup, err := east.core.Backup()
		succeed(t, err)
		succeed(t, east.core.PutAway(backup.Hash[:]))
		transferTo(t, east, "west")
		for range rotations {
			rotated(t, false, west, east, north)
		}
		_, burnt, err := west.core.Membership().Evict("east", "")
		succeed(t, err)
		lasts := time.Until(burnt.Until) > 2*ca.IntermediateLife
		if got := west.exposed() != nil && west.exposed().Forced; got != exposed || lasts != exposed {
			t.Errorf("after %d rotations: a forced rotation is due: %v, until %v; want one: %v", rotations, got, burnt.Until, exposed)
		}
		rotated(t, true, west, north)
		if west.core.Membership().Issuing().Root == backup.Next || west.exposed() != nil {
			t.Errorf("after %d rotations: a forced one leaves a root CA that east has had, or another is due", rotations)
		}
	}
}
