//go:build linux

package capture

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// rule is an nftables rule or a part of one, in the syntax of nft(8) and as the kernel runs it.
type rule struct {
	text  string
	exprs []expr.Any
}

// join concatenates conditions and actions.
func join(parts ...rule) (r rule) {
	var texts []string
	for _, p := range parts {
		texts, r.exprs = append(texts, p.text), append(r.exprs, p.exprs...)
	}
	r.text = strings.Join(texts, " ")
	return r
}

func part(text string, exprs ...expr.Any) rule { return rule{text, exprs} }

const register = 1

// Offsets in the IPv4, TCP and UDP headers, and TCP flags (RFC 791, RFC 9293, RFC 768).
const (
	protocolOffset, sourceOffset, destinationOffset = 9, 12, 16
	sourcePortOffset, portOffset                    = 0, 2
	udpLengthOffset, udpHeaderLength                = 4, 8
	destination6Offset                              = 24 // RFC 8200
	flagsOffset                                     = 13
	flagSYN, flagRST, flagACK                       = 0x02, 0x04, 0x10
)

// Of linux/netfilter/nf_conntrack_common.h.
const statusDNAT = 1 << 5

func meta(key expr.MetaKey) expr.Any { return &expr.Meta{Key: key, Register: register} }
func equals(data ...byte) expr.Any {
	return &expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: data}
}
func differs(data ...byte) expr.Any {
	return &expr.Cmp{Op: expr.CmpOpNeq, Register: register, Data: data}
}
func native(n uint32) []byte       { return binaryutil.NativeEndian.PutUint32(n) }
func portBytes(port uint16) []byte { return binaryutil.BigEndian.PutUint16(port) }

func masked(mask ...byte) expr.Any {
	return &expr.Bitwise{SourceRegister: register, DestRegister: register, Len: uint32(len(mask)), Mask: mask, Xor: make([]byte, len(mask))}
}

func networkHeader(into, offset, length uint32) expr.Any {
	return &expr.Payload{DestRegister: into, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: length}
}

func transportHeader(into, offset, length uint32) expr.Any {
	return &expr.Payload{DestRegister: into, Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: length}
}

// protocol is tcp or udp.
type protocol string

const tcp, udp protocol = "tcp", "udp"

func (p protocol) field(text string, exprs ...expr.Any) rule {
	number := byte(unix.IPPROTO_TCP)
	if p == udp {
		number = unix.IPPROTO_UDP
	}
	return rule{text, append([]expr.Any{meta(expr.MetaKeyL4PROTO), equals(number)}, exprs...)}
}

func (p protocol) any() rule { return p.field("meta l4proto " + string(p)) }

func (p protocol) port(port uint16) rule {
	return p.field(fmt.Sprintf("%s dport %d", p, port), transportHeader(register, portOffset, 2), equals(portBytes(port)...))
}

func (p protocol) sourcePort(port uint16) rule {
	return p.field(fmt.Sprintf("%s sport %d", p, port), transportHeader(register, sourcePortOffset, 2), equals(portBytes(port)...))
}

// opening matches the first packet of a TCP connection, and notOpening its other packets.
func opening() rule {
	return tcp.field("tcp flags & (syn | ack) == syn", transportHeader(register, flagsOffset, 1), masked(flagSYN|flagACK), equals(flagSYN))
}

func notOpening() rule {
	return tcp.field("tcp flags & (syn | ack) != syn", transportHeader(register, flagsOffset, 1), masked(flagSYN|flagACK), differs(flagSYN))
}

func ipv6() rule {
	return part("meta nfproto ipv6", meta(expr.MetaKeyNFPROTO), equals(unix.NFPROTO_IPV6))
}

func ipv4(text string, exprs ...expr.Any) rule {
	return rule{text, append([]expr.Any{meta(expr.MetaKeyNFPROTO), equals(unix.NFPROTO_IPV4)}, exprs...)}
}

func from(address netip.Addr) rule {
	return ipv4("ip saddr "+address.String(), networkHeader(register, sourceOffset, 4), equals(address.AsSlice()...))
}

func to(address netip.Addr) rule {
	return ipv4("ip daddr "+address.String(), networkHeader(register, destinationOffset, 4), equals(address.AsSlice()...))
}

func toNetwork(network netip.Prefix) rule {
	network = network.Masked()
	if network.Addr().Is6() {
		return part("ip6 daddr "+network.String(), append(ipv6().exprs,
			networkHeader(register, destination6Offset, 16), masked(net.CIDRMask(network.Bits(), 128)...), equals(network.Addr().AsSlice()...))...)
	}
	return ipv4("ip daddr "+network.String(), networkHeader(register, destinationOffset, 4), masked(net.CIDRMask(network.Bits(), 32)...), equals(network.Addr().AsSlice()...))
}

// toMachine matches the machine's own addresses.
func toMachine() rule {
	return part("fib daddr type local", &expr.Fib{Register: register, FlagDADDR: true, ResultADDRTYPE: true}, equals(native(unix.RTN_LOCAL)...))
}

func user(uid uint32) rule {
	return part(fmt.Sprintf("meta skuid %d", uid), meta(expr.MetaKeySKUID), equals(native(uid)...))
}

// otherUser does not match packets without a socket.
func otherUser(uid uint32) rule {
	return part(fmt.Sprintf("meta skuid != %d", uid), meta(expr.MetaKeySKUID), differs(native(uid)...))
}

func arrivesOn(name string) rule {
	return part(fmt.Sprintf("iifname %q", name), meta(expr.MetaKeyIIFNAME), equals(interfaceBytes(name)...))
}

func leavesOn(name string) rule {
	return part(fmt.Sprintf("oifname %q", name), meta(expr.MetaKeyOIFNAME), equals(interfaceBytes(name)...))
}

// interfaceBytes returns a name padded to IFNAMSIZ, or the prefix before a final *.
func interfaceBytes(name string) []byte {
	if prefix, ok := strings.CutSuffix(name, "*"); ok {
		return []byte(prefix)
	}
	return append([]byte(name), make([]byte, unix.IFNAMSIZ-len(name))...)
}

func notRedirected() rule {
	return part("ct status & dnat == 0", &expr.Ct{Register: register, Key: expr.CtKeySTATUS}, masked(native(statusDNAT)...), equals(native(0)...))
}

func leave() rule { return part("return", &expr.Verdict{Kind: expr.VerdictReturn}) }
func drop() rule  { return part("drop", &expr.Verdict{Kind: expr.VerdictDrop}) }
func reset() rule { return part("reject with tcp reset", &expr.Reject{Type: unix.NFT_REJECT_TCP_RST}) }
func jump(name string) rule {
	return part("jump "+name, &expr.Verdict{Kind: expr.VerdictJump, Chain: name})
}

func redirect(port uint16) rule {
	return part(fmt.Sprintf("redirect to :%d", port), &expr.Immediate{Register: register, Data: portBytes(port)}, &expr.Redir{RegisterProtoMin: register})
}

func sourceNAT(address netip.Addr) rule {
	return part("snat ip to "+address.String(), &expr.Immediate{Register: register, Data: address.AsSlice()},
		&expr.NAT{Type: expr.NATTypeSourceNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: register})
}

func inZone(zone uint16) rule {
	return part(fmt.Sprintf("ct zone set %d", zone), &expr.Immediate{Register: register, Data: binaryutil.NativeEndian.PutUint16(zone)},
		&expr.Ct{Register: register, Key: expr.CtKeyZONE, SourceRegister: true})
}

// emptyDatagram, recordRevoked and fromRevoked implement the protocol of [isthmus.dev/isthmus/proxy/redirect.Revoke].
func emptyDatagram() rule { return datagram(0) }

func datagram(payload uint16) rule {
	length := udpHeaderLength + payload
	return udp.field(fmt.Sprintf("udp length %d", length), transportHeader(register, udpLengthOffset, 2), equals(portBytes(length)...))
}

func recordRevoked() rule {
	return ipv4("update @"+revokedSet+" { ip daddr . udp dport }", networkHeader(unix.NFT_REG32_00, destinationOffset, 4), transportHeader(unix.NFT_REG32_01, portOffset, 2),
		&expr.Dynset{SrcRegKey: unix.NFT_REG32_00, SetName: revokedSet, Operation: unix.NFT_DYNSET_OP_UPDATE})
}

func fromRevoked() rule {
	return ipv4("tcp flags & rst == 0 ip saddr . tcp sport @"+revokedSet, transportHeader(register, flagsOffset, 1), masked(flagRST), equals(0),
		networkHeader(unix.NFT_REG32_00, sourceOffset, 4), transportHeader(unix.NFT_REG32_01, sourcePortOffset, 2),
		&expr.Lookup{SourceRegister: unix.NFT_REG32_00, SetName: revokedSet})
}

// NFT_DYNSET_OP_ADD and NFT_DYNSET_OP_DELETE.
const dynsetAdd, dynsetDelete = 0, 2

// changeIPv6 and whileIPv6Open use a set as a flag. nft has no lookup of a constant, so the key is a mark without its bits.
func changeIPv6(verb string, operation uint32) rule {
	return part(verb+" @"+ipv6OpenSet+" { meta mark & 0 }", meta(expr.MetaKeyMARK), masked(0, 0, 0, 0),
		&expr.Dynset{SrcRegKey: register, SetName: ipv6OpenSet, Operation: operation})
}

func whileIPv6Open() rule {
	return part("meta mark & 0 @"+ipv6OpenSet, meta(expr.MetaKeyMARK), masked(0, 0, 0, 0), &expr.Lookup{SourceRegister: register, SetName: ipv6OpenSet})
}

// each returns one rule for each distinct value, in order.
func each[T uint16 | uint32 | string](values []T, condition func(T) rule, action ...rule) (rules []rule) {
	for _, v := range slices.Compact(slices.Sorted(slices.Values(values))) {
		rules = append(rules, join(append([]rule{condition(v)}, action...)...))
	}
	return rules
}
