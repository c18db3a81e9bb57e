package xdsproxy

import (
	"slices"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

func TestGatewayKeepsTheListenerOfEachPortWhileOthersChange(t *testing.T) {
	driver, versions := rewrite.New(splitGateway(mesh.EastWest)...), map[uint32]string{}
	for _, ports := range [][]uint32{{15443}, {443, 15443}, {443, 15443, 16443}, {443}, {443, 15443}} {
		l := &listenerv3.Listener{Name: xdsname.GatewayListener}
		for _, port := range ports {
			socket := &corev3.SocketAddress{Address: "0.0.0.0", PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: port}}
			address := &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: socket}}
			l.AdditionalAddresses = append(l.AdditionalAddresses, &listenerv3.AdditionalAddress{Address: address})
		}
		l.Address, l.AdditionalAddresses = l.AdditionalAddresses[0].Address, l.AdditionalAddresses[1:]
		whole, err := xds.New(l.Name, l)
		if err != nil {
			t.Fatal(err)
		}
		var open []uint32
		for r := range driver.Apply(xds.State{}.Apply(xds.ListenerType, []xds.Resource{whole}, nil)).All(xds.ListenerType) {
			if err := r.Body.UnmarshalTo(l); err != nil {
				t.Fatal(err)
			}
			port := l.GetAddress().GetSocketAddress().GetPortValue()
			if was, known := versions[port]; known && was != r.Version {
				t.Errorf("with ports %v, the listener of port %d changes to %v", ports, port, l)
			}
			open, versions[port] = append(open, port), r.Version
		}
		if !slices.Equal(slices.Sorted(slices.Values(open)), ports) {
			t.Errorf("open ports are %v, want %v", open, ports)
		}
	}
}
