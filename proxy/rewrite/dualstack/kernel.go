package dualstack

import (
	"errors"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/mesh/ipstack"
)

// kernel is the network namespace of the process.
type kernel struct{}

func (kernel) hasAddress() bool {
	return hasAny(func(a netip.Addr) bool { return a.Is6() && a.IsGlobalUnicast() })
}

func (kernel) isPublic() bool {
	return hasAny(func(a netip.Addr) bool { return a.Is6() && a.IsGlobalUnicast() && !a.IsPrivate() })
}

func (kernel) hasIPv4() bool { return hasAny(netip.Addr.Is4) }

func hasAny(wanted func(netip.Addr) bool) bool {
	all, _ := net.InterfaceAddrs() // if they cannot be listed, IPv4 still works
	return slices.ContainsFunc(all, func(a net.Addr) bool {
		p, err := netip.ParsePrefix(a.String())
		return err == nil && !ipstack.IsOwn(p.Addr()) && wanted(p.Addr())
	})
}

// hasRoute connects a UDP socket, which only makes the kernel choose a route and a source address.
func (kernel) hasRoute(to netip.AddrPort) bool {
	conn, err := net.DialUDP("udp6", nil, net.UDPAddrFromAddrPort(to))
	if err != nil {
		return false
	}
	defer conn.Close()
	source, ok := conn.LocalAddr().(*net.UDPAddr)
	return ok && (source.IP.IsGlobalUnicast() || to.Addr().IsLoopback())
}

// inUse binds the port as Envoy would, but does not listen.
func (kernel) inUse(p port) bool {
	kind, options := unix.SOCK_STREAM, []int{unix.SO_REUSEADDR}
	if p.udp {
		kind, options = unix.SOCK_DGRAM, nil
	}
	if p.shared {
		options = append(options, unix.SO_REUSEPORT)
	}
	fd, err := unix.Socket(unix.AF_INET6, kind|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return true
	}
	defer func() { _ = unix.Close(fd) }()
	err = unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 1)
	for _, option := range options {
		err = errors.Join(err, unix.SetsockoptInt(fd, unix.SOL_SOCKET, option, 1))
	}
	// Any other error of bind, such as a missing privilege, applies to IPv4 too.
	return err != nil || errors.Is(unix.Bind(fd, &unix.SockaddrInet6{Port: int(p.number)}), unix.EADDRINUSE)
}
