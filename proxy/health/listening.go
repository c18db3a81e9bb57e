package health

import (
	"net/netip"
	"time"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/proxy/tcpconn"
)

const (
	// listenEvery is how often the socket table is read if the application is not probed.
	listenEvery = 5 * time.Second
	// listenGrace is how long a port may lack a listener before it is reported. An application starts after its sidecar.
	listenGrace = 10 * time.Second
)

// closedPorts has the time since which each port has had no listener.
type closedPorts map[uint16]time.Time

// read looks up the application's listeners in the kernel's table, without a connection. It returns nil if the table cannot be
// read, or if a port is within its grace period.
func (c *closedPorts) read(apps []app, now time.Time) *workloadpb.Listening {
	var kernel tcpconn.Table
	defer kernel.Close()
	known, out, before := true, &workloadpb.Listening{}, *c
	listens := func(ip netip.Addr, port uint16) bool {
		_, found, err := kernel.Find(netip.AddrPortFrom(ip, port), netip.AddrPort{})
		known = known && (err == nil || ip == netip.IPv6Loopback()) // the kernel may lack IPv6
		return found
	}
	*c = closedPorts{}
	for _, a := range apps {
		port := a.address.Port()
		if listens(a.address.Addr(), port) {
			continue
		}
		since, was := before[port]
		if !was {
			since = now
		}
		(*c)[port] = since
		switch {
		case listens(netip.AddrFrom4([4]byte{127, 0, 0, 1}), port) || listens(netip.IPv6Loopback(), port):
			out.LoopbackOnly = append(out.LoopbackOnly, uint32(port))
		case now.Sub(since) >= listenGrace:
			out.Closed = append(out.Closed, uint32(port))
		default:
			known = false
		}
	}
	if !known {
		return nil
	}
	return out
}
