package dns

import (
	"log/slog"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	wire "github.com/miekg/dns"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/proxy/dns/external"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/trust/store"
	"isthmus.dev/isthmus/xds"
)

// The server opens no IPv6 socket here, because the machine may lack IPv6.
func TestVirtualIPsFollowTheFamilies(t *testing.T) {
	upstream := zoneServer(t, wire.RcodeNameError, "both.example. A 192.0.2.1", "both.example. AAAA 2001:db8::1",
		"four.example. A 192.0.2.2", "six.example. AAAA 2001:db8::3")
	const web = "web.shop.svc.clusterset.local"
	hosts := []string{web, "both.example", "four.example", "six.example"}
	for _, c := range []struct {
		stack  ipstack.Stack
		routed bool
		want   string // the addresses of hosts
	}{
		{ipstack.IPv4, true, "240.240.0.1 240.240.0.2 240.240.0.3 240.240.0.4"},
		{ipstack.Dual, true, "240.240.0.1 240.240.0.2 240.240.0.3 2001:2::f0f0:4"},
		{ipstack.IPv6, true, "2001:2::f0f0:1 2001:2::f0f0:2 240.240.0.3 2001:2::f0f0:4"},
		{ipstack.IPv6, false, "2001:2::f0f0:1 2001:2::f0f0:2 2001:2::f0f0:3 2001:2::f0f0:4"},
	} {
		s := proxytest.Must(New(Config{Namespace: "shop", Upstreams: []netip.AddrPort{upstream}, IPStack: c.stack}))(t)
		s.hasRoute = func(netip.Addr) bool { return c.routed }
		tracked := s.TrackExternal(external.Config{
			Store: proxytest.Must(store.Open(filepath.Join(t.TempDir(), "state")))(t), Log: slog.New(slog.DiscardHandler),
			Translate: func(_, _ netip.Addr, _ bool) error { return nil },
		})
		table, state := map[string]netip.Addr{}, xds.State{}
		for i, host := range hosts {
			table[host] = netip.AddrFrom4([4]byte{240, 240, 0, byte(i + 1)})
			names := &workloadpb.NameTable{Addresses: map[string]string{host: table[host].String()}, EntryPorts: []uint32{80}}
			state = state.Apply(xds.NameTableType, []xds.Resource{proxytest.Must(xds.New(host, names))(t)}, nil)
		}
		s.SetTable(table)
		tracked.Update(state)
		var got []string
		for _, host := range hosts {
			for _, kind := range []uint16{wire.TypeA, wire.TypeAAAA} {
				reply, later := s.respond(question(host, kind), true)
				if later != nil {
					reply = later(t.Context())
				}
				for _, record := range reply.Answer {
					got = append(got, addressIn(record).String())
				}
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("stack %q, with routes %v: got %v, want %s", c.stack, c.routed, got, c.want)
		}
	}
}

func TestOwnAddressesOfIPv6LeadToLoopback(t *testing.T) {
	for address, want := range map[string]bool{"::": true, "::1": true, "::6": true, "::ffff:169.254.169.254": true, "2001:db8::1": false} {
		if got := leadsToLoopback(&wire.AAAA{AAAA: netip.MustParseAddr(address).AsSlice()}); got != want {
			t.Errorf("%s: got %v, want %v", address, got, want)
		}
	}
}

func TestReverseNameOfIPv6(t *testing.T) {
	name, _ := wire.ReverseAddr("2001:2::f0f0:9") // the address is valid
	if got := reversedAddress(name).String(); got != "2001:2::f0f0:9" {
		t.Errorf("%s is read as %s", name, got)
	}
}
