//go:build linux

package redirect

import (
	"net"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// This file has what nftables rules need to know of an IP family, so that one rule can be written for both.

// Family is IPv4 or IPv6.
type Family struct {
	Name  string // as in nft(8)
	Table nftables.TableFamily
	// Type is that of an address in a set, and Size its length in bytes.
	Type nftables.SetDatatype
	Size uint32
	// source is the offset of that address in the header. The destination follows it (RFC 791, RFC 8200).
	source uint32
}

// The families.
var (
	IPv4 = Family{"ip", nftables.TableFamilyIPv4, nftables.TypeIPAddr, net.IPv4len, 12}
	IPv6 = Family{"ip6", nftables.TableFamilyIPv6, nftables.TypeIP6Addr, net.IPv6len, 8}
)

// FamilyOf returns the family of an address.
func FamilyOf(a netip.Addr) Family {
	if a.Is6() {
		return IPv6
	}
	return IPv4
}

// Source loads a packet's source address.
func (f Family) Source(register uint32) expr.Any {
	return &expr.Payload{DestRegister: register, Base: expr.PayloadBaseNetworkHeader, Offset: f.source, Len: f.Size}
}

// Destination loads a packet's destination address.
func (f Family) Destination(register uint32) expr.Any {
	return &expr.Payload{DestRegister: register, Base: expr.PayloadBaseNetworkHeader, Offset: f.source + f.Size, Len: f.Size}
}

// addressRegister is the first register of the key that Sender and Receiver load.
const addressRegister = unix.NFT_REG32_00

// KeyType is that of a set of addresses with ports.
func (f Family) KeyType() nftables.SetDatatype {
	return nftables.MustConcatSetType(f.Type, nftables.TypeInetService)
}

// Sender loads the source address and port of TCP or UDP.
func (f Family) Sender() []expr.Any { return []expr.Any{f.Source(addressRegister), f.port(0)} }

// Receiver loads the destination address and port of TCP or UDP.
func (f Family) Receiver() []expr.Any { return []expr.Any{f.Destination(addressRegister), f.port(2)} }

func (f Family) port(offset uint32) expr.Any {
	return &expr.Payload{DestRegister: addressRegister + f.Size/4, Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: 2}
}

// Within compares the network of the address in a register with network.
func Within(register uint32, op expr.CmpOp, network netip.Prefix) []expr.Any {
	size := FamilyOf(network.Addr()).Size
	mask := net.CIDRMask(network.Bits(), network.Addr().BitLen())
	return []expr.Any{
		&expr.Bitwise{SourceRegister: register, DestRegister: register, Len: size, Mask: mask, Xor: make([]byte, size)},
		&expr.Cmp{Op: op, Register: register, Data: network.Masked().Addr().AsSlice()},
	}
}
