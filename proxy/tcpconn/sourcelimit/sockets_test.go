package sourcelimit

import (
	"net"
	"net/netip"
	"testing"

	"isthmus.dev/isthmus/test/kit/testport"
)

func TestSocketsThatAreOnlyBoundAreNoConnections(t *testing.T) {
	testport.Reserve(t)
	listener := reusePort(t, 0, make(chan net.Conn))
	port := netip.MustParseAddrPort(listener.Addr().String())
	open, listeners, err := listSockets(port)
	if err != nil || len(open) != 0 || len(listeners) != 1 {
		t.Errorf("listSockets(%s) = connections %v, listeners %v, %v; want only one listener", port, open, listeners, err)
	}
}
