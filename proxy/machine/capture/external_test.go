//go:build linux

package capture

import (
	"log/slog"
	"net"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
)

func TestUDPReachesTheRealAddressOfAnExternalHost(t *testing.T) {
	l := newLab(t)
	check(t, netlink.RouteAdd(&netlink.Route{Gw: net.ParseIP(peerIP)}))
	l.onPeer(func() { l.serveUDP("peer", peerIP+":514") })
	k := keeper{cfg: Config{Log: slog.New(slog.DiscardHandler)}, plan: NewPlan(web, asSidecar)}
	check(t, k.install())
	vip := netip.MustParseAddr("240.240.0.9")
	check(t, k.plan.external.Set(vip, netip.MustParseAddr(peerIP), false))

	k.plan = NewPlan(web, asUser) // the address outlasts a new plan
	check(t, k.install())
	if err := k.plan.external.Set(vip, localhost, true); err == nil {
		t.Error("the application can change a translation")
	}
	if got := greeting("udp", nil, "240.240.0.9:514"); got != "peer" {
		t.Errorf("got %q, want the peer's response", got)
	}
}
