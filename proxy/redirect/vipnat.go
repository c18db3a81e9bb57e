//go:build linux

package redirect

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/mesh/ipstack"
)

// This file translates the virtual IP of an external host to its real address, for the packets that bypass the
// sidecar: UDP, ICMP and TCP on excluded ports.
//
// A sidecar has no CAP_NET_ADMIN, so it fills the map with datagrams that the rules read:
//
//	map real { type ipv4_addr : ipv4_addr; flags dynamic; }
//	chain learn {
//		type filter hook output priority raw - 2
//		SIDECAR @th,128,8 1 delete @real { @th,64,32 : @th,96,32 }
//		SIDECAR add @real { @th,64,32 : @th,96,32 } drop
//	}
//	chain translate { type nat hook output priority PRIORITY; dnat to ip daddr map @real }
//	chain source { type nat hook postrouting priority srcnat - 1; ct original ip daddr VIRTUAL oif != lo masquerade }
//
// SIDECAR matches the sidecar's datagrams to 127.0.0.1 and [Config.Port]. A table for IPv6 has ::1, and longer addresses.

// VIPNAT describes the rules of one sidecar.
type VIPNAT struct {
	// Table is the name of a table of the family of Virtual.
	Table string
	// Virtual is the range of virtual IPs.
	Virtual netip.Prefix
	// Mark identifies the sidecar's sockets. If it is 0, User does.
	Mark, User uint32
	// Port is the sidecar's inbound port, which tells the sidecars of a machine apart.
	Port uint16
	// Priority must follow that of the chain that redirects connections to the sidecar.
	Priority int32
	// Clients are the users whose packets are translated; empty means all.
	Clients []uint32
	// SkipTCP is for a sidecar that gets every TCP connection to a virtual IP.
	SkipTCP bool
}

// Offsets from the start of the UDP header. The real address and the flag to replace follow the virtual address.
const portOffset, virtualOffset = 2, 8

const (
	vipnatKey, value   = unix.NFT_REG_1, unix.NFT_REG_2
	vipnatDynsetDelete = 2 // NFT_DYNSET_OP_DELETE, since Linux 5.4
	loopbackIndex      = 1
	learnPriority      = -302
	sourcePriority     = 99
)

// localhost returns the loopback address of another address's family.
func localhost(like netip.Addr) netip.Addr {
	if like.Is6() {
		return netip.IPv6Loopback()
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}

func (c VIPNAT) family() Family { return FamilyOf(c.Virtual.Addr()) }

// InstallVIPNAT installs the rules in the network namespace of the calling thread. It retains the addresses of an earlier call.
func InstallVIPNAT(c VIPNAT) error {
	conn, err := nftables.New()
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	table := conn.AddTable(&nftables.Table{Family: c.family().Table, Name: c.Table})
	// With a size, the kernel would allocate the whole hash table at once: 2 MB. Without one, the table grows as needed, and
	// the kernel limits a map that rules fill to 65,535 elements.
	set := &nftables.Set{
		Table: table, Name: "real", KeyType: c.family().Type, DataType: c.family().Type,
		IsMap: true, Dynamic: true,
	}
	if err := conn.AddSet(set, nil); err != nil {
		return fmt.Errorf("add nftables map %s: %w", set.Name, err)
	}
	replace := func(name string, kind nftables.ChainType, hook *nftables.ChainHook, priority int32, rules ...[]expr.Any) {
		chain := &nftables.Chain{Table: table, Name: name}
		conn.AddChain(chain) // deleting a missing chain is an error
		conn.FlushChain(chain)
		conn.DelChain(chain)
		chain.Type, chain.Hooknum, chain.Priority = kind, hook, new(nftables.ChainPriority(priority))
		conn.AddChain(chain)
		for _, rule := range rules {
			conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: rule})
		}
	}
	replace("learn", nftables.ChainTypeFilter, nftables.ChainHookOutput, learnPriority, c.learn(set)...)
	replace("translate", nftables.ChainTypeNAT, nftables.ChainHookOutput, c.Priority, c.translate(set)...)
	// The kernel chose the source address for the virtual IP, and the real one may be behind another interface.
	wasVirtual := append([]expr.Any{&expr.Ct{Key: expr.CtKeyDST, Register: vipnatKey}}, Within(vipnatKey, expr.CmpOpEq, c.Virtual)...)
	replace("source", nftables.ChainTypeNAT, nftables.ChainHookPostrouting, sourcePriority, append(wasVirtual,
		&expr.Meta{Key: expr.MetaKeyOIF, Register: vipnatKey},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: vipnatKey, Data: binaryutil.NativeEndian.PutUint32(loopbackIndex)},
		&expr.Masq{},
	))
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("apply nftables table %s %s: %w", c.family().Name, c.Table, err)
	}
	return nil
}

func (c VIPNAT) learn(set *nftables.Set) [][]expr.Any {
	owner := metaIs(expr.MetaKeySKUID, c.User)
	if c.Mark != 0 {
		owner = metaIs(expr.MetaKeyMARK, c.Mark)
	}
	sidecar := slices.Concat(protocolIs(unix.IPPROTO_UDP), owner,
		equal(c.family().Destination(vipnatKey), localhost(c.Virtual.Addr()).AsSlice()),
		equal(transport(vipnatKey, portOffset, 2), binaryutil.BigEndian.PutUint16(c.Port)))
	size := c.family().Size
	change := func(operation uint32) []expr.Any {
		return []expr.Any{
			transport(vipnatKey, virtualOffset, size), transport(value, virtualOffset+size, size),
			&expr.Dynset{SrcRegKey: vipnatKey, SrcRegData: value, SetName: set.Name, SetID: set.ID, Operation: operation},
		}
	}
	return [][]expr.Any{
		slices.Concat(sidecar, equal(transport(vipnatKey, virtualOffset+2*size, 1), []byte{1}), change(vipnatDynsetDelete)),
		slices.Concat(sidecar, change(unix.NFT_DYNSET_OP_ADD), []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}),
	}
}

func (c VIPNAT) translate(set *nftables.Set) (rules [][]expr.Any) {
	if c.SkipTCP {
		rules = append(rules, append(protocolIs(unix.IPPROTO_TCP), &expr.Verdict{Kind: expr.VerdictReturn}))
	}
	dnat := []expr.Any{
		c.family().Destination(vipnatKey),
		&expr.Lookup{SourceRegister: vipnatKey, DestRegister: vipnatKey, IsDestRegSet: true, SetName: set.Name, SetID: set.ID},
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(c.family().Table), RegAddrMin: vipnatKey},
	}
	if len(c.Clients) == 0 {
		return append(rules, dnat)
	}
	for _, user := range c.Clients {
		rules = append(rules, slices.Concat(metaIs(expr.MetaKeySKUID, user), dnat))
	}
	return rules
}

func equal(load expr.Any, want []byte) []expr.Any {
	return []expr.Any{load, &expr.Cmp{Op: expr.CmpOpEq, Register: vipnatKey, Data: want}}
}

func metaIs(what expr.MetaKey, want uint32) []expr.Any {
	return equal(&expr.Meta{Key: what, Register: vipnatKey}, binaryutil.NativeEndian.PutUint32(want))
}

func protocolIs(protocol byte) []expr.Any {
	return equal(&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: vipnatKey}, []byte{protocol})
}

func transport(register, offset, length uint32) expr.Any {
	return &expr.Payload{DestRegister: register, Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: length}
}

// Set translates virtual, in the form of actual's family, to actual for new flows. It uses only c.Mark and c.Port, and must run
// as the sidecar. An existing translation changes only if replace is set, which leaves a moment without any.
func (c VIPNAT) Set(virtual, actual netip.Addr, replace bool) error {
	domain, to := unix.AF_INET, unix.Sockaddr(&unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: int(c.Port)})
	if actual.Is6() {
		domain, to, virtual = unix.AF_INET6, &unix.SockaddrInet6{Addr: localhost(actual).As16(), Port: int(c.Port)}, ipstack.ToIPv6(virtual)
	}
	fd, err := unix.Socket(domain, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open a socket: %w", err)
	}
	defer unix.Close(fd)
	if c.Mark != 0 {
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK, int(c.Mark)); err != nil {
			return fmt.Errorf("mark a socket: %w", err)
		}
	}
	datagram := slices.Concat(virtual.AsSlice(), actual.AsSlice(), []byte{0})
	if replace {
		datagram[len(datagram)-1] = 1
	}
	switch err := unix.Sendto(fd, datagram, 0, to); {
	case errors.Is(err, unix.EPERM): // the rule has recorded the addresses and dropped the datagram
		return nil
	case err != nil:
		return fmt.Errorf("update the nftables map: %w", err)
	}
	return errors.New("the nftables rules that translate virtual IPs are missing")
}
