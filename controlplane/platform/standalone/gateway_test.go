//go:build integration

package standalone

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

type fixedState struct {
	platform.State
	trust *mesh.Trust
}

func (s fixedState) Snapshot() *world.Snapshot { return &world.Snapshot{Trust: s.trust} }

func TestCheckWarnsWithoutReachableGateway(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	open := mesh.Gateway{Address: netip.MustParseAddrPort(listener.Addr().String())}
	closed := mesh.Gateway{Address: netip.AddrPortFrom(netip.MustParseAddr("127.0.0.2"), open.Address.Port())}
	for _, test := range []struct {
		ready     bool
		gateways  []mesh.Gateway
		forwarded int64
		status    health.Status
		message   string
	}{
		{false, []mesh.Gateway{open}, 0, health.Warn, "no east-west gateway is ready"},
		{true, nil, 0, health.Warn, "no gateway address"},
		{true, []mesh.Gateway{closed}, 0, health.Warn, closed.Address.String()},
		{true, []mesh.Gateway{closed}, 1, health.OK, "other clusters are connected"},
		{true, []mesh.Gateway{closed, open}, 0, health.OK, "accepts connections"},
	} {
		c := &cluster{
			state:        fixedState{trust: &mesh.Trust{Self: "east", Members: []mesh.Member{{Name: "east", Gateways: test.gateways}}}},
			gatewayReady: func() bool { return test.ready },
		}
		c.forwarded.Store(test.forwarded)
		if got := c.checkGateway(t.Context()); len(got) != 1 || got[0].Status != test.status || !strings.Contains(got[0].Message, test.message) {
			t.Errorf("%+v: got %+v", test, got)
		}
	}
}
