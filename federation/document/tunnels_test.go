package document_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
)

func behind(name mesh.ClusterName, via ...mesh.Tunnel) document.Member {
	m := member(name)
	m.Gateways, m.Via = nil, via
	return m
}

func gatewayAt(address string) []mesh.Gateway {
	return []mesh.Gateway{{Address: netip.MustParseAddrPort(address)}}
}

// withHubs returns a document in which the hubs east and west carry shop.
func withHubs(t *testing.T, key document.Key) *document.Sealed {
	west := member("west")
	west.Gateways = gatewayAt("192.0.2.2:15443")
	d, err := document.Admit(found(t, key), key, west, now)
	must(t, err)
	d, err = document.Admit(d, key, behind("shop", mesh.Tunnel{Hub: "east", Port: 15500}, mesh.Tunnel{Hub: "west", Port: 15501}), now)
	must(t, err)
	return d
}

func pathOfShop(d *document.Sealed) string {
	m, _ := d.Member("shop")
	return fmt.Sprint(m.Gateways, " via ", tunnels.Hubs(m.Via))
}

func TestTunnelsFollowTheirHubs(t *testing.T) {
	const both, onlyEast = "[192.0.2.1:15500 192.0.2.2:15501] via [east west]", "[192.0.2.1:15500] via [east]"
	key := newKey(t)
	d := withHubs(t, key)
	elsewhere, atEast := gatewayAt("198.51.100.1:443"), []mesh.Tunnel{{Hub: "east", Port: 15507}}
	signed := func(next *document.Sealed, err error) *document.Sealed {
		t.Helper()
		must(t, err)
		return next
	}
	rejoin := func(m mesh.Member) *document.Sealed {
		return signed(document.Rejoin(d, key, document.Member{Member: m, IntermediateKey: [32]byte{9}}, now))
	}
	for _, c := range []struct {
		why  string
		next *document.Sealed
		want string
	}{
		{"another cluster joins", signed(document.Admit(d, key, member("north"), now)), both},
		{"a hub moves", signed(document.Move(d, key, "west", elsewhere, now)), "[192.0.2.1:15500 198.51.100.1:15501] via [east west]"},
		{"a hub is evicted", signed(document.Evict(d, key, "west", now.Add(time.Hour), now)), onlyEast},
		{"a hub leaves", signed(document.Leave(d, key, "west", now.Add(time.Hour), now)), onlyEast},
		{"a hub moves behind another", signed(document.MoveBehind(d, key, "west", atEast, now)), onlyEast},
		{"it gets other ports", signed(document.MoveBehind(d, key, "shop", atEast, now)), "[192.0.2.1:15507] via [east]"},
		{"it gets its own address", signed(document.Move(d, key, "shop", elsewhere, now)), "[198.51.100.1:443] via []"},
		{"it rejoins", rejoin(mesh.Member{Name: "shop"}), both},
		{"it rejoins with other ports", rejoin(mesh.Member{Name: "shop", Via: atEast}), "[192.0.2.1:15507] via [east]"},
		{"it rejoins with its own address", rejoin(mesh.Member{Name: "shop", Gateways: elsewhere}), "[198.51.100.1:443] via []"},
	} {
		if got, received := pathOfShop(c.next), pathOfShop(signed(document.Next(d, c.next.Wire()))); got != c.want || received != c.want {
			t.Errorf("%s: the authority has %s and a receiver %s, want %s", c.why, got, received, c.want)
		}
	}
	if got := pathOfShop(d); got != both {
		t.Errorf("a transition changed the document that it started from to %s", got)
	}
}

func TestEarlierReleasesReadTheAddressesAtHubs(t *testing.T) {
	key := newKey(t)
	read, err := document.Stored(resigned(t, withHubs(t, key), key, func(d *documentpb.Document) { d.Members[2].Via = nil }))
	must(t, err)
	if got, want := pathOfShop(read), "[192.0.2.1:15500 192.0.2.2:15501] via []"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestInvalidTunnelsAreRejected(t *testing.T) {
	key := newKey(t)
	d := withHubs(t, key)
	if _, err := document.Admit(d, key, behind("factory", mesh.Tunnel{Hub: "east", Port: 15500}), now); err == nil {
		t.Error("the authority gave one port to two members")
	}
	next, err := document.Admit(d, key, member("factory"), now)
	must(t, err)
	for _, c := range []struct {
		why  string
		via  []*documentpb.Tunnel
		want string // empty: accepted
	}{
		{"the same number at another hub", []*documentpb.Tunnel{{Hub: "west", Port: 15500}}, ""},
		{"another member's port", []*documentpb.Tunnel{{Hub: "west", Port: 15501}}, "is taken"},
		{"two ports at one hub", []*documentpb.Tunnel{{Hub: "west", Port: 15502}, {Hub: "west", Port: 15503}}, "another one there"},
		{"no port", []*documentpb.Tunnel{{Hub: "west"}}, "invalid"},
		{"a port beyond 65535", []*documentpb.Tunnel{{Hub: "west", Port: 1<<16 + 15502}}, "invalid"},
		{"too many hubs", []*documentpb.Tunnel{{}, {}, {}, {}, {}}, "limit 4"},
	} {
		_, err := document.Next(d, resigned(t, next, key, func(d *documentpb.Document) { d.Members[3].Via = c.via }))
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.why, err, c.want)
		}
	}
}
