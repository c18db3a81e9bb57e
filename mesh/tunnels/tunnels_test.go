package tunnels

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func gateways(addresses ...string) (out []mesh.Gateway) {
	for _, a := range addresses {
		out = append(out, mesh.Gateway{Address: netip.MustParseAddrPort(a)})
	}
	return out
}

func TestPortsFromText(t *testing.T) {
	for _, c := range []struct {
		text    string
		len     int
		failure string
	}{
		{"", 0, ""},
		{"15500-15509", 10, ""},
		{"1024-1024", 1, ""},
		{"65436-65535", MaxMembers, ""},
		{"15500-15600", 0, "at most 100"},
		{"15500", 0, "not a range"},
		{"15509-15500", 0, "not a range"},
		{"1023-1030", 0, "not a range"},
		{"65535-65536", 0, "not a range"},
		{"15500-15501-15502", 0, "not a range"},
		{"15440-15449", 0, "the gateway itself"},
		{"15021-15021", 0, "the gateway itself"},
	} {
		var p Ports
		err := p.UnmarshalText([]byte(c.text))
		if (err == nil) != (c.failure == "") || err != nil && !strings.Contains(err.Error(), c.failure) || p.Len() != c.len {
			t.Errorf("%q: %d ports and error %v, want %d and %q", c.text, p.Len(), err, c.len, c.failure)
		}
		if text, _ := p.MarshalText(); err == nil && string(text) != c.text {
			t.Errorf("%q is written as %q", c.text, text)
		}
		if p.Has(p.First) != (c.len > 0) || p.Has(p.Last) != (c.len > 0) || p.Has(p.First-1) || p.Has(p.Last+1) {
			t.Errorf("%q: Has is wrong at an end of the range", c.text)
		}
	}
}

func TestFollowGivesAMemberItsHubsAddresses(t *testing.T) {
	hubs := map[mesh.ClusterName][]mesh.Gateway{
		"east":  gateways("192.0.2.1:15443", "[2001:db8::1]:15443"),
		"west":  gateways("192.0.2.2:15443", "192.0.2.2:15444"),
		"named": {{Name: "hub.example.com", Address: netip.AddrPortFrom(netip.Addr{}, 443)}},
	}
	for _, c := range []struct {
		why        string
		via        []mesh.ClusterName
		hubs, want string
	}{
		{"each address of the hub", []mesh.ClusterName{"east"}, "[east]", "[192.0.2.1:15500 [2001:db8::1]:15500]"},
		{"one host is listed once", []mesh.ClusterName{"west"}, "[west]", "[192.0.2.2:15500]"},
		{"two hubs, and a DNS name stays", []mesh.ClusterName{"west", "named"}, "[west named]", "[192.0.2.2:15500 hub.example.com:15501]"},
		{"a hub without an address is dropped", []mesh.ClusterName{"gone", "west"}, "[west]", "[192.0.2.2:15501]"},
		{"no hub is left", []mesh.ClusterName{"gone"}, "[]", "[]"},
	} {
		before := mesh.Member{Gateways: gateways("198.51.100.1:1")}
		for i, hub := range c.via {
			before.Via = append(before.Via, mesh.Tunnel{Hub: hub, Port: 15500 + uint16(i)})
		}
		m, text := before, fmt.Sprint(before)
		Follow(&m, func(t mesh.Tunnel) []mesh.Gateway { return hubs[t.Hub] })
		if fmt.Sprint(m.Gateways) != c.want || fmt.Sprint(Hubs(m.Via)) != c.hubs {
			t.Errorf("%s: %v via %v, want %s via %s", c.why, m.Gateways, Hubs(m.Via), c.want, c.hubs)
		}
		if slices.ContainsFunc(m.Via, func(t mesh.Tunnel) bool { return !slices.Equal(t.HubGateways, hubs[t.Hub]) }) {
			t.Errorf("%s: the tunnels %v lack their hubs' own addresses", c.why, m.Via)
		}
		if fmt.Sprint(before) != text {
			t.Errorf("%s: Follow wrote to the member's slices", c.why)
		}
	}
}

func TestFollowSharesTheLimitOfAddressesBetweenHubs(t *testing.T) {
	m := mesh.Member{Via: []mesh.Tunnel{{Hub: "east", Port: 1}, {Hub: "west", Port: 2}}}
	Follow(&m, func(t mesh.Tunnel) (all []mesh.Gateway) {
		for i := range MaxGateways {
			all = append(all, gateways(fmt.Sprintf("192.0.2.%d:15443", i+1))...)
		}
		return all
	})
	if len(m.Gateways) != MaxGateways || m.Gateways[MaxGateways/2].Address.Port() != 2 {
		t.Errorf("got %v, want %d addresses, half of them at each hub", m.Gateways, MaxGateways)
	}
}

func TestOwnPortsOmitThoseOfHubs(t *testing.T) {
	via := []mesh.Tunnel{{Hub: "east", Port: 15500}}
	for _, c := range []struct {
		why    string
		member mesh.Member
		want   []uint32
	}{
		{"no address", mesh.Member{}, []uint32{7}},
		{"sorted, each once", mesh.Member{Gateways: gateways("192.0.2.1:9", "192.0.2.1:8", "192.0.2.2:9")}, []uint32{8, 9}},
		{"behind a hub", mesh.Member{Gateways: gateways("192.0.2.1:15500"), Via: via}, []uint32{7}},
		{"a move that the document lacks", mesh.Member{Gateways: gateways("192.0.2.9:443"), Via: via}, []uint32{443}},
	} {
		if got := OwnPorts(&c.member, 7); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.why, got, c.want)
		}
	}
}
