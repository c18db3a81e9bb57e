package dualstack

import (
	"fmt"
	"log/slog"
	"net/netip"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
)

type fakeNetwork struct {
	address, route, noIPv4, public bool
	busy                           uint16
}

func (n *fakeNetwork) hasAddress() bool             { return n.address }
func (n *fakeNetwork) hasIPv4() bool                { return !n.noIPv4 }
func (n *fakeNetwork) isPublic() bool               { return n.public }
func (n *fakeNetwork) hasRoute(netip.AddrPort) bool { return n.route }
func (n *fakeNetwork) inUse(p port) bool            { return p.number == n.busy }

func address(protocol corev3.SocketAddress_Protocol, ip string, number uint32) *corev3.Address {
	return &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
		Protocol: protocol, Address: ip, PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: number},
	}}}
}

// additional applies a listener, and returns the additional addresses that Envoy gets.
func additional(t *testing.T, driver *rewrite.Driver, l *listenerv3.Listener) string {
	t.Helper()
	in := proxytest.Must(xds.New("l", l))(t)
	r, _ := driver.Apply(xds.State{}.Apply(xds.ListenerType, []xds.Resource{in}, nil)).Get(xds.ListenerType, "l")
	got := &listenerv3.Listener{}
	if err := r.Body.UnmarshalTo(got); err != nil {
		t.Fatal(err)
	}
	if len(got.AdditionalAddresses) == len(l.AdditionalAddresses) && r.Version != in.Version {
		t.Errorf("a listener without a new address has changed: %v", got)
	}
	var all []string
	for _, more := range got.AdditionalAddresses {
		s := more.GetAddress().GetSocketAddress()
		if s.GetIpv4Compat() {
			t.Errorf("%v accepts IPv4 clients as mapped addresses", s)
		}
		all = append(all, fmt.Sprintf("%s %s %d", s.GetProtocol(), s.GetAddress(), s.GetPortValue()))
	}
	return fmt.Sprint(all)
}

func TestGatewaysListenOnIPv6WhereTheyHaveIt(t *testing.T) {
	const tcp, udp = corev3.SocketAddress_TCP, corev3.SocketAddress_UDP
	web := &listenerv3.Listener{Address: address(tcp, "0.0.0.0", 80)}
	two := &listenerv3.Listener{
		Address: web.Address, AdditionalAddresses: []*listenerv3.AdditionalAddress{{Address: address(tcp, "0.0.0.0", 81)}},
	}
	dual := fakeNetwork{address: true}
	for _, c := range []struct {
		why      string
		kind     mesh.ProxyKind
		network  fakeNetwork
		listener *listenerv3.Listener
		want     string
	}{
		{"ingress", mesh.Ingress, dual, web, "[TCP :: 80]"},
		{"HTTP/3", mesh.Ingress, dual, &listenerv3.Listener{Address: address(udp, "0.0.0.0", 443)}, "[UDP :: 443]"},
		{"east-west with two ports", mesh.EastWest, dual, two, "[TCP 0.0.0.0 81 TCP :: 80 TCP :: 81]"},
		{"no IPv6", mesh.Ingress, fakeNetwork{}, web, "[]"},
		{"another process has the port", mesh.Ingress, fakeNetwork{address: true, busy: 80}, web, "[]"},
		{"bound to one address", mesh.Ingress, dual, &listenerv3.Listener{Address: address(tcp, "10.0.0.1", 80)}, "[]"},
		{"internal listener", mesh.Ingress, dual, &listenerv3.Listener{Name: "inside_80"}, "[]"},
		{"sidecar", mesh.Sidecar, dual, web, "[]"},
	} {
		a := rewrite.New(newAdapter(c.kind, slog.New(slog.DiscardHandler), &c.network).Steps()...)
		if got := additional(t, a, c.listener); got != c.want {
			t.Errorf("%s: got %s, want %s", c.why, got, c.want)
		}
		// Envoy would reject an update with other addresses.
		c.network = fakeNetwork{address: !c.network.address}
		updated := &listenerv3.Listener{Name: "updated", Address: c.listener.Address, AdditionalAddresses: c.listener.AdditionalAddresses}
		if got := additional(t, a, updated); got != c.want {
			t.Errorf("%s, after the network has changed: got %s, want %s", c.why, got, c.want)
		}
	}
}

func TestGatewayAddressesFollowRoutes(t *testing.T) {
	const four, six = "192.0.2.1:15443", "[fd00::1]:15443"
	n := &fakeNetwork{}
	a := newAdapter(mesh.Sidecar, slog.New(slog.DiscardHandler), n)
	driver := rewrite.New(a.Steps()...)
	for _, step := range []struct {
		why      string
		gateways []string
		network  fakeNetwork
		want     string // priority and address
		usable   bool
	}{
		{"IPv4", []string{four}, fakeNetwork{}, "[0 192.0.2.1]", false},
		{"both, without IPv6", []string{six, four}, fakeNetwork{}, "[0 192.0.2.1]", false},
		{"both, with IPv6", []string{six, four}, fakeNetwork{address: true, route: true}, "[0 192.0.2.1 1 fd00::1]", true},
		{"both, without IPv4", []string{six, four}, fakeNetwork{address: true, route: true, noIPv4: true}, "[0 fd00::1]", true},
		{"only IPv6", []string{six}, fakeNetwork{address: true, route: true}, "[0 fd00::1]", true},
		{"the route is removed", []string{six}, fakeNetwork{address: true}, "[]", false},
		{"IPv4 again", []string{four}, fakeNetwork{address: true}, "[0 192.0.2.1]", true},
	} {
		west := mesh.Member{Name: "west"}
		for _, g := range step.gateways {
			west.Gateways = append(west.Gateways, mesh.Gateway{Address: netip.MustParseAddrPort(g)})
		}
		trust := &mesh.Trust{Self: "east", Federation: "fed.test", Members: []mesh.Member{{Name: "east"}, west}}
		*n = step.network
		a.refresh()
		state := xds.State{}.Apply(xds.EndpointType, translate.Common(trust)[xds.EndpointType], nil)
		r, _ := driver.Apply(state).Get(xds.EndpointType, translate.GatewayClusterName("west"))
		assignment := &endpointv3.ClusterLoadAssignment{}
		if err := r.Body.UnmarshalTo(assignment); err != nil {
			t.Fatal(err)
		}
		var got []any
		for _, group := range assignment.Endpoints {
			for _, e := range group.LbEndpoints {
				got = append(got, group.Priority, e.GetEndpoint().GetAddress().GetSocketAddress().GetAddress())
			}
		}
		if fmt.Sprint(got) != step.want || a.Usable() != step.usable {
			t.Errorf("%s: got %v and usable %v, want %s and %v", step.why, got, a.Usable(), step.want, step.usable)
		}
	}
}
