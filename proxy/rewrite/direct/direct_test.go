package direct

import (
	"fmt"
	"net/netip"
	"testing"
)

func TestSlotsSpreadOverGateways(t *testing.T) {
	var all []netip.AddrPort
	for _, at := range []string{"192.0.2.1:443", "192.0.2.2:443", "192.0.2.3:443"} {
		all = append(all, netip.MustParseAddrPort(at))
	}
	first := map[netip.AddrPort]int{}
	for client := range 300 {
		first[Gateways{all}.choose(fmt.Sprint("client-", client, "shop/db/5432/s0g1"))[0]]++
	}
	for _, at := range all {
		if first[at] < 70 {
			t.Errorf("%d of 300 clients start with %s, want about a third", first[at], at)
		}
	}
}
