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

// packet is the first of an IPv4 connection: from an unknown client to this machine, or else from one of its processes.
type packet struct {
	in, out         net.Interface
	from            *owner // nil for an inbound packet
	to              netip.AddrPort
	udp, redirected bool
	// source is an inbound packet's client, and original its port before any redirect. Their zero values mean unknown.
	source   netip.Addr
	original uint16
}

// fate is what rules do with a packet.
type fate int

const (
	undecided fate = iota
	accepted       // for at least some clients, or the rules cannot be read
	blocked
	translated
	marked // for later rules or policy routing; the chain continues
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
	rules  *ruleset
	packet packet
}

func trace(conn *nftables.Conn, c *nftables.Chain, p packet) fate {
	result := tracer{newRuleset(conn, c.Table), p}.chain(c.Name, 0)
	if result == undecided && c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop {
		return blocked
	}
	return result
}

func (t tracer) chain(name string, depth int) fate {
	rules, err := t.rules.rules(name)
	if err != nil || depth > maxJumps {
		return accepted
	}
	mayHaveLeft := false
	for _, r := range rules {
		matched, result, verdict := t.rule(r.Exprs)
		if matched == no || result == marked && verdict.Kind == expr.VerdictContinue {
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
	var loaded expr.Any
	var value []byte    // what was loaded last; nil if it is unknown
	aboutOwner := false // the next condition tests the owner, perhaps in a concatenation
	for _, e := range exprs {
		m := yes
		aboutOwner = aboutOwner || t.packet.from != nil && isAboutOwner(e)
		switch e := e.(type) {
		case *expr.Counter, *expr.Log, *expr.Objref:
		case *expr.Meta, *expr.Payload, *expr.Ct, *expr.Fib, *expr.Immediate:
			if loaded, value = e, t.packet.load(e); setsMark(e) {
				result = marked
			}
		case *expr.Bitwise:
			value = applyMask(value, e)
		case *expr.Cmp:
			if m = compare(value, e.Op, e.Data); e.Op != expr.CmpOpEq && e.Op != expr.CmpOpNeq {
				m = compare(ordered(value, loaded), e.Op, e.Data)
			}
		case *expr.Range:
			v := ordered(value, loaded)
			if m = min(compare(v, expr.CmpOpGte, e.FromData), compare(v, expr.CmpOpLte, e.ToData)); e.Op == expr.CmpOpNeq {
				m = yes - m
			}
		case *expr.Lookup:
			m, verdict = t.lookup(value, loaded, e)
		case *expr.Match:
			m = t.packet.matchExtension(e)
		case *expr.Verdict:
			verdict = *e
		case *expr.Reject:
			result = blocked
		case *expr.NAT, *expr.Redir, *expr.Masq:
			result = translated
		case *expr.Target:
			result = targets[e.Name]
		default:
			m, value = maybe, nil
		}
		if aboutOwner && isCondition(e) {
			if aboutOwner = false; m == maybe {
				m = t.packet.from.opaque()
			}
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

// targets are the iptables targets that matter.
var targets = map[string]fate{
	"REJECT": blocked, "DNAT": translated, "REDIRECT": translated, "SNAT": translated, "MASQUERADE": translated, "MARK": marked, "CONNMARK": marked,
}

func isCondition(e expr.Any) bool {
	switch e.(type) {
	case *expr.Cmp, *expr.Range, *expr.Lookup, *expr.Match:
		return true
	}
	return false
}

func setsMark(e expr.Any) bool {
	switch e := e.(type) {
	case *expr.Meta:
		return e.SourceRegister && e.Key == expr.MetaKeyMARK
	case *expr.Ct:
		return e.SourceRegister && e.Key == expr.CtKeyMARK
	}
	return false
}

func (p packet) protocol() []byte {
	if p.udp {
		return []byte{unix.IPPROTO_UDP}
	}
	return []byte{unix.IPPROTO_TCP}
}

// addressType is the routing type of the destination.
func (p packet) addressType() uint32 {
	if p.from == nil || p.to.Addr().IsLoopback() || p.out.Index == loopbackIndex {
		return unix.RTN_LOCAL
	}
	return unix.RTN_UNICAST
}

// meta returns what the kernel knows about the packet, or nil if it is unknown.
func (p packet) meta(key expr.MetaKey) []byte {
	switch inbound, outbound := p.in.Index != 0, p.from != nil; {
	case key == expr.MetaKeyNFPROTO:
		return []byte{unix.NFPROTO_IPV4}
	case key == expr.MetaKeyL4PROTO:
		return p.protocol()
	case key == expr.MetaKeyPROTOCOL:
		return portBytes(unix.ETH_P_IP)
	case key == expr.MetaKeyPKTTYPE:
		return []byte{unix.PACKET_HOST}
	case inbound && key == expr.MetaKeyIIF:
		return native(uint32(p.in.Index))
	case inbound && key == expr.MetaKeyIIFNAME:
		return interfaceBytes(p.in.Name)
	case outbound && key == expr.MetaKeyOIF:
		return native(uint32(p.out.Index))
	case outbound && key == expr.MetaKeyOIFNAME:
		return interfaceBytes(p.out.Name)
	case outbound && key == expr.MetaKeySKUID:
		return native(p.from.uid)
	case outbound && key == expr.MetaKeySKGID:
		return native(p.from.gid)
	}
	return nil
}

// load returns a field of the packet, or nil if it is unknown.
func (p packet) load(e expr.Any) []byte {
	switch e := e.(type) {
	case *expr.Meta:
		return p.meta(e.Key)
	case *expr.Payload:
		switch network, transport := e.Base == expr.PayloadBaseNetworkHeader, e.Base == expr.PayloadBaseTransportHeader; {
		case network && e.Offset == protocolOffset && e.Len == 1:
			return p.protocol()
		case network && e.Offset == destinationOffset && e.Len <= 4:
			return p.to.Addr().AsSlice()[:e.Len]
		case network && e.Offset == sourceOffset && e.Len <= 4 && p.source.IsValid():
			return p.source.AsSlice()[:e.Len]
		case transport && e.Offset == portOffset && e.Len == 2:
			return portBytes(p.to.Port())
		case transport && e.Offset == flagsOffset && e.Len == 1:
			return []byte{flagSYN}
		}
	case *expr.Ct:
		if e.Key == expr.CtKeyPROTODST && e.Direction == 0 && p.original != 0 {
			return portBytes(p.original)
		}
		return map[expr.CtKey][]byte{expr.CtKeySTATE: native(expr.CtStateBitNEW), expr.CtKeySTATUS: native(p.ifRedirected(statusDNAT))}[e.Key]
	case *expr.Fib:
		if e.FlagDADDR && e.ResultADDRTYPE {
			return native(p.addressType())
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
func (t tracer) lookup(value []byte, loaded expr.Any, e *expr.Lookup) (match, expr.Verdict) {
	verdict, isVerdictMap := expr.Verdict{Kind: expr.VerdictContinue}, isVerdictMap(e)
	elements, err := t.rules.elements(e.SetName)
	if err != nil || value == nil || slices.ContainsFunc(elements, func(el nftables.SetElement) bool { return len(el.Key) != len(value) }) {
		if isVerdictMap {
			verdict.Kind = expr.VerdictAccept
		}
		return maybe, verdict
	}
	// In a set of intervals, the nearest element at or below the value starts or ends one.
	intervals := hasIntervals(elements)
	if intervals {
		value = ordered(value, loaded)
	}
	var found *nftables.SetElement
	for i, el := range elements {
		order := bytes.Compare(el.Key, value)
		if (order == 0 || order < 0 && intervals) && (found == nil || bytes.Compare(el.Key, found.Key) > 0 || bytes.Equal(el.Key, found.Key) && found.IntervalEnd) {
			found = &elements[i]
		}
	}
	contained := found != nil && !found.IntervalEnd
	if contained && isVerdictMap {
		verdict = verdictOf(*found)
	}
	return matchIf(contained != e.Invert), verdict
}

func isVerdictMap(e *expr.Lookup) bool {
	return e.IsDestRegSet && e.DestRegister == unix.NFT_REG_VERDICT
}

func hasIntervals(elements []nftables.SetElement) bool {
	return slices.ContainsFunc(elements, func(el nftables.SetElement) bool { return el.IntervalEnd })
}

// verdictOf decodes an element of a verdict map.
func verdictOf(element nftables.SetElement) expr.Verdict {
	verdict := expr.Verdict{Kind: expr.VerdictContinue}
	attributes, _ := netlink.UnmarshalAttributes(element.Val) // the kernel's
	for _, a := range attributes {
		if a.Type == unix.NFTA_VERDICT_CODE && len(a.Data) == 4 {
			verdict.Kind = expr.VerdictKind(int32(binary.BigEndian.Uint32(a.Data)))
		} else if a.Type == unix.NFTA_VERDICT_CHAIN {
			verdict.Chain = unix.ByteSliceToString(a.Data)
		}
	}
	return verdict
}

// Of linux/netfilter/xt_conntrack.h and xt_multiport.h.
const (
	stateDNAT                                     = 1 << 7
	multiportDestination                          = 1
	multiportPorts, multiportRanges, multiportNot = 2, 32, 47 // offsets in struct xt_multiport_v1
)

// matchExtension evaluates the iptables extensions that firewalls commonly use.
func (p packet) matchExtension(e *expr.Match) match {
	if p.from != nil && isAboutOwner(e) {
		return p.from.matchExtension(e)
	}
	port := p.to.Port()
	switch info := e.Info.(type) {
	case *xt.Comment:
		return yes
	case *xt.Tcp:
		if info.InvFlags == 0 && info.Option == 0 && info.SrcPorts == [2]uint16{0, 0xffff} {
			return matchIf(info.DstPorts[0] <= port && port <= info.DstPorts[1] && flagSYN&info.FlagsMask == info.FlagsCmp)
		}
	case *xt.Udp:
		if info.InvFlags == 0 && info.SrcPorts == [2]uint16{0, 0xffff} {
			return matchIf(info.DstPorts[0] <= port && port <= info.DstPorts[1])
		}
	case *xt.ConntrackMtinfo3:
		if flags := xt.ConntrackFlags(info.MatchFlags); flags&^xt.ConntrackStateAlias == xt.ConntrackState {
			return matchIf((uint32(info.StateMask)&(expr.CtStateBitNEW|p.ifRedirected(stateDNAT)) != 0) == (info.InvertFlags == 0))
		}
	case *xt.AddrTypeV1:
		if info.Source == 0 && info.Flags == 0 {
			return matchIf(info.Dest&(1<<p.addressType()) != 0)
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
