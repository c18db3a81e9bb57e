//go:build linux

package capture

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
	proxyredirect "isthmus.dev/isthmus/proxy/redirect"
)

// The size and timeout of the set of revoked clients, as in proxy/redirect.
const (
	maxRevoked = 1 << 15
	revokedFor = 30 * time.Second
)

// socketBuffer holds a whole transaction, and an acknowledgement for each of its rules.
const socketBuffer = 4 << 20

func connect() (*nftables.Conn, error) {
	conn, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(c *netlink.Conn) error {
		return errors.Join(c.SetReadBuffer(socketBuffer), c.SetWriteBuffer(socketBuffer))
	}))
	if err != nil {
		return nil, explain(fmt.Errorf("open nftables: %w", err))
	}
	return conn, nil
}

// explain adds the fix for a missing privilege or kernel module.
func explain(err error) error {
	switch {
	case errors.Is(err, unix.EPERM), errors.Is(err, unix.EACCES):
		return hint.Wrap(hint.Code(err, exit.CodeNotAllowed), "run the command with sudo; it needs CAP_NET_ADMIN")
	case errors.Is(err, unix.ENOENT), errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.EPROTONOSUPPORT):
		return hint.Wrap(err, "the kernel may lack modules; as root: modprobe -a nf_tables nft_chain_nat nft_redir nft_nat nft_masq nft_ct nft_fib_inet nft_reject_inet veth")
	}
	return err
}

func tableNamed(name string) *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyINet, Name: name}
}

// apply replaces the table in one transaction. Established connections keep their path.
func (p Plan) apply() error {
	conn, err := connect()
	if err != nil {
		return err
	}
	defer conn.CloseLasting()
	table := tableNamed(p.table)
	conn.AddTable(table) // deleting a missing table is an error
	conn.DelTable(table)
	conn.AddTable(table)
	if err := conn.AddSet(&nftables.Set{
		Table: table, Name: revokedSet, KeyType: nftables.MustConcatSetType(nftables.TypeIPAddr, nftables.TypeInetService),
		Dynamic: true, HasTimeout: true, Timeout: revokedFor, Size: maxRevoked,
	}, nil); err != nil {
		return fmt.Errorf("add nftables set %s: %w", revokedSet, err)
	}
	if err := conn.AddSet(&nftables.Set{Table: table, Name: ipv6OpenSet, KeyType: nftables.TypeMark, Dynamic: true}, nil); err != nil {
		return fmt.Errorf("add nftables set %s: %w", ipv6OpenSet, err)
	}
	if err := proxyredirect.HoldFIN(conn, table, p.inboundPort); err != nil {
		return err
	}
	hooks := map[string]*nftables.ChainHook{
		"prerouting": nftables.ChainHookPrerouting, "input": nftables.ChainHookInput, "output": nftables.ChainHookOutput, "postrouting": nftables.ChainHookPostrouting,
	}
	for _, c := range p.chains {
		added := &nftables.Chain{Table: table, Name: c.name}
		if c.hook != "" {
			added.Type, added.Hooknum, added.Priority = nftables.ChainType(c.kind), hooks[c.hook], nftables.ChainPriorityRef(nftables.ChainPriority(c.priority))
		}
		conn.AddChain(added)
		for _, r := range c.rules {
			conn.AddRule(&nftables.Rule{Table: table, Chain: added, Exprs: r.exprs})
		}
	}
	if err := conn.Flush(); err != nil {
		return explain(fmt.Errorf("install nftables table inet %s: %w", p.table, err))
	}
	return nil
}

// installed returns the kernel's rules in the plan's chains, in a form that is only good for comparing.
func (p Plan) installed() (string, error) {
	conn, err := connect()
	if err != nil {
		return "", err
	}
	defer conn.CloseLasting()
	var text strings.Builder
	for _, c := range p.chains {
		rules, err := conn.GetRules(tableNamed(p.table), &nftables.Chain{Name: c.name})
		if err == nil && len(rules) != len(c.rules) {
			err = fmt.Errorf("it has %d rules instead of %d", len(rules), len(c.rules))
		}
		if err == nil {
			err = json.NewEncoder(&text).Encode(rules)
		}
		if err != nil {
			return "", fmt.Errorf("read chain %s of nftables table inet %s: %w", c.name, p.table, err)
		}
	}
	return text.String(), nil
}

// Remove deletes a sidecar's table, route and DNS settings. Missing ones are no error.
func Remove(name string) error {
	if err := removeRoute(name); err != nil {
		return err
	}
	conn, err := connect()
	if err != nil {
		return err
	}
	defer conn.CloseLasting()
	table := tableNamed(tablePrefix + name)
	for _, t := range []*nftables.Table{table, {Family: nftables.TableFamilyIPv4, Name: table.Name}} {
		conn.AddTable(t)
		conn.DelTable(t)
	}
	if err := conn.Flush(); err != nil {
		return explain(fmt.Errorf("remove nftables table inet %s: %w", table.Name, err))
	}
	return removeLink(name)
}

// Probe fails unless the sidecar's table is installed. It needs no capability, but must run as the sidecar's user: the table drops
// this datagram, which the kernel reports to the sender.
func Probe(f sidecarfile.File) error {
	conn, err := net.DialUDP("udp4", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(localhost, f.Listeners().Outbound)))
	if err != nil {
		return fmt.Errorf("check the nftables rules: %w", err)
	}
	defer conn.Close()
	if _, err := conn.Write([]byte{0}); errors.Is(err, unix.EPERM) {
		return nil
	}
	return fmt.Errorf("traffic is not captured: nftables table inet %s%s is missing", tablePrefix, f.Name)
}
