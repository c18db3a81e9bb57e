package hostrun

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

const (
	podTable table = "isthmus_run"
	// beforeRedirect precedes the NAT chains of a sidecar's redirect, which have the priority dstnat.
	beforeRedirect nftables.ChainPriority = -110
)

const forwardChain = "forward"

func hostTable(id string) table { return podTable + "_" + table(id) }

// hostRules is what a workload's table on the host depends on.
type hostRules struct {
	veth veth
	// address is the registered one. behindNAT reports that no interface has it.
	address   netip.Addr
	behindNAT bool
	ports     []uint16
	// restricted are the interfaces that forward only for the workloads' sake.
	restricted []string
	// relayPort receives the pod's TCP connections where the host has no network of its own (rootless.go); else it is 0.
	relayPort uint16
}

func (h hostRules) chains() []chain {
	var publish, arriving [][]expr.Any
	for _, port := range h.ports {
		publish = append(publish, rule(to(h.address), toPort(port), dnat(h.veth.pod)))
		if h.behindNAT {
			arriving = append(arriving, rule(toHost(), toPort(port), dnat(h.veth.pod)))
		}
	}
	fromPod, toPod := named(expr.MetaKeyIIFNAME, expr.CmpOpEq, h.veth.name), named(expr.MetaKeyOIFNAME, expr.CmpOpEq, h.veth.name)
	if h.relayPort != 0 {
		arriving = [][]expr.Any{rule(fromPod, tcp(), redirectTo(h.relayPort))}
	}
	accept, drop := verdict(expr.VerdictAccept), verdict(expr.VerdictDrop)
	forward := [][]expr.Any{
		rule(fromPod, tracked(expr.CtKeySTATE, expr.CtStateBitINVALID), drop), // it would leave with the pod's address
		rule(toPod, tracked(expr.CtKeySTATE, expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED), accept),
		rule(toPod, tracked(expr.CtKeySTATUS, statusDNAT), accept),
		rule(toPod, notVeth(expr.MetaKeyIIFNAME), drop),
	}
	for _, name := range h.restricted {
		forward = append(forward, rule(named(expr.MetaKeyIIFNAME, expr.CmpOpEq, name), notVeth(expr.MetaKeyOIFNAME), drop))
	}
	return []chain{
		{"prerouting", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, beforeRedirect, slices.Concat(publish, arriving)},
		{"output", nftables.ChainTypeNAT, nftables.ChainHookOutput, beforeRedirect, publish},
		{"postrouting", nftables.ChainTypeNAT, nftables.ChainHookPostrouting, *nftables.ChainPriorityNATSource, [][]expr.Any{
			rule(from(h.veth.pod), notVeth(expr.MetaKeyOIFNAME), masquerade()),
			rule(from(h.veth.pod), toPod, masquerade()), // the sidecar has picked its own workload
		}},
		{forwardChain, nftables.ChainTypeFilter, nftables.ChainHookForward, *nftables.ChainPriorityFilter, forward},
	}
}

// podChains keep the sidecar's connections to its application in the pod. The sidecar opens them to the registered address,
// which is the machine's.
func podChains(registered, pod netip.Addr) []chain {
	rules := [][]expr.Any{rule(from(netip.MustParseAddr(mesh.ApplicationSource)), to(registered), dnat(pod))}
	return []chain{{"output", nftables.ChainTypeNAT, nftables.ChainHookOutput, beforeRedirect, rules}}
}

// firewallWarnings names the chains that drop forwarded packets by default and have no rule for the workloads' interfaces.
// Accepting a packet in our table would not keep another table from dropping it.
func firewallWarnings() (warnings []error) {
	conn, err := nftables.New()
	if err != nil {
		return nil
	}
	chains, _ := conn.ListChains() // the check is only advice
	families := map[nftables.TableFamily]string{nftables.TableFamilyIPv4: "ip", nftables.TableFamilyINet: "inet"}
	for _, c := range chains {
		family := families[c.Table.Family]
		if family == "" || c.Hooknum == nil || *c.Hooknum != *nftables.ChainHookForward || c.Policy == nil || *c.Policy != nftables.ChainPolicyDrop {
			continue
		}
		if tableMentionsVeth(conn, chains, c.Table) {
			continue
		}
		name := fmt.Sprintf("%s %s %s", family, c.Table.Name, c.Name)
		fix := fmt.Sprintf(`nft 'insert rule %[1]s iifname "%[2]s*" accept; insert rule %[1]s oifname "%[2]s*" accept'`, name, vethPrefix)
		if name == "ip filter FORWARD" { // iptables manages it
			fix = fmt.Sprintf("iptables -I FORWARD -i %[1]s+ -j ACCEPT; iptables -I FORWARD -o %[1]s+ -j ACCEPT", vethPrefix)
		}
		warnings = append(warnings, hint.Wrap(
			fmt.Errorf("nftables chain %s has the policy drop, which blocks this workload's traffic with other machines and workloads", name),
			"as root, and in the firewall's configuration: "+fix))
	}
	return warnings
}

func tableMentionsVeth(conn *nftables.Conn, chains []*nftables.Chain, t *nftables.Table) bool {
	for _, c := range chains {
		if c.Table.Name != t.Name || c.Table.Family != t.Family {
			continue
		}
		rules, _ := conn.GetRules(t, c)
		for _, r := range rules {
			for _, e := range r.Exprs {
				if match, ok := e.(*expr.Cmp); ok && bytes.Equal(match.Data, []byte(vethPrefix)) {
					return true
				}
			}
		}
	}
	return false
}
