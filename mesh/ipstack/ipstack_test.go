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
