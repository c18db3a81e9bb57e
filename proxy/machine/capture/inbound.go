//go:build linux

package capture

import (
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
)

// maxInboundWork limits the rules and set elements that one comparison visits. Above it, only some of the clients are traced.
const maxInboundWork = 20_000_000

// inputChain is a filter chain on the input hook. It sees a captured connection at the sidecar's port.
type inputChain struct {
	*nftables.Chain
	rules *ruleset
}

// fatesOf returns what the chain may do with a packet.
func (c inputChain) fatesOf(p packet) fates {
	all := tracer{c.rules, p}.possible(c.Name, 0)
	policy := accepted
	if c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop {
		policy = blocked
	}
	if all&only(undecided) != 0 {
		all |= only(policy)
	}
	return all & (only(accepted) | only(blocked))
}

// strictest returns the chain that comes closest to blocking a packet, and whether it does.
func strictest(chains []inputChain, p packet) (by inputChain, blocks match) {
	for _, c := range chains {
		switch all := c.fatesOf(p); {
		case all == only(blocked):
			return c, yes
		case all&only(blocked) != 0:
			by, blocks = c, maybe
		}
	}
	return by, blocks
}

// checkRestrictions fails if the redirect to the sidecar would admit a client that the input chains keep from a captured port.
func checkRestrictions(chains []inputChain, f sidecarfile.File, h Host, in net.Interface, address netip.Addr) error {
	clients, ports, cost := boundaries{}, boundaries{}, 1
	for _, c := range chains {
		rules, err := c.rules.reachable(c.Name)
		if err != nil {
			continue // the tracer treats an unreadable chain as uncertain
		}
		s := sample(c.rules, rules)
		for first := range s.sources {
			clients[first] = true
		}
		for first := range s.ports {
			ports[first] = true
		}
		cost += s.cost
	}
	captured := f.Declared()
	if f.AllUsers {
		captured = slices.Concat(captured, undeclaredPorts(ports, slices.Concat(f.ExcludeInboundPorts, reservedPorts(f, h))))
	}
	const firstUnicast, lastUnicast = 1 << 24, 224<<24 - 1
	sources := slices.DeleteFunc(clients.within(firstUnicast, lastUnicast), func(n uint32) bool { return addressOf(n).IsLoopback() })
	step := 1 + len(sources)*len(captured)*cost/maxInboundWork
	for _, port := range captured {
		for i := 0; i < len(sources); i += step {
			direct := packet{in: in, source: addressOf(sources[i]), to: netip.AddrPortFrom(address, port), original: port}
			redirected := direct
			redirected.to, redirected.redirected = netip.AddrPortFrom(address, f.Listeners().Inbound), true
			by, before := strictest(chains, direct)
			if _, after := strictest(chains, redirected); after < before {
				err := fmt.Errorf("%s restricts port %d, but the sidecar would receive its connections at port %d, also from clients such as %s",
					describe(by.Chain), port, redirected.to.Port(), direct.source)
				return hint.Wrap(hint.Code(err, "firewall"), fmt.Sprintf("%s; remove any rule that allows port %d",
					matchOriginalPort(by.Chain, port), redirected.to.Port()))
			}
		}
	}
	return nil
}

// undeclaredPorts returns one port of each interval that is not excluded as a whole.
func undeclaredPorts(intervals boundaries, excluded []uint16) (ports []uint16) {
	for _, port := range excluded {
		intervals.add(uint32(port), uint32(port))
	}
	for _, port := range intervals.within(1, math.MaxUint16) {
		if !slices.Contains(excluded, uint16(port)) {
			ports = append(ports, uint16(port))
		}
	}
	return ports
}

// matchOriginalPort says how to make a chain's rules for a port apply both with and without the redirect. Port 0 means all.
func matchOriginalPort(c *nftables.Chain, port uint16) string {
	old, now := "tcp dport", "meta l4proto tcp ct original proto-dst"
	if isIPTables(c) {
		old, now = "--dport", "-m conntrack --ctorigdstport"
	}
	which := fmt.Sprint("port ", port)
	if port == 0 {
		which = "the captured ports"
	}
	return fmt.Sprintf("make the rules for %s match the original port, also in the firewall's saved configuration: replace %q with %q",
		which, old, now)
}
