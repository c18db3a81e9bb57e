package hostrun

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/hint"
)

// table is the name of an nftables table of the family ip.
type table string

type chain struct {
	name     string
	kind     nftables.ChainType
	hook     *nftables.ChainHook
	priority nftables.ChainPriority
	rules    [][]expr.Any
}

// change deletes the table if it exists, and calls add in the same transaction.
func (t table) change(add func(*nftables.Conn, *nftables.Table)) error {
	conn, err := nftables.New()
	if err == nil {
		kernel := conn.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: string(t)})
		conn.DelTable(kernel)
		add(conn, kernel)
		err = conn.Flush()
	}
	if err != nil {
		return hint.Wrap(fmt.Errorf("change nftables table ip %s: %w", t, err),
			"the kernel needs NAT for nftables; as root: modprobe -a nf_tables nft_chain_nat nft_nat nft_masq nft_redir nft_ct")
	}
	return nil
}

func (t table) remove() error { return t.change(func(*nftables.Conn, *nftables.Table) {}) }

func (t table) replace(chains []chain) error {
	return t.change(func(conn *nftables.Conn, kernel *nftables.Table) {
		conn.AddTable(kernel)
		for _, c := range chains {
			added := conn.AddChain(&nftables.Chain{Table: kernel, Name: c.name, Type: c.kind, Hooknum: c.hook, Priority: &c.priority})
			for _, r := range c.rules {
				conn.AddRule(&nftables.Rule{Table: kernel, Chain: added, Exprs: r})
			}
		}
	})
}

// hasRules reports whether a chain of the table exists and is not empty.
func (t table) hasRules(chain string) bool {
	conn, err := nftables.New()
	if err != nil {
		return false
	}
	rules, err := conn.GetRules(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: string(t)}, &nftables.Chain{Name: chain})
	return err == nil && len(rules) > 0
}

// Offsets in the IPv4 and TCP headers (RFC 791 and RFC 9293, section 3.1).
const (
	sourceOffset      = 12
	destinationOffset = 16
	portOffset        = 2
)

// statusDNAT is IPS_DST_NAT of linux/netfilter/nf_conntrack_common.h.
const statusDNAT = 1 << 5

func rule(parts ...[]expr.Any) []expr.Any { return slices.Concat(parts...) }

func compare(load expr.Any, op expr.CmpOp, data []byte) []expr.Any {
	return []expr.Any{load, &expr.Cmp{Op: op, Register: 1, Data: data}}
}

func meta(key expr.MetaKey) expr.Any { return &expr.Meta{Key: key, Register: 1} }

// named matches an interface by its name.
func named(key expr.MetaKey, op expr.CmpOp, name string) []expr.Any {
	padded := make([]byte, unix.IFNAMSIZ)
	copy(padded, name)
	return compare(meta(key), op, padded)
}

// notVeth matches an interface that belongs to no workload.
func notVeth(key expr.MetaKey) []expr.Any {
	return compare(meta(key), expr.CmpOpNeq, []byte(vethPrefix))
}

func header(base expr.PayloadBase, offset, length uint32) expr.Any {
	return &expr.Payload{DestRegister: 1, Base: base, Offset: offset, Len: length}
}

func from(a netip.Addr) []expr.Any {
	return compare(header(expr.PayloadBaseNetworkHeader, sourceOffset, 4), expr.CmpOpEq, a.AsSlice())
}

func to(a netip.Addr) []expr.Any {
	return compare(header(expr.PayloadBaseNetworkHeader, destinationOffset, 4), expr.CmpOpEq, a.AsSlice())
}

// toHost matches every address of the host.
func toHost() []expr.Any {
	return compare(&expr.Fib{Register: 1, FlagDADDR: true, ResultADDRTYPE: true}, expr.CmpOpEq, binaryutil.NativeEndian.PutUint32(unix.RTN_LOCAL))
}

func tcp() []expr.Any {
	return compare(meta(expr.MetaKeyL4PROTO), expr.CmpOpEq, []byte{unix.IPPROTO_TCP})
}

func toPort(port uint16) []expr.Any {
	return rule(tcp(), compare(header(expr.PayloadBaseTransportHeader, portOffset, 2), expr.CmpOpEq, binaryutil.BigEndian.PutUint16(port)))
}

// tracked matches if connection tracking has any of some bits set.
func tracked(key expr.CtKey, bits uint32) []expr.Any {
	mask := &expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: binaryutil.NativeEndian.PutUint32(bits), Xor: make([]byte, 4)}
	return append([]expr.Any{&expr.Ct{Key: key, Register: 1}}, compare(mask, expr.CmpOpNeq, make([]byte, 4))...)
}

func dnat(a netip.Addr) []expr.Any {
	return []expr.Any{&expr.Immediate{Register: 1, Data: a.AsSlice()}, &expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1}}
}

func redirectTo(port uint16) []expr.Any {
	return []expr.Any{&expr.Immediate{Register: 1, Data: binaryutil.BigEndian.PutUint16(port)}, &expr.Redir{RegisterProtoMin: 1}}
}

func masquerade() []expr.Any { return []expr.Any{&expr.Masq{}} }

func verdict(kind expr.VerdictKind) []expr.Any { return []expr.Any{&expr.Verdict{Kind: kind}} }
