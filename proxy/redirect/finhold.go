package redirect

import (
	"fmt"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// This file keeps a FIN from a sidecar while it would make Envoy lose data: a WebSocket server's (see [HoldWebSocketFIN]), and a
// plaintext client's while Envoy inspects the connection.
//
// The inbound listener must read the first bytes to recognize mTLS, and Envoy discards a connection whose FIN arrives meanwhile,
// together with its bytes. These rules drop a FIN in a connection's first second, unless Envoy has sent data. The client's kernel
// retransmits it.
//
//	set young, answered { type ipv4_addr . inet_service; flags dynamic,timeout; timeout 1s; }
//	chain hold_fin {
//		type filter hook input priority srcnat + 2
//		tcp dport PORT tcp flags syn update @young { ip saddr . tcp sport }
//		tcp dport PORT tcp flags fin ip saddr . tcp sport @young ip saddr . tcp sport != @answered drop
//	}
//	chain release_fin {
//		type filter hook output priority raw
//		tcp sport PORT tcp flags psh,fin ip daddr . tcp dport @young update @answered { ip daddr . tcp dport }
//	}

const (
	// hold exceeds the default detection timeout of 200 ms by enough for a busy Envoy.
	hold = time.Second
	// maxConnections limits each set. The FIN of a further connection passes.
	maxConnections = 1 << 16
)

// Offsets in the TCP header, and TCP flags (RFC 9293).
const (
	sourcePort, destinationPort = 0, 2
	dataOffset, flags           = 12, 13
	fin, syn, rst, push         = 0x01, 0x02, 0x04, 0x08
)

// key is the first of the registers for a client's address and port.
const key = addressRegister

// HoldFIN adds the rules for a sidecar's inbound port to a transaction that creates table.
func HoldFIN(conn *nftables.Conn, table *nftables.Table, port uint16) error {
	family := familyOf(table)
	young, answered := clients(table, family, "young"), clients(table, family, "answered")
	for _, set := range []*nftables.Set{young, answered} {
		if err := conn.AddSet(set, nil); err != nil {
			return fmt.Errorf("add nftables set %s: %w", set.Name, err)
		}
	}
	sender, receiver := family.Sender(), family.Receiver()
	drop := []expr.Any{lookup(young, true), lookup(answered, false), &expr.Verdict{Kind: expr.VerdictDrop}}
	addChain(conn, afterNAT(table, "hold_fin"),
		slices.Concat(segment(table, destinationPort, port, syn), sender, []expr.Any{update(young)}),
		slices.Concat(segment(table, destinationPort, port, fin), sender, drop))
	addChain(conn, beforeNAT(table, "release_fin"),
		slices.Concat(segment(table, sourcePort, port, push|fin), receiver, []expr.Any{lookup(young, true), update(answered)}))
	return nil
}

func familyOf(table *nftables.Table) Family {
	if table.Family == nftables.TableFamilyIPv6 {
		return IPv6
	}
	return IPv4
}

// afterNAT is a chain that sees the packets to Envoy with the addresses of its socket. beforeNAT is one for those from Envoy.
func afterNAT(table *nftables.Table, name string) *nftables.Chain {
	priority := *nftables.ChainPriorityNATSource + 2
	return &nftables.Chain{Table: table, Name: name, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookInput, Priority: &priority}
}

func beforeNAT(table *nftables.Table, name string) *nftables.Chain {
	priority := nftables.ChainPriorityRaw
	return &nftables.Chain{Table: table, Name: name, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookOutput, Priority: priority}
}

func addChain(conn *nftables.Conn, chain *nftables.Chain, rules ...[]expr.Any) {
	conn.AddChain(chain)
	for _, rule := range rules {
		conn.AddRule(&nftables.Rule{Table: chain.Table, Chain: chain, Exprs: rule})
	}
}

func clients(table *nftables.Table, family Family, name string) *nftables.Set {
	return &nftables.Set{
		Table: table, Name: name, KeyType: family.KeyType(),
		Dynamic: true, HasTimeout: true, Timeout: hold, Size: maxConnections,
	}
}

// onlyIPv4 matches IPv4 in a table of both families. In an IPv4 table, nft 1.0.6 aborts when it lists a rule with that match.
func onlyIPv4(table *nftables.Table) []expr.Any {
	if table.Family != nftables.TableFamilyINet {
		return nil
	}
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: key},
		&expr.Cmp{Op: expr.CmpOpEq, Register: key, Data: []byte{unix.NFPROTO_IPV4}},
	}
}

// segment matches TCP with a port at an offset, and with any of some flags.
func segment(table *nftables.Table, offset uint32, port uint16, anyOf byte) []expr.Any {
	return slices.Concat(onlyIPv4(table), isTCP(), []expr.Any{
		&expr.Payload{DestRegister: key, Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: 2},
		&expr.Cmp{Op: expr.CmpOpEq, Register: key, Data: binaryutil.BigEndian.PutUint16(port)},
	}, hasFlag(anyOf))
}

func isTCP() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: key},
		&expr.Cmp{Op: expr.CmpOpEq, Register: key, Data: []byte{unix.IPPROTO_TCP}},
	}
}

func hasFlag(anyOf byte) []expr.Any {
	return append(someFlags(anyOf), &expr.Cmp{Op: expr.CmpOpNeq, Register: key, Data: []byte{0}})
}

// someFlags loads those of a segment's flags that are in mask.
func someFlags(mask byte) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: key, Base: expr.PayloadBaseTransportHeader, Offset: flags, Len: 1},
		&expr.Bitwise{SourceRegister: key, DestRegister: key, Len: 1, Mask: []byte{mask}, Xor: []byte{0}},
	}
}

func lookup(set *nftables.Set, present bool) expr.Any {
	return &expr.Lookup{SourceRegister: key, SetName: set.Name, SetID: set.ID, Invert: !present}
}

func update(set *nftables.Set) expr.Any {
	return &expr.Dynset{SrcRegKey: key, SetName: set.Name, SetID: set.ID, Operation: unix.NFT_DYNSET_OP_UPDATE}
}
