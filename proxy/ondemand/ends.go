package ondemand

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"

	"isthmus.dev/isthmus/mesh/ipstack"
)

// ends are the addresses of a workload's connection. A virtual IP has its IPv4 form.
type ends struct{ from, to netip.AddrPort }

func endsOf(from, to netip.AddrPort) ends {
	return ends{from, netip.AddrPortFrom(ipstack.Stored(to.Addr()), to.Port())}
}

// header returns the line of the PROXY protocol, version 1. Its addresses must have one family, so a client that is led to a
// server of the other family appears at that family's loopback address.
func (c ends) header() []byte {
	from, to := c.from.Addr(), c.to.Addr()
	if from.Is6() {
		to = ipstack.ToIPv6(to)
	}
	family, loopback := "TCP4", netip.AddrFrom4([4]byte{127, 0, 0, 1})
	if to.Is6() {
		family, loopback = "TCP6", netip.IPv6Loopback()
	}
	if from.Is6() != to.Is6() {
		from = loopback
	}
	return fmt.Appendf(nil, "PROXY %s %s %s %d %d\r\n", family, from, to, c.from.Port(), c.to.Port())
}

// parseHeader reads the line "PROXY FAMILY SOURCE DESTINATION SOURCEPORT DESTINATIONPORT".
func parseHeader(line string) (ends, error) {
	if f := strings.Fields(line); len(f) == 6 && f[0] == "PROXY" && (f[1] == "TCP4" || f[1] == "TCP6") {
		from, badSource := netip.ParseAddrPort(net.JoinHostPort(f[2], f[4]))
		to, badDestination := netip.ParseAddrPort(net.JoinHostPort(f[3], f[5]))
		if badSource == nil && badDestination == nil {
			return endsOf(from, to), nil
		}
	}
	return ends{}, fmt.Errorf("invalid PROXY protocol header %.120q", line)
}

// readSplitHeader reads a PROXY protocol header of version 2: splitPrefix, the family and the length, two addresses and two ports.
func readSplitHeader(in io.Reader) (ends, error) {
	start := make([]byte, len(splitPrefix)+3)
	if _, err := io.ReadFull(in, start); err != nil {
		return ends{}, err
	}
	size := net.IPv4len
	switch string(start) {
	case splitPrefix + "\x11\x00\x0c":
	case splitPrefix + "\x21\x00\x24":
		size = net.IPv6len
	default:
		return ends{}, fmt.Errorf("invalid PROXY protocol header %q", start)
	}
	fields := make([]byte, 2*size+4)
	if _, err := io.ReadFull(in, fields); err != nil {
		return ends{}, err
	}
	end := func(i int) netip.AddrPort {
		address, _ := netip.AddrFromSlice(fields[i*size:][:size]) // the size is valid
		return netip.AddrPortFrom(address, binary.BigEndian.Uint16(fields[2*size+2*i:]))
	}
	return endsOf(end(0), end(1)), nil
}
