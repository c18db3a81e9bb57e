//go:build linux

package capture

import (
	"encoding/binary"
	"maps"
	"math"
	"math/bits"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
)

// boundaries split the values of a field into intervals that the rules treat alike. Each starts an interval.
type boundaries map[uint32]bool

func (b boundaries) add(first, last uint32) { b[first], b[last+1] = true, true }

func (b boundaries) addNetwork(network netip.Prefix) {
	first := number(network.Masked().Addr().AsSlice())
	b.add(first, first|math.MaxUint32>>network.Bits())
}

// within returns the starts of the intervals from first to last.
func (b boundaries) within(first, last uint32) []uint32 {
	b[first] = true
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b)), func(n uint32) bool { return n < first || n > last })
}

// number reads up to four bytes in network order.
func number(data []byte) (n uint32) {
	for _, b := range data[:min(len(data), 4)] {
		n = n<<8 | uint32(b)
	}
	return n
}

func addressOf(n uint32) netip.Addr {
	return netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, n)))
}

// networksOf returns the networks that make up a range of addresses.
func networksOf(first, last uint32) (networks []netip.Prefix) {
	for at := uint64(first); at <= uint64(last); {
		size := min(bits.TrailingZeros32(uint32(at)), bits.Len64(uint64(last)-at+1)-1)
		networks = append(networks, netip.PrefixFrom(addressOf(uint32(at)), 32-size))
		at += 1 << size
	}
	return networks
}

// samples are the values at which some rules may change their result. One packet per combination covers all packets.
type samples struct {
	addresses, sources, ports, users, groups boundaries
	// cost counts the rules and set elements.
	cost int
}

func sample(table *ruleset, rules []*nftables.Rule) *samples {
	s := &samples{
		addresses: boundaries{}, sources: boundaries{}, ports: boundaries{}, users: boundaries{}, groups: boundaries{}, cost: len(rules),
	}
	for _, r := range rules {
		var loaded expr.Any
		var mask []byte
		for _, e := range r.Exprs {
			switch e := e.(type) {
			case *expr.Meta, *expr.Payload, *expr.Ct, *expr.Fib:
				loaded, mask = e, nil
			case *expr.Bitwise:
				mask = e.Mask
			case *expr.Cmp:
				s.add(loaded, e.Data, mask, e.Op != expr.CmpOpEq && e.Op != expr.CmpOpNeq)
			case *expr.Range:
				s.add(loaded, e.FromData, nil, true)
				s.add(loaded, e.ToData, nil, true)
			case *expr.Lookup:
				elements, _ := table.elements(e.SetName) // the tracer treats an unreadable set as uncertain
				intervals := hasIntervals(elements)
				for _, element := range elements {
					s.add(loaded, element.Key, nil, intervals)
				}
				s.cost += len(elements)
			case *expr.Match:
				s.addExtension(e)
			}
		}
	}
	return s
}

// add records a constant that a field is compared with.
func (s *samples) add(loaded expr.Any, data, mask []byte, byOrder bool) {
	n := number(data)
	switch field := loaded.(type) {
	case *expr.Meta:
		if ids := map[expr.MetaKey]boundaries{expr.MetaKeySKUID: s.users, expr.MetaKeySKGID: s.groups}[field.Key]; ids != nil && len(data) == 4 {
			if !byOrder {
				n = binary.NativeEndian.Uint32(data)
			}
			ids.add(n, n)
		}
	case *expr.Payload:
		if field.Base == expr.PayloadBaseTransportHeader && field.Offset == portOffset {
			s.ports.add(n, n)
		} else if into := map[uint32]boundaries{sourceOffset: s.sources, destinationOffset: s.addresses}[field.Offset]; into != nil &&
			field.Base == expr.PayloadBaseNetworkHeader && len(data) <= 4 {
			length := 8 * len(data)
			if mask != nil {
				length = bits.OnesCount32(number(mask))
			}
			into.addNetwork(netip.PrefixFrom(addressOf(n<<(32-8*len(data))), length))
		}
	}
}

func (s *samples) addExtension(e *expr.Match) {
	if m, ok := parseOwnerMatch(e); ok {
		s.users.add(m.Users[0], m.Users[1])
		s.groups.add(m.Groups[0], m.Groups[1])
	}
	switch info := e.Info.(type) {
	case *xt.Tcp:
		s.ports.add(uint32(info.DstPorts[0]), uint32(info.DstPorts[1]))
	case *xt.Unknown:
		if d := *info; e.Name == "multiport" && len(d) > multiportNot {
			for port := range slices.Chunk(d[multiportPorts:multiportRanges], 2) {
				n := uint32(binary.NativeEndian.Uint16(port))
				s.ports.add(n, n)
			}
		}
	}
}
