package checks

import (
	"net/netip"
	"strings"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

func TestGatewayIPv6FailsForProxiesWithoutIPv6(t *testing.T) {
	web, gateway := mesh.WorkloadName{Namespace: "shop", Name: "web"}, mesh.WorkloadName{Name: "gateway"}
	registered := immutable.From(map[mesh.WorkloadName]*mesh.Workload{web: {}})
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

func TestPolicyFamiliesNamesDenyFirst(t *testing.T) {
	policy := func(name, action, ranges string) string {
		return "\n---\n{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: " + name + "}, " +
			"spec: {action: " + action + ", rules: [{from: [{source: {ipBlocks: [" + ranges + "]}}]}]}}"
	}
	text := policy("a", "ALLOW", "'fd00::/8'") + policy("both", "DENY", "10.0.0.0/8, 'fd00::/8'") + policy("z", "DENY", "10.0.0.0/8")
	objects, findings := config.Decode([]config.File{{Data: []byte(text), IPStack: ipstack.Dual}}, "shop")
	if config.HasError(findings) {
		t.Fatal(findings)
	}
	state := world.Folded{}
	for _, o := range objects {
		state = state.Apply(mesh.SetObject{Name: o.ID(), Value: o.Value})
	}
	pod := mesh.Workload{Name: mesh.WorkloadName{Namespace: "shop", Name: "web"}, Address: netip.MustParseAddr("10.0.0.1")}
	if got := PolicyFamilies(state.Apply(mesh.SetWorkload{Workload: new(pod)}).Snapshot()); got != nil {
		t.Errorf("with a single-stack pod: %+v", got)
	}
	pod.SecondAddress = netip.MustParseAddr("fd00::1")
	s := state.Apply(mesh.SetWorkload{Workload: &pod}).Snapshot()
	if got := PolicyFamilies(s); len(got) != 1 || !strings.Contains(got[0].Message, ": shop/z (DENY)") ||
		!strings.HasSuffix(got[0].Message, "shop/a") || strings.Contains(got[0].Message, "shop/both") {
		t.Errorf("got %+v, want shop/z and then shop/a", got)
	}
}
