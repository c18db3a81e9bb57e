package checks

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
)

func TestGatewaysTriesEveryAddressOfEveryPeer(t *testing.T) {
	at := func(address string) mesh.Gateway { return mesh.Gateway{Address: netip.MustParseAddrPort(address)} }
	trust := &mesh.Trust{Federation: "mesh.example.com", Self: "east", Members: []mesh.Member{
		{Name: "east", Gateways: []mesh.Gateway{at("192.0.2.1:15443")}},
		{Name: "north"},
		{Name: "west", Gateways: []mesh.Gateway{at("192.0.2.2:15443"), at("192.0.2.3:15443")}},
	}}
	pairs := Gateways(t.Context(), &tunnel.Dialer{
		Trust: func() *mesh.Trust { return trust },
		Connect: func(_ context.Context, to netip.AddrPort) (net.Conn, error) {
			return nil, fmt.Errorf("no route to %s", to)
		},
	})
	want := []string{"lists no gateway", "no route to 192.0.2.2", "no route to 192.0.2.3"}
	if len(pairs) != len(want) {
		t.Fatalf("got %+v, want %q", pairs, want)
	}
	for i, pair := range pairs {
		if got := fmt.Sprint(pair.Err); !strings.Contains(got, want[i]) || strings.Count(got, "no route") > 1 {
			t.Errorf("pair %d: got %s, want only %q", i, got, want[i])
		}
	}
}

func TestMembersOfTheOtherFamilyAreNamed(t *testing.T) {
	four := mesh.Gateway{Address: netip.MustParseAddrPort("192.0.2.1:15443")}
	six := mesh.Gateway{Address: netip.MustParseAddrPort("[2001:db8::1]:15443")}
	trust := &mesh.Trust{Self: "east", Members: []mesh.Member{
		{Name: "east", Gateways: []mesh.Gateway{four}}, {Name: "hub", Gateways: []mesh.Gateway{four, six}},
		{Name: "west", Gateways: []mesh.Gateway{four}},
	}}
	got := checkFamilies(trust, tunnel.Host{netip.MustParseAddr("fd00::1")})
	if len(got) != 1 || !strings.HasSuffix(got[0].Message, "no IPv4, so it has no path to the gateways of west") {
		t.Errorf("an IPv6 cluster gets %+v, want only west named", got)
	}
	if got := checkFamilies(trust, tunnel.Host{netip.MustParseAddr("10.0.0.1")}); got != nil {
		t.Errorf("an IPv4 cluster gets %+v", got)
	}
}
