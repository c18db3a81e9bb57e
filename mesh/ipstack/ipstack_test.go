package ipstack

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

func TestPick(t *testing.T) {
	for _, c := range []struct {
		stack       Stack
		given, want string
	}{
		{IPv4, "fd00::1 10.0.0.1", "10.0.0.1 invalid IP"},
		{IPv4, "fd00::1", "invalid IP invalid IP"},
		{Dual, "fd00::1 10.0.0.1", "10.0.0.1 fd00::1"},
		{Dual, "fd00::1 fd00::1", "fd00::1 invalid IP"},
		{IPv6, "10.0.0.1 fd00::1", "fd00::1 10.0.0.1"},
		{IPv6, "None ::ffff:10.0.0.1 fe80::1%eth0", "invalid IP invalid IP"},
	} {
		if got := fmt.Sprint(c.stack.Pick(strings.Fields(c.given)...)); got != c.want {
			t.Errorf("stack %q picks %s of %s, want %s", c.stack, got, c.given, c.want)
		}
	}
}

func TestOnlyVirtualIPsHaveTwoForms(t *testing.T) {
	for stored, shown := range map[string]string{
		"240.240.0.1": "2001:2::f0f0:1", "240.255.255.254": "2001:2::f0ff:fffe", "10.0.0.1": "10.0.0.1", "2001:2::1": "2001:2::1",
	} {
		a, b := netip.MustParseAddr(stored), netip.MustParseAddr(shown)
		if IPv6.Shown(a) != b || Stored(b) != a || Dual.Shown(a) != a {
			t.Errorf("%s is shown as %s, and %s stored as %s", a, IPv6.Shown(a), b, Stored(b))
		}
	}
}

func TestMappedAddressesAreTheHostsOwn(t *testing.T) {
	for address, want := range map[string]bool{
		"::ffff:192.0.2.1": true, "::ffff:169.254.169.254": true, "::6": true, "127.0.0.2": true, "192.0.2.1": false, "2001:db8::1": false,
	} {
		if got := IsOwn(netip.MustParseAddr(address)); got != want {
			t.Errorf("IsOwn(%s) = %t, want %t", address, got, want)
		}
	}
}
