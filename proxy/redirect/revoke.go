package redirect

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/hint"
)

// Envoy cannot close one chosen connection, and the kernel does so only for a process with CAP_NET_ADMIN, which an
// injected sidecar lacks. The init container has that capability, so it leaves rules behind that the sidecar can trigger:
//
//	table ip isthmus_revoke {
//		set revoked { type ipv4_addr . inet_service; flags dynamic,timeout; timeout 30s; }
//		chain revoke {
//			type filter hook output priority raw - 1
//			meta skuid USER udp length 8 update @revoked { ip daddr . udp dport } drop
//		}
//		chain reset {
//			type filter hook input priority srcnat + 1
//			tcp dport 15006 tcp flags & rst == 0 ip saddr . tcp sport @revoked reject with tcp reset
//		}
//	}
//
// The client is reset with its next packet, and its reply to Envoy's next packet resets Envoy's socket. On an idle
// connection the inbound listener's TCP keepalive supplies those packets.

const revokeTable = "isthmus_revoke"

// revokedFor outlasts the interval at which Envoy reports an open connection, so an entry stays until the connection has
// ended. Meanwhile a new connection from the same address and port is refused; gateways retry from another port.
const revokedFor = 30 * time.Second

// Offsets and values in the UDP and TCP headers (RFC 768; RFC 9293, section 3.1).
const (
	udpLengthOffset = 4
	udpHeaderLength = 8
	tcpFlagsOffset  = 13
	tcpReset        = 0x04
)

// AllowRevoke installs the rules that [Revoke] needs, for the sidecar's user in config, in the network namespace of the
// calling thread. It needs CAP_NET_ADMIN there.
func AllowRevoke(config Config) error {
	var errs []error
	for _, f := range families(config.IPv6) {
		errs = append(errs, allowRevoke(config.withDefaults(), f))
	}
	return cmp.Or(errs...)
}

func allowRevoke(config Config, f Family) error {
	conn, err := nftables.New()
	if err != nil {
		return explain(fmt.Errorf("open nftables: %w", err))
	}
	kernel := &nftables.Table{Family: f.Table, Name: revokeTable}
	conn.AddTable(kernel)
	conn.DelTable(kernel)
	conn.AddTable(kernel)
	// The kernel's limit of 65,535 elements exceeds the connections that a sidecar accepts. A size would allocate the table at once.
	revoked := &nftables.Set{
		Table: kernel, Name: "revoked", KeyType: f.KeyType(),
		Dynamic: true, HasTimeout: true, Timeout: revokedFor,
	}
	if err := conn.AddSet(revoked, nil); err != nil {
		return fmt.Errorf("add nftables set %s: %w", revoked.Name, err)
	}
	add := func(name string, hook *nftables.ChainHook, priority nftables.ChainPriority, match Rule, rest ...[]expr.Any) {
		chain := conn.AddChain(&nftables.Chain{Table: kernel, Name: name, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: &priority})
		conn.AddRule(&nftables.Rule{Table: kernel, Chain: chain, Exprs: append(matches(match), slices.Concat(rest...)...)})
	}
	const first = addressRegister
	load := func(register uint32, base expr.PayloadBase, offset, length uint32) expr.Any {
		return &expr.Payload{DestRegister: register, Base: base, Offset: offset, Len: length}
	}
	add("revoke", nftables.ChainHookOutput, earlyPriority-1, Rule{Mark: config.Mark, User: config.User, Protocol: UDP}, []expr.Any{
		load(first, expr.PayloadBaseTransportHeader, udpLengthOffset, 2),
		&expr.Cmp{Op: expr.CmpOpEq, Register: first, Data: binaryutil.BigEndian.PutUint16(udpHeaderLength)},
	}, f.Receiver(), []expr.Any{
		&expr.Dynset{SrcRegKey: first, SetName: revoked.Name, SetID: revoked.ID, Operation: unix.NFT_DYNSET_OP_UPDATE},
		&expr.Verdict{Kind: expr.VerdictDrop},
	})
	// After source NAT, which changes a client's port if two of its connections would collide at the inbound port.
	add("reset", nftables.ChainHookInput, *nftables.ChainPriorityNATSource+1, Rule{Protocol: TCP, DestPort: config.InboundPort}, []expr.Any{
		load(first, expr.PayloadBaseTransportHeader, tcpFlagsOffset, 1),
		&expr.Bitwise{SourceRegister: first, DestRegister: first, Len: 1, Mask: []byte{tcpReset}, Xor: []byte{0}},
		&expr.Cmp{Op: expr.CmpOpEq, Register: first, Data: []byte{0}},
	}, f.Sender(), []expr.Any{
		&expr.Lookup{SourceRegister: first, SetName: revoked.Name, SetID: revoked.ID},
		&expr.Reject{Type: unix.NFT_REJECT_TCP_RST},
	})
	if err := conn.Flush(); err != nil {
		return hint.Wrap(fmt.Errorf("apply nftables table %s %s: %w", f.Name, revokeTable, err), revokeHint)
	}
	return nil
}

const revokeHint = "the node's kernel needs the modules nft_reject_ipv4 and nf_tables, and nft_reject_ipv6 for IPv6; load them, then restart the pod"

// Revoke resets the inbound connection from client. It needs no capability, only the sidecar's user and the rules of
// [AllowRevoke].
func Revoke(client netip.AddrPort) error {
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(client))
	if err != nil {
		return fmt.Errorf("revoke the connection from %s: %w", client, err)
	}
	defer conn.Close()
	return revoke(conn)
}

func revoke(conn net.Conn) error {
	switch _, err := conn.Write(nil); {
	case errors.Is(err, unix.EPERM): // the rule has recorded the destination and dropped the datagram
		return nil
	case err != nil:
		return fmt.Errorf("revoke the connection from %s: %w", conn.RemoteAddr(), err)
	}
	return hint.Wrap(fmt.Errorf("revoke the connection from %s: nftables table ip %s is missing", conn.RemoteAddr(), revokeTable), revokeHint)
}
