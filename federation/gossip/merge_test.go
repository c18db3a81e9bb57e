//go:build integration

package gossip

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestMembersThatMoveAtOnceHearOfEachOtherFromAThird(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFederation(t, 3)
		defer f.killAll()
		f.start(f.names[0])
		at := netip.MustParseAddrPort("198.51.100.1:15443")
		for _, c := range f.names[1:] {
			f.moved.Store(c, at)
			f.start(c)
			time.Sleep(20 * time.Second) // the third member declares it dead
		}
		time.Sleep(10 * time.Second)
		for _, c := range f.names[1:] {
			other := f.nodes[c].list.Members()[1]
			if !slices.Equal(other.Said.Gateways, []netip.AddrPort{at}) {
				t.Errorf("%s has %v for %s, want %s", c, other.Said.Gateways, other.Name, at)
			}
		}
	})
}
