package checks

import (
	"net/netip"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/internal/pmap"
	"isthmus.dev/isthmus/mesh"
)

func TestGatewayIPv6FailsForProxiesWithoutIPv6(t *testing.T) {
	web, gateway := mesh.WorkloadName{Namespace: "shop", Name: "web"}, mesh.WorkloadName{Name: "gateway"}
	registered := pmap.From(map[mesh.WorkloadName]*mesh.Workload{web: {}})
	four := mesh.Gateway{Address: netip.MustParseAddrPort("192.0.2.1:15443")}
	six := mesh.Gateway{Address: netip.MustParseAddrPort("[fd00::1]:15443")}
	for _, c := range []struct {
		why      string
		gateways []mesh.Gateway
		ipv6     bool
		want     string // empty: no check
	}{
		{"no address", nil, false, ""},
		{"both families", []mesh.Gateway{six, four}, false, ""},
		{"the proxy has IPv6", []mesh.Gateway{six}, true, "ok"},
		{"the proxy lacks IPv6", []mesh.Gateway{six}, false, "fail"},
	} {
		trust := &mesh.Trust{Self: "east", Members: []mesh.Member{
			{Name: "east", Gateways: []mesh.Gateway{six}}, {Name: "west", Gateways: c.gateways},
		}}
		got := ""
		for _, check := range GatewayIPv6(trust, registered, map[mesh.WorkloadName]proxies.Facts{web: {IPv6: c.ipv6}, gateway: {}}) {
			got += string(check.Status)
			if !strings.Contains(check.Message, "west ([fd00::1]:15443)") || strings.Contains(check.Message, "shop/web") == c.ipv6 {
				t.Errorf("%s: %q does not name the member and exactly the proxies without IPv6", c.why, check.Message)
			}
		}
		if got != c.want {
			t.Errorf("%s: status %q, want %q", c.why, got, c.want)
		}
	}
}
