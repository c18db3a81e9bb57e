//go:build linux

package machine

import (
	"net"
	"net/netip"
	"os"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/internal/hint"
)

// IsCopy reports whether an error says that this host is a copy of the enrolled machine.
func IsCopy(err error) bool {
	return hint.CodeOf(err) == adminrpc.CodeNotEnrolled && status.Code(err) == codes.PermissionDenied
}

// host describes this host, given the local end of its connection to the control plane, which may be nil.
func (e Enrollment) host(local net.Addr) *adminpb.MachineHost {
	if e.inspect != nil {
		return e.inspect()
	}
	host := &adminpb.MachineHost{}
	interfaces, err := net.Interfaces()
	addresses, failed := net.InterfaceAddrs()
	if err != nil || failed != nil {
		return nil // a partial list would look like another host's
	}
	host.All = ipv4(addresses)
	if address, err := detectAddress(local); err == nil {
		host.Address = address.String()
	}
	var physical string // for an address on a tunnel, which has no MAC address
	for _, i := range interfaces {
		mac := i.HardwareAddr.String()
		if len(i.HardwareAddr) != ethernetBytes {
			continue
		}
		host.All = append(host.All, mac)
		if host.Mac != "" {
			continue
		}
		if own, err := i.Addrs(); err == nil && slices.Contains(ipv4(own), host.Address) {
			host.Mac = mac
		} else if _, err := os.Stat("/sys/class/net/" + i.Name + "/device"); err == nil && physical == "" {
			physical = mac
		}
	}
	if host.Mac == "" {
		host.Mac = physical
	}
	return host
}

const ethernetBytes = 6

func ipv4(addresses []net.Addr) (out []string) {
	for _, a := range addresses {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Is4() && p.Addr().IsGlobalUnicast() {
			out = append(out, p.Addr().String())
		}
	}
	return out
}

// detectAddress returns the local address of a connection if others can reach it, and otherwise the host's primary one.
func detectAddress(local net.Addr) (netip.Addr, error) {
	if local != nil {
		if at, err := netip.ParseAddrPort(local.String()); err == nil && at.Addr().Is4() && at.Addr().IsGlobalUnicast() {
			return at.Addr(), nil
		}
	}
	return transport.PrimaryAddress()
}
