//go:build linux

package capture

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/google/nftables"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
)

// CheckFirewall fails if the machine's nftables rules, including those of iptables-nft, certainly block a sidecar or divert its
// ports, or if the sidecar would admit clients that they block. address is the machine's.
func CheckFirewall(f sidecarfile.File, h Host, address netip.Addr) error {
	conn, err := connect()
	if err != nil {
		return err
	}
	defer conn.CloseLasting()
	chains, err := conn.ListChains()
	if err != nil {
		return explain(fmt.Errorf("list nftables chains: %w", err))
	}
	ports, outside := f.Listeners(), interfaceOf(address)
	var inputs []inputChain
	for _, c := range chains {
		if !isForeign(c) {
			continue
		}
		switch {
		case c.Type == nftables.ChainTypeNAT && *c.Hooknum == *nftables.ChainHookPrerouting:
			for _, port := range f.Declared() {
				if trace(conn, c, packet{in: outside, to: netip.AddrPortFrom(address, port)}) == translated {
					return hint.Wrap(hint.Code(fmt.Errorf("%s forwards port %d, so its connections would bypass the sidecar", describe(c), port), "firewall"),
						"remove that NAT rule, or use another port")
				}
			}
		case c.Type == nftables.ChainTypeFilter && *c.Hooknum == *nftables.ChainHookInput:
			inputs = append(inputs, inputChain{c, newRuleset(conn, c.Table)})
			packets := []packet{{in: interfaceOf(localhost), to: netip.AddrPortFrom(localhost, ports.Outbound), redirected: true}}
			inbound := packet{in: outside, to: netip.AddrPortFrom(address, ports.Inbound), redirected: true}
			if f.AllUsers && len(f.Declared()) == 0 {
				packets = append(packets, inbound)
			}
			for _, inbound.original = range f.Declared() {
				packets = append(packets, inbound)
			}
			for _, p := range packets {
				if trace(conn, c, p) == blocked {
					err := fmt.Errorf("%s blocks port %d on %s, where the sidecar receives captured connections", describe(c), p.to.Port(), p.in.Name)
					return hint.Wrap(hint.Code(err, "firewall"), allowHint(c, p))
				}
			}
		}
	}
	return checkRestrictions(inputs, f, h, outside, address)
}

func familyOf(c *nftables.Chain) string {
	if c.Table.Family == nftables.TableFamilyINet {
		return "inet"
	}
	return "ip"
}

func describe(c *nftables.Chain) string {
	return fmt.Sprintf("chain %s of nftables table %s %s", c.Name, familyOf(c), c.Table.Name)
}

func isIPTables(c *nftables.Chain) bool {
	return familyOf(c) == "ip" && c.Table.Name == "filter" && c.Name == "INPUT"
}

// allowHint says how to admit a packet. It never opens the sidecar's inbound port, which leads to every captured port.
func allowHint(c *nftables.Chain, p packet) string {
	const allow = "allow it, also in the firewall's saved configuration: "
	switch local := p.to.Addr().IsLoopback(); {
	case local && isIPTables(c):
		return allow + "iptables -I INPUT -i lo -j ACCEPT"
	case local:
		return allow + fmt.Sprintf("nft insert rule %s %s %s iif lo accept", familyOf(c), c.Table.Name, c.Name)
	}
	return matchOriginalPort(c, p.original)
}

// interfaceOf returns the interface that has an address. Behind NAT there is none, and only the name is set.
func interfaceOf(address netip.Addr) net.Interface {
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		addresses, _ := i.Addrs()
		for _, a := range addresses {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr() == address {
				return i
			}
		}
	}
	return net.Interface{Name: "the network"}
}
