package hubtunnel

import (
	"net"
	"net/netip"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/proxytest"
)

func TestSharesLeaveCapacityForOtherSourcesAndMembers(t *testing.T) {
	t.Parallel()
	type client struct {
		member mesh.ClusterName
		source string
		want   int // connections, if it takes all that it can
	}
	for _, c := range []struct {
		why      string
		bySource bool
		clients  []client
	}{
		{"each source gets less than the last", true, []client{{"shop", "192.0.2.1", 25}, {"shop", "192.0.2.2", 13}}},
		{"a source has a share at each member", true, []client{{"shop", "192.0.2.1", 25}, {"factory", "192.0.2.1", 19}}},
		{"an IPv6 network is one source", true, []client{{"shop", "2001:db8::1", 25}, {"shop", "2001:db8::2", 0}, {"shop", "2001:db9::1", 13}}},
		{"a mapped address is the IPv4 one", true, []client{{"shop", "192.0.2.1", 25}, {"shop", "::ffff:192.0.2.1", 0}}},
		{"without a source limit", false, []client{{"shop", "192.0.2.1", 50}, {"shop", "192.0.2.2", 0}, {"factory", "192.0.2.1", 25}}},
	} {
		s := newShares(100, c.bySource)
		var releases []func()
		for _, client := range c.clients {
			from, before := net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(client.source), 1)), len(releases)
			for release, ok := s.take(client.member, from); ok; release, ok = s.take(client.member, from) {
				releases = append(releases, release)
			}
			if got := len(releases) - before; got != client.want {
				t.Errorf("%s: %s got %d connections to %s, want %d", c.why, client.source, got, client.member, client.want)
			}
		}
		for _, release := range releases {
			release()
		}
		if s.any() || s.free != 100 {
			t.Errorf("%s: after all have closed, %d are free and %v are held", c.why, s.free, s.held)
		}
	}
}

func TestClientBeyondItsShareIsRefusedUntilOneCloses(t *testing.T) {
	t.Parallel()
	f := newFederation(t, "shop")
	config := f.gateway("hub")
	config.Capacity = 16 // half for tunnels, half of that for the member, and half of that for the source
	hub := f.startHubWith("hub", config, "shop")
	f.startMember("shop", hub.address(), echo("shop"))
	hub.awaitTunnel("shop", true)
	first := proxytest.Must(f.connect("shop"))(t)
	proxytest.Must(f.connect("shop"))(t)
	if _, err := f.connect("shop"); err == nil {
		t.Fatal("a third connection was served")
	}
	_ = first.Close()
	await(t, "a connection in its place", func() bool {
		_, err := f.connect("shop")
		return err == nil
	})
}
