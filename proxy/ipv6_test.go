//go:build integration

package proxy

import (
	"net"
	"testing"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/proxy/redirect"
	"isthmus.dev/isthmus/xds"
)

func TestMachineSidecarReportsItsOutboundPolicy(t *testing.T) {
	table, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer table.Close()
	offset := table.LocalAddr().(*net.UDPAddr).AddrPort().Port() - redirect.DefaultOutboundPort
	update, captured := wireIPv6(Config{PortOffset: offset, Captured: func() error { return nil }})
	for _, want := range []int{redirect.GateOpen, redirect.GateClose, redirect.GateOpen} {
		listener := translate.OnDemand{Self: "east", Federation: "fed.test", Closed: want == redirect.GateClose}.Plain()
		update(xds.State{}.Apply(xds.ListenerType, []xds.Resource{listener}, nil))
		_ = captured()
		for range 2 {
			if got, err := table.Read(make([]byte, 8)); got != want {
				t.Fatalf("a datagram of %d bytes, want %d: %v", got, want, err)
			}
		}
	}
}
