package tunnel

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

const (
	only4, only6 = "10.0.0.1", "fd00::1"
	dual, eks    = only4 + " " + only6, "169.254.172.2 " + only6
)

func hostWith(addresses string) (h Host) {
	for text := range strings.FieldsSeq("127.0.0.1 ::1 fe80::1 " + addresses) {
		h = append(h, netip.MustParseAddr(text))
	}
	return h
}

func TestLookupPrefersTheHostsFamily(t *testing.T) {
	const a, aaaa, none, slow = "192.0.2.1", "64:ff9b::c000:201", "none", "slow"
	for _, c := range []struct{ why, host, a, aaaa, want string }{
		{"IPv4", only4, a, aaaa, a},
		{"both families", dual, a, aaaa, a},
		{"no network", "", a, aaaa, a},
		{"no A record", only4, none, aaaa, aaaa},
		{"DNS64", only6, a, aaaa, aaaa},
		{"IPv4 is only for egress", eks, a, aaaa, aaaa},
		{"no AAAA record", eks, a, none, a},
		{"a timeout is no reason to change the family", only6, a, slow, ""},
	} {
		resolve := func(_ context.Context, network, _ string) ([]netip.Addr, error) {
			text := map[string]string{"ip4": c.a, "ip6": c.aaaa}[network]
			if text == none || text == slow {
				return nil, &net.DNSError{IsNotFound: text == none}
			}
			return []netip.Addr{netip.MustParseAddr(text)}, nil
		}
		got, err := hostWith(c.host).lookup(t.Context(), resolve, "gateway.test")
		if fmt.Sprint(got) != "["+c.want+"]" || (err != nil) != (c.want == "") {
			t.Errorf("%s: got %v, %v; want %q", c.why, got, err, c.want)
		}
	}
}

func TestHostLacksAFamily(t *testing.T) {
	for _, c := range []struct{ host, gateways, want string }{
		{only6, "192.0.2.1", "IPv4"}, {only4, "2001:db8::1", "IPv6"}, {only6, "192.0.2.1 2001:db8::1", ""},
		{eks, "192.0.2.1", ""}, {dual, "2001:db8::1", ""}, {only6, "127.0.0.1", ""}, {only6, "", ""}, {"", "192.0.2.1", ""},
	} {
		var gateways []mesh.Gateway
		for text := range strings.FieldsSeq(c.gateways) {
			gateways = append(gateways, mesh.Gateway{Address: netip.AddrPortFrom(netip.MustParseAddr(text), 15443)})
		}
		if got := hostWith(c.host).Lacks(gateways); got != c.want {
			t.Errorf("a host with %q and gateways at %q: lacks %q, want %q", c.host, c.gateways, got, c.want)
		}
	}
}
