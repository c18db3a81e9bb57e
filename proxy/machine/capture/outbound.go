//go:build linux

package capture

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	osuser "os/user"
	"slices"
	"strconv"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/machine"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
)

const (
	// maxWork limits the rules and set elements that the check of one chain evaluates, to about a second.
	maxWork = 5_000_000
	// maxSuggestions limits the exclusions in a hint.
	maxSuggestions = 6
	// The unicast addresses, 1.0.0.0 to 223.255.255.255.
	firstUnicast, lastUnicast = 1 << 24, 224<<24 - 1
)

// outboundChain is a base chain that sees the packets of the machine's own processes.
type outboundChain struct {
	rules                       *ruleset
	name, description           string
	dropsByDefault, postrouting bool
	// beforeCapture reports that the chain sees a captured connection's original destination.
	beforeCapture bool
}

// CheckOutbound fails if the sidecar changes what the machine's outbound firewall does. A captured connection leaves the machine
// as the sidecar's, so rules that match a user, group or cgroup can lose their effect. dir has the machine's sidecar files.
func CheckOutbound(f sidecarfile.File, dir string) error {
	h, err := Inspect(f, dir)
	if err != nil && !errors.Is(err, errBadUser) {
		return err
	}
	return checkOutbound(f, h)
}

func checkOutbound(f sidecarfile.File, h Host) error {
	conn, err := connect()
	if err != nil {
		return err
	}
	defer func() { _ = conn.CloseLasting() }()
	all, err := conn.ListChains()
	if err != nil {
		return explain(fmt.Errorf("list nftables chains: %w", err))
	}
	chains, err := legacyChains()
	if err != nil {
		return explain(err)
	}
	for _, c := range all {
		if isForeign(c) && (*c.Hooknum == *nftables.ChainHookOutput || *c.Hooknum == *nftables.ChainHookPostrouting) {
			chains = append(chains, outboundChain{
				rules: newRuleset(conn, c.Table), name: c.Name, description: describe(c), postrouting: *c.Hooknum == *nftables.ChainHookPostrouting,
				dropsByDefault: c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop,
				beforeCapture:  *c.Hooknum == *nftables.ChainHookOutput && c.Priority != nil && int32(*c.Priority) < priorityOf(f),
			})
		}
	}
	var errs []error
	for _, c := range chains {
		errs = append(errs, comparison{file: f, host: h, chain: c}.check())
	}
	return errors.Join(errs...)
}

// fates is the set of results that are possible for a packet.
type fates uint

func only(f fate) fates { return 1 << f }

// possible returns what a chain may do with a packet. Unlike [tracer.chain], it follows both results of an uncertain condition.
func (t tracer) possible(chain string, depth int) (all fates) {
	rules, err := t.rules.rules(chain)
	if err != nil || depth > maxJumps {
		return only(accepted) | only(blocked)
	}
	for _, r := range rules {
		matched, result, verdict := t.rule(r.Exprs)
		if matched == no {
			continue
		}
		results := only(result)
		if verdict.Kind == expr.VerdictJump || verdict.Kind == expr.VerdictGoto {
			results = t.possible(verdict.Chain, depth+1)
		}
		leaves := verdict.Kind == expr.VerdictReturn || verdict.Kind == expr.VerdictGoto
		continues := !leaves && (result == marked || results&only(undecided) != 0)
		if !leaves {
			results &^= only(undecided)
		}
		if all |= results; matched == yes && !continues {
			return all
		}
	}
	return all | only(undecided)
}

func (c outboundChain) fates(p packet) fates {
	results := tracer{c.rules, p}.possible(c.name, 0)
	if results&only(undecided) == 0 {
		return results
	}
	if c.dropsByDefault {
		return results&^only(undecided) | only(blocked)
	}
	return results&^only(undecided) | only(accepted)
}

// comparison runs a chain on the captured users' connections, with and without the sidecar.
type comparison struct {
	file  sidecarfile.File
	host  Host
	chain outboundChain

	owners []owner // captured
	proxy  owner
	// example describes the first difference.
	example string
}

func (c comparison) check() error {
	rules, err := c.chain.rules.reachable(c.chain.name)
	if err != nil {
		return fmt.Errorf("check %s: %w", c.chain.description, err)
	}
	if !slices.ContainsFunc(rules, func(r *nftables.Rule) bool { return slices.ContainsFunc(r.Exprs, isAboutOwner) }) {
		return nil
	}
	s := sample(c.chain.rules, rules)
	c.chooseOwners(s)
	addresses, ports := c.destinations(s)
	share := fmt.Sprintf("give user %s the same rules as the captured users", machine.User(mesh.Sidecar))
	if len(addresses)*len(ports)*len(c.owners)*s.cost > maxWork {
		err := fmt.Errorf("%s matches users or groups, and is too large to check whether the sidecar defeats it", c.chain.description)
		return hint.Wrap(hint.Code(err, "firewall"), "move those rules to a base chain of their own")
	}
	exclusions, complete := c.exclusions(addresses, ports)
	for _, server := range c.host.Nameservers {
		query := packet{to: netip.AddrPortFrom(server, dnsPort)}
		if query.out, _ = routeTo(server); capturesDNS(c.file) && server.Is4() {
			overTCP := c.differs(query, c.file.Listeners().DNS)
			if query.udp = true; c.differs(query, c.file.Listeners().DNS) || overTCP {
				exclusions = append(exclusions, "--exclude-outbound-port 53")
			}
		}
	}
	if c.example == "" {
		return nil
	}
	fix := share + ", or capture only users that the chain treats like it"
	if exclusions = slices.Compact(exclusions); complete && len(exclusions) <= maxSuggestions {
		fix = fmt.Sprintf("exclude that traffic with %s, or in the sidecar's file; or %s", strings.Join(exclusions, " "), share)
	}
	err = fmt.Errorf("sidecar %s defeats the rules for users or groups in %s: %s", c.file.Name, c.chain.description, c.example)
	return hint.Wrap(hint.Code(err, "firewall"), fix)
}

// chooseOwners picks a captured process for each case that the rules distinguish. A unit can give its user any group.
func (c *comparison) chooseOwners(s *samples) {
	c.proxy = owner{uid: c.host.Sidecar, gid: c.host.Sidecar, sidecar: true}
	if u, err := osuser.LookupId(strconv.FormatUint(uint64(c.host.Sidecar), 10)); err == nil {
		gid, _ := strconv.ParseUint(u.Gid, 10, 32)
		c.proxy.gid = uint32(gid)
	}
	users := c.host.Users
	if c.file.AllUsers {
		exempt := slices.Concat([]uint32{c.host.Sidecar}, c.host.Gateways, c.host.Exempt)
		for _, uid := range exempt {
			s.users.add(uid, uid)
		}
		users = slices.DeleteFunc(s.users.within(0, math.MaxUint32-1), func(uid uint32) bool { return slices.Contains(exempt, uid) })
	}
	for _, uid := range users {
		for _, gid := range s.groups.within(0, math.MaxUint32-1) {
			c.owners = append(c.owners, owner{uid: uid, gid: gid})
		}
	}
}

// destinations returns the starts of the intervals of addresses that the chain, the routes and the capture treat alike, and one
// captured port of each such interval of ports.
func (c *comparison) destinations(s *samples) (addresses, ports []uint32) {
	for _, network := range append(uncapturedNetworks(c.file), loopback) {
		s.addresses.addNetwork(network)
	}
	routes, _ := netlink.RouteListFiltered(unix.AF_INET, &netlink.Route{}, netlink.RT_FILTER_TABLE) // they only refine the samples
	for _, r := range routes {
		if network, err := netip.ParsePrefix(r.Dst.String()); err == nil {
			s.addresses.addNetwork(network)
		}
	}
	excluded := uncapturedPorts(c.file, c.host)
	for _, port := range s.ports.within(1, math.MaxUint16) {
		for slices.Contains(excluded, uint16(port)) {
			port++
		}
		if port <= math.MaxUint16 {
			ports = append(ports, port)
		}
	}
	return s.addresses.within(firstUnicast, lastUnicast), slices.Compact(ports)
}

// exclusions compares every destination, and returns the flags that would end the differences. It prefers networks to ports.
func (c *comparison) exclusions(addresses, ports []uint32) (flags []string, complete bool) {
	var ranges [][2]uint32
	differing := boundaries{}
	for i, first := range addresses {
		out, captured := c.captures(addressOf(first))
		found := false
		for _, port := range ports {
			if captured && c.differs(packet{out: out, to: netip.AddrPortFrom(addressOf(first), uint16(port))}, c.file.Listeners().Outbound) {
				found, differing[port] = true, true
			}
		}
		last := uint32(lastUnicast)
		if i+1 < len(addresses) {
			last = addresses[i+1] - 1
		}
		if n := len(ranges) - 1; found && n >= 0 && ranges[n][1]+1 == first {
			ranges[n][1] = last
		} else if found {
			ranges = append(ranges, [2]uint32{first, last})
		}
	}
	if len(ranges) == 0 || ranges[0][0] != firstUnicast {
		for _, r := range ranges {
			for _, network := range networksOf(r[0], r[1]) {
				flags = append(flags, "--exclude-outbound-range "+network.String())
			}
		}
		return flags, true
	}
	for _, port := range ports { // the rules apply to any address
		if differing[port] && !slices.Contains(ports, port+1) {
			return nil, false
		} else if differing[port] {
			flags = append(flags, fmt.Sprintf("--exclude-outbound-port %d", port))
		}
	}
	return flags, true
}

// captures reports whether the sidecar receives connections to an address, and on which interface they would leave.
func (c *comparison) captures(address netip.Addr) (net.Interface, bool) {
	out, local := routeTo(address)
	excluded := func(name string) bool {
		return compare(interfaceBytes(out.Name), expr.CmpOpEq, interfaceBytes(name)) == yes
	}
	contains := func(network netip.Prefix) bool { return network.Contains(address) }
	bypasses := slices.ContainsFunc(uncapturedNetworks(c.file), contains) || slices.ContainsFunc(uncapturedInterfaces(c.file), excluded)
	return out, !local && !bypasses
}

// routeTo looks an address up in the routing tables. Without a route, the interface has no name.
func routeTo(address netip.Addr) (out net.Interface, local bool) {
	routes, err := netlink.RouteGet(address.AsSlice())
	if err != nil || len(routes) == 0 {
		return out, address.IsLoopback()
	}
	if link, err := netlink.LinkByIndex(routes[0].LinkIndex); err == nil {
		out = net.Interface{Index: link.Attrs().Index, Name: link.Attrs().Name}
	}
	return out, routes[0].Type == unix.RTN_LOCAL
}

// differs reports whether the sidecar changes the fate of a packet for some captured user. via is the sidecar's port.
func (c *comparison) differs(p packet, via uint16) bool {
	p.from = &c.proxy
	asSidecar := c.chain.fates(p)
	for _, o := range c.owners {
		p.from = &o
		before, after := c.chain.fates(p), asSidecar
		toSidecar := before
		if !c.chain.beforeCapture {
			// In the output hook, the packet still has the interface of its original route.
			redirected := p
			redirected.to, redirected.redirected = netip.AddrPortFrom(localhost, via), true
			if c.chain.postrouting {
				redirected.out = net.Interface{Index: loopbackIndex, Name: "lo"}
			}
			toSidecar = c.chain.fates(redirected)
		}
		if toSidecar == only(blocked) || c.chain.beforeCapture && toSidecar == only(translated) {
			after = toSidecar
		}
		if before == after {
			continue
		}
		effect := "gets the rules of user " + machine.User(mesh.Sidecar) + " for"
		switch {
		case before == only(blocked) && after&only(blocked) == 0:
			effect = "is no longer denied"
		case after == only(blocked):
			effect = "can no longer reach"
		}
		if c.example == "" {
			c.example = fmt.Sprintf("for example, user ID %d %s %s", o.uid, effect, p.to)
		}
		return true
	}
	return false
}
