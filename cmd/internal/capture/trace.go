//go:build linux

package capture

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// packet is the SYN of an IPv4 connection to this machine, from an unknown client.
type packet struct {
	in         net.Interface
	to         netip.AddrPort
	redirected bool
}

// fate is what rules do with a packet.
type fate int

const (
	undecided fate = iota
	accepted       // for at least some clients, or the rules cannot be read
	blocked
	translated
)

// match is the result of a condition, which may depend on what is unknown about the packet.
type match int

const (
	no match = iota
	maybe
	yes
)

func matchIf(condition bool) match {
	if condition {
		return yes
	}
	return no
}

// maxJumps is the kernel's limit.
const maxJumps = 16

// tracer runs a table's rules on a packet. Where a condition is uncertain, it favors the packet.
type tracer struct {
	conn   *nftables.Conn
	table  *nftables.Table
	packet packet
}

func trace(conn *nftables.Conn, c *nftables.Chain, p packet) fate {
	result := tracer{conn, c.Table, p}.chain(c.Name, 0)
	if result == undecided && c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop {
		return blocked
	}
	return result
}

func (t tracer) chain(name string, depth int) fate {
	rules, err := t.conn.GetRules(t.table, &nftables.Chain{Name: name})
	if err != nil || depth > maxJumps {
		return accepted
	}
	mayHaveLeft := false
	for _, r := range rules {
		matched, result, verdict := t.rule(r.Exprs)
		if matched == no {
			continue
		}
		if verdict.Kind == expr.VerdictJump || verdict.Kind == expr.VerdictGoto {
			result = t.chain(verdict.Chain, depth+1)
		}
		if result == accepted || result != undecided && matched == yes && !mayHaveLeft {
			return result
		}
		if verdict.Kind == expr.VerdictReturn || verdict.Kind == expr.VerdictGoto {
			if mayHaveLeft = true; matched == yes {
				break
			}
		}
	}
	return undecided
}

// rule returns whether a rule matches, and its action.
func (t tracer) rule(exprs []expr.Any) (matched match, result fate, verdict expr.Verdict) {
	matched, verdict.Kind = yes, expr.VerdictContinue
	var value []byte // what was loaded last; nil if it is unknown
	for _, e := range exprs {
		m := yes
		switch e := e.(type) {
		case *expr.Counter, *expr.Log, *expr.Objref:
		case *expr.Meta, *expr.Payload, *expr.Ct, *expr.Fib, *expr.Immediate:
			value = t.packet.load(e)
		case *expr.Bitwise:
			value = applyMask(value, e)
		case *expr.Cmp:
			m = compare(value, e.Op, e.Data)
		case *expr.Range:
			if m = min(compare(value, expr.CmpOpGte, e.FromData), compare(value, expr.CmpOpLte, e.ToData)); e.Op == expr.CmpOpNeq {
				m = yes - m
			}
		case *expr.Lookup:
			m, verdict = t.lookup(value, e)
		case *expr.Match:
			m = t.packet.matchExtension(e)
		case *expr.Verdict:
			verdict = *e
		case *expr.Reject:
			result = blocked
		case *expr.NAT, *expr.Redir:
			result = translated
		case *expr.Target:
			result = map[string]fate{"REJECT": blocked, "DNAT": translated, "REDIRECT": translated}[e.Name]
		default:
			m, value = maybe, nil
		}
		if matched = min(matched, m); matched == no {
			break
		}
	}
	switch verdict.Kind {
	case expr.VerdictAccept:
		result = accepted
	case expr.VerdictDrop:
		result = blocked
	}
	return matched, result, verdict
}

// load returns a field of the packet, or nil if it is unknown.
func (p packet) load(e expr.Any) []byte {
	switch e := e.(type) {
	case *expr.Meta:
		known := map[expr.MetaKey][]byte{
			expr.MetaKeyNFPROTO: {unix.NFPROTO_IPV4}, expr.MetaKeyL4PROTO: {unix.IPPROTO_TCP}, expr.MetaKeyPROTOCOL: portBytes(unix.ETH_P_IP), expr.MetaKeyPKTTYPE: {unix.PACKET_HOST},
		}
		if p.in.Index != 0 {
			known[expr.MetaKeyIIF], known[expr.MetaKeyIIFNAME] = native(uint32(p.in.Index)), interfaceBytes(p.in.Name)
		}
		return known[e.Key]
	case *expr.Payload:
		switch network, transport := e.Base == expr.PayloadBaseNetworkHeader, e.Base == expr.PayloadBaseTransportHeader; {
		case network && e.Offset == protocolOffset && e.Len == 1:
			return []byte{unix.IPPROTO_TCP}
		case network && e.Offset == destinationOffset && e.Len <= 4:
			return p.to.Addr().AsSlice()[:e.Len]
		case transport && e.Offset == portOffset && e.Len == 2:
			return portBytes(p.to.Port())
		case transport && e.Offset == flagsOffset && e.Len == 1:
			return []byte{flagSYN}
		}
	case *expr.Ct:
		return map[expr.CtKey][]byte{expr.CtKeySTATE: native(expr.CtStateBitNEW), expr.CtKeySTATUS: native(p.ifRedirected(statusDNAT))}[e.Key]
	case *expr.Fib:
		if e.FlagDADDR && e.ResultADDRTYPE {
			return native(unix.RTN_LOCAL)
		}
	}
	return nil
}

func (p packet) ifRedirected(bit uint32) uint32 {
	if p.redirected {
		return bit
	}
	return 0
}

func applyMask(value []byte, e *expr.Bitwise) []byte {
	if len(value) != len(e.Mask) || len(value) != len(e.Xor) {
		return nil
	}
	out := slices.Clone(value)
	for i := range out {
		out[i] = out[i]&e.Mask[i] ^ e.Xor[i]
	}
	return out
}

func compare(value []byte, op expr.CmpOp, data []byte) match {
	if len(value) == 0 || len(value) < len(data) {
		return maybe
	}
	order := bytes.Compare(value[:len(data)], data)
	return matchIf(map[expr.CmpOp]bool{
		expr.CmpOpEq: order == 0, expr.CmpOpNeq: order != 0, expr.CmpOpLt: order < 0, expr.CmpOpLte: order <= 0, expr.CmpOpGt: order > 0, expr.CmpOpGte: order >= 0,
	}[op])
}

// lookup searches a set or a verdict map.
func (t tracer) lookup(value []byte, e *expr.Lookup) (match, expr.Verdict) {
	verdict, isVerdictMap := expr.Verdict{Kind: expr.VerdictContinue}, e.IsDestRegSet && e.DestRegister == unix.NFT_REG_VERDICT
	elements, err := t.conn.GetSetElements(&nftables.Set{Table: t.table, Name: e.SetName})
	if err != nil || value == nil || slices.ContainsFunc(elements, func(el nftables.SetElement) bool { return len(el.Key) != len(value) }) {
		if isVerdictMap {
			verdict.Kind = expr.VerdictAccept
		}
		return maybe, verdict
	}
	// In a set of intervals, the nearest element at or below the value starts or ends one.
	intervals := slices.ContainsFunc(elements, func(el nftables.SetElement) bool { return el.IntervalEnd })
	var found *nftables.SetElement
	for i, el := range elements {
		order := bytes.Compare(el.Key, value)
		if (order == 0 || order < 0 && intervals) && (found == nil || bytes.Compare(el.Key, found.Key) > 0 || bytes.Equal(el.Key, found.Key) && found.IntervalEnd) {
			found = &elements[i]
		}
	}
	contained := found != nil && !found.IntervalEnd
	if contained && isVerdictMap {
		attributes, _ := netlink.UnmarshalAttributes(found.Val) // the kernel's
		for _, a := range attributes {
			if a.Type == unix.NFTA_VERDICT_CODE && len(a.Data) == 4 {
				verdict.Kind = expr.VerdictKind(int32(binary.BigEndian.Uint32(a.Data)))
			} else if a.Type == unix.NFTA_VERDICT_CHAIN {
				verdict.Chain = unix.ByteSliceToString(a.Data)
			}
		}
	}
	return matchIf(contained != e.Invert), verdict
}

// Of linux/netfilter/xt_conntrack.h and xt_multiport.h.
const (
	stateDNAT                                     = 1 << 7
	multiportDestination                          = 1
	multiportPorts, multiportRanges, multiportNot = 2, 32, 47 // offsets in struct xt_multiport_v1
)

// matchExtension evaluates the iptables extensions that firewalls commonly use.
func (p packet) matchExtension(e *expr.Match) match {
	port := p.to.Port()
	switch info := e.Info.(type) {
	case *xt.Comment:
		return yes
	case *xt.Tcp:
		if info.InvFlags == 0 && info.Option == 0 && info.SrcPorts == [2]uint16{0, 0xffff} {
			return matchIf(info.DstPorts[0] <= port && port <= info.DstPorts[1] && flagSYN&info.FlagsMask == info.FlagsCmp)
		}
	case *xt.ConntrackMtinfo3:
		if flags := xt.ConntrackFlags(info.MatchFlags); flags&^xt.ConntrackStateAlias == xt.ConntrackState {
			return matchIf((uint32(info.StateMask)&(expr.CtStateBitNEW|p.ifRedirected(stateDNAT)) != 0) == (info.InvertFlags == 0))
		}
	case *xt.AddrTypeV1:
		if info.Source == 0 && info.Flags == 0 {
			return matchIf(info.Dest&(1<<unix.RTN_LOCAL) != 0)
		}
	case *xt.Unknown:
		if d := *info; e.Name == "multiport" && len(d) > multiportNot && d[0] == multiportDestination && d[1] <= 15 {
			listed := false
			for i := 0; i < int(d[1]); i++ {
				first := binary.NativeEndian.Uint16(d[multiportPorts+2*i:])
				if d[multiportRanges+i] != 0 {
					i++
				}
				listed = listed || first <= port && port <= binary.NativeEndian.Uint16(d[multiportPorts+2*i:])
			}
			return matchIf(listed == (d[multiportNot] == 0))
		}
	}
	return maybe
}
