package redirect

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// Offsets in bytes: in the TCP and UDP headers, which agree (RFC 9293, section 3.1; RFC 768).
const (
	sourcePortOffset = 0
	destPortOffset   = 2
	portLength       = 2
)

// Apply makes the plan's table what the plan says, in the network namespace of the calling thread, whatever it held
// before. Connections that are established keep their path. It needs CAP_NET_ADMIN in that namespace.
func Apply(plan Plan) error {
	conn, err := nftables.New()
	if err != nil {
		return explain(fmt.Errorf("open nftables: %w", err))
	}
	if plan.IPv6 {
		if err := addSource6(); err != nil {
			return err
		}
	}
	for _, f := range families(plan.IPv6) {
		if err := plan.add(conn, f); err != nil {
			return err
		}
	}
	if err := conn.Flush(); err != nil {
		return explain(fmt.Errorf("apply nftables table ip %s: %w", plan.Table, err))
	}
	return nil
}

// HoldWebSockets adds the rules of [HoldWebSocketFIN] to the plan's tables, after each Apply. A pod works without them.
func HoldWebSockets(plan Plan) error {
	var tables []*nftables.Table
	for _, f := range families(plan.IPv6) {
		tables = append(tables, &nftables.Table{Family: f.Table, Name: plan.Table})
	}
	return HoldWebSocketFIN(tables...)
}

// addSource6 makes the address from which the sidecar calls its application a local one, as all of 127.0.0.0/8 is.
func addSource6() error {
	lo := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}} // the index is the same in every network namespace
	address := &netlink.Addr{IPNet: netlink.NewIPNet(ipstack.Source6.AsSlice()), Flags: unix.IFA_F_NODAD}
	if err := netlink.AddrReplace(lo, address); err != nil {
		return hint.Wrap(fmt.Errorf("add address %s to the loopback interface: %w", ipstack.Source6, err),
			"this needs CAP_NET_ADMIN, and IPv6 in the pod; if the cluster has no IPv6, set the Helm value dualStack=false")
	}
	return nil
}

// add adds the table of one family to a transaction.
func (p Plan) add(conn *nftables.Conn, f Family) error {
	kernel := &nftables.Table{Family: f.Table, Name: p.Table}
	// Adding what exists is no error and deleting what does not is one, so: add, delete, add. The transaction is
	// committed as a whole, and the rules before it apply until then.
	conn.AddTable(kernel)
	conn.DelTable(kernel)
	conn.AddTable(kernel)
	for _, chain := range p.Chains {
		hook, priority := nftables.ChainHookOutput, nftables.ChainPriority(chain.Priority)
		if chain.Hook == Prerouting {
			hook = nftables.ChainHookPrerouting
		}
		kind := nftables.ChainTypeNAT
		if chain.Early {
			kind = nftables.ChainTypeFilter
		}
		added := conn.AddChain(&nftables.Chain{Table: kernel, Name: chain.Name, Type: kind, Hooknum: hook, Priority: &priority})
		for _, rule := range chain.rulesOf(f) {
			conn.AddRule(&nftables.Rule{Table: kernel, Chain: added, Exprs: expressions(rule)})
		}
	}
	if port := p.inboundPort(); port != 0 {
		return HoldFIN(conn, kernel, port)
	}
	return nil
}

// inboundPort returns the port to which arriving connections are redirected, or 0.
func (p Plan) inboundPort() uint16 {
	for _, chain := range p.Chains {
		for _, rule := range chain.Rules {
			if chain.Hook == Prerouting && rule.RedirectTo != 0 {
				return rule.RedirectTo
			}
		}
	}
	return 0
}

// Remove takes the sidecar's table out of the network namespace of the calling thread. It is no error if there is
// none.
func Remove() error {
	conn, err := nftables.New()
	if err != nil {
		return explain(fmt.Errorf("open nftables: %w", err))
	}
	for _, name := range []string{table, revokeTable, sourceTable, externalTable} {
		kernel := &nftables.Table{Family: nftables.TableFamilyIPv4, Name: name}
		conn.AddTable(kernel)
		conn.DelTable(kernel)
	}
	if err := conn.Flush(); err != nil {
		return explain(fmt.Errorf("remove nftables table ip %s: %w", table, err))
	}
	return nil
}

// explain adds what to do about the errors that a kernel or a container gives.
func explain(err error) error {
	switch {
	case errors.Is(err, unix.EPERM), errors.Is(err, unix.EACCES):
		return hint.Wrap(err, "the proxy needs CAP_NET_ADMIN in the network namespace of its workload")
	case errors.Is(err, unix.ENOENT), errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.EPROTONOSUPPORT):
		return hint.Wrap(err, "the kernel lacks nftables modules; as root: modprobe -a nf_tables nft_chain_nat nft_redir")
	}
	return err
}

// register is where rules load what they compare.
const register = 1

// matches are the conditions of a rule as the kernel's virtual machine runs them: each pair loads a value into a register
// and ends the rule unless it is equal.
func matches(rule Rule) []expr.Any {
	var exprs []expr.Any
	equal := func(load expr.Any, value []byte) {
		exprs = append(exprs, load, &expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: value})
	}
	if rule.Mark != 0 {
		equal(&expr.Meta{Key: expr.MetaKeyMARK, Register: register}, binaryutil.NativeEndian.PutUint32(rule.Mark))
	}
	if rule.User != 0 {
		equal(&expr.Meta{Key: expr.MetaKeySKUID, Register: register}, binaryutil.NativeEndian.PutUint32(rule.User))
	}
	if rule.From.IsValid() {
		equal(FamilyOf(rule.From).Source(register), rule.From.AsSlice())
	}
	if rule.InInterface != "" {
		equal(&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: register}, interfaceName(rule.InInterface))
	}
	if rule.OutInterface != "" {
		equal(&expr.Meta{Key: expr.MetaKeyOIFNAME, Register: register}, interfaceName(rule.OutInterface))
	}
	if rule.To.IsValid() {
		exprs = append(exprs, destination(expr.CmpOpEq, rule.To)...)
	}
	if rule.NotTo.IsValid() {
		exprs = append(exprs, destination(expr.CmpOpNeq, rule.NotTo)...)
	}
	switch rule.Protocol {
	case TCP:
		equal(&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: register}, []byte{unix.IPPROTO_TCP})
	case UDP:
		equal(&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: register}, []byte{unix.IPPROTO_UDP})
	}
	if rule.SourcePort != 0 {
		equal(&expr.Payload{
			DestRegister: register, Base: expr.PayloadBaseTransportHeader, Offset: sourcePortOffset, Len: portLength,
		}, binaryutil.BigEndian.PutUint16(rule.SourcePort))
	}
	if rule.DestPort != 0 {
		equal(&expr.Payload{
			DestRegister: register, Base: expr.PayloadBaseTransportHeader, Offset: destPortOffset, Len: portLength,
		}, binaryutil.BigEndian.PutUint16(rule.DestPort))
	}
	return exprs
}

// expressions is the whole rule: its conditions, then its action.
func expressions(rule Rule) []expr.Any {
	exprs := matches(rule)
	if rule.Untracked {
		return append(exprs, &expr.Notrack{})
	}
	if rule.RedirectTo == 0 {
		return append(exprs, &expr.Verdict{Kind: expr.VerdictReturn})
	}
	return append(exprs,
		&expr.Immediate{Register: register, Data: binaryutil.BigEndian.PutUint16(rule.RedirectTo)},
		&expr.Redir{RegisterProtoMin: register})
}

// destination compares the network of a packet's destination with network.
func destination(op expr.CmpOp, network netip.Prefix) []expr.Any {
	return append([]expr.Any{FamilyOf(network.Addr()).Destination(register)}, Within(register, op, network)...)
}

// interfaceName is the name as the kernel compares it: all of IFNAMSIZ bytes.
func interfaceName(name string) []byte {
	padded := make([]byte, unix.IFNAMSIZ)
	copy(padded, name)
	return padded
}
