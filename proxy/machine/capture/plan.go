//go:build linux

// Package capture redirects an existing service's traffic to a sidecar in the machine's own network. proxy/redirect does the same for
// a pod, which shares its network with nothing.
//
// [Inspect] reads the machine, [NewPlan] decides, and [Run] keeps the result installed. [Check] finds what would break a sidecar.
//
// A machine's sidecar shares its network with SSH, a firewall and other services, and must break none of them:
//
//   - Capture is a separate process, so that nothing with CAP_NET_ADMIN accepts connections. The rules recognize the sidecar by its
//     user, because a socket mark needs that capability.
//   - Services are captured by user. nftables resolves a cgroup when a rule is installed, so such a rule would stop matching when the
//     service restarts.
//   - The sidecar is ready only once its rules work, so no client sends mTLS to the bare service.
//   - The agent adds the port offset, so the control plane encodes a listener once for all sidecars.
//   - Outbound IPv6 is reset only under REGISTRY_ONLY, because an existing service may depend on hosts without IPv4.
//   - DNS queries get a conntrack zone. Pods use notrack, but a stateful firewall drops untracked replies.
//   - systemd-resolved gets an interface, because nftables cannot redirect its Unix socket. Deleting the interface removes the mesh's
//     routing domains.
//   - The table is watched and reinstalled. With the owner flag it would survive flush ruleset, but disappear with its process on
//     kernels without persist. Traffic would then bypass the sidecar.
//   - The firewall is checked, not changed. An accept in one table does not override a drop in another, and the next reload would
//     undo an edit. Excluding outbound differences automatically would bypass the egress policy.
//
// isthmus workload run uses a network namespace instead, which captures one command and its children, whatever their user. Its NAT
// needs no routes from the surrounding network. Its watchdog, unlike a PID namespace, leaves process IDs and job control as they are.
package capture

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
	proxyredirect "isthmus.dev/isthmus/proxy/redirect"
)

// Host is what the rules need to know about the machine.
type Host struct {
	// Sidecar is the user of all sidecars, and Gateways are those of the east-west and ingress gateways.
	Sidecar  uint32
	Gateways []uint32
	// Users are the file's. With allUsers, Exempt are the users to leave alone, besides the proxies.
	Users, Exempt []uint32
	SSHPorts      []uint16
	// IsthmusPorts are those on which Isthmus's other processes listen. They matter only with allUsers.
	IsthmusPorts []uint16
	Nameservers  []netip.Addr
}

// Plan is a sidecar's nftables table.
type Plan struct {
	table       string
	chains      []chain
	inboundPort uint16
	// external is a second table, of the family ip, whose addresses outlast a new plan.
	external proxyredirect.VIPNAT
}

// chain is a base chain if it has a hook. It follows the chains that it jumps to.
type chain struct {
	name, kind, hook string
	priority         int32
	rules            []rule
}

// Priorities. The NAT chains follow dstnat (-100), so that the machine's own port forwarding takes precedence.
const (
	rawPriority      = -300
	perUserPriority  = -90
	allUsersPriority = -80
	sourcePriority   = 99  // before srcnat
	inputPriority    = 101 // after srcnat, which may change a client's port
)

const (
	tablePrefix = "isthmus_sidecar_"
	revokedSet  = "revoked"
	ipv6OpenSet = "ipv6_open"
	dnsPort     = 53
	// workloadInterfaces lead to the network namespaces of `isthmus workload run`.
	workloadInterfaces = "isth*"
)

var (
	localhost  = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	loopback   = netip.MustParsePrefix("127.0.0.0/8")
	linkLocal  = netip.MustParsePrefix("169.254.0.0/16")
	linkLocal6 = netip.MustParsePrefix("fe80::/10")
	// azurePlatform is not link-local, and Azure's agent adds rules that reserve it for root.
	azurePlatform = netip.MustParsePrefix("168.63.129.16/32")
	// toApplication is the address from which a sidecar connects to its application.
	toApplication = netip.MustParseAddr(mesh.ApplicationSource)
	// controlPlanePorts serve proxies, gateways and administrators.
	controlPlanePorts = []uint16{15012, 15013, 15016}
)

const gatewayPort = 15443

// planner derives the chains.
type planner struct {
	file  sidecarfile.File
	host  Host
	ports sidecarfile.Listeners
}

func priorityOf(f sidecarfile.File) int32 {
	if f.AllUsers {
		return allUsersPriority
	}
	return perUserPriority
}

// NewPlan returns the table for a valid file.
func NewPlan(f sidecarfile.File, h Host) Plan {
	p := planner{f, h, f.Listeners()}
	priority := priorityOf(f)
	// The kernel adopts a connection that is older than its tracking with any packet. Redirecting that would break it.
	onlyNew := []rule{join(ipv6(), leave()), join(notOpening(), leave())}
	fromOutside := append([]rule{join(arrivesOn("lo"), leave())}, each(f.ExcludeInterfaces, arrivesOn, leave())...)
	chains := []chain{
		{name: "inbound", rules: p.inbound(redirect(p.ports.Inbound))},
		{name: "outbound", rules: p.outbound()},
		{name: "queries", rules: p.queries(udp, inZone(p.ports.DNS))},
		{name: "ipv6", rules: slices.Concat(fromOutside, p.inbound(reset()))},
		{name: "outbound6", rules: p.outbound6()},
		{"output6", "filter", "output", priority, append([]rule{join(ipv4("meta nfproto ipv4"), leave())}, p.forUsers("outbound6")...)},
		{"prerouting", "nat", "prerouting", priority, slices.Concat(onlyNew, fromOutside, []rule{join(toMachine(), jump("inbound"))})},
		{"output", "nat", "output", priority, slices.Concat(onlyNew, p.output())},
		// Every sidecar's table must record a revoked client before any of them drops the datagram.
		{"revoke", "filter", "output", rawPriority - 1, []rule{join(user(h.Sidecar), emptyDatagram(), recordRevoked())}},
		{"early", "filter", "output", rawPriority, p.early()},
		{"input", "filter", "input", inputPriority, []rule{
			join(tcp.port(p.ports.Inbound), fromRevoked(), reset()),
			join(tcp.port(p.ports.Inbound), opening(), notRedirected(), reset()),
			join(toNetwork(mesh.Virtual), opening(), reset()), // see fallbackRoute; the kernel would deliver it to a local service
			join(ipv6(), opening(), jump("ipv6")),
		}},
	}
	if f.Loopback {
		chains = append(chains, chain{"postrouting", "nat", "postrouting", sourcePriority, each(f.Declared(), tcp.port, user(h.Sidecar), from(toApplication), sourceNAT(localhost))})
	}
	external := proxyredirect.VIPNAT{
		Table: tablePrefix + f.Name, Virtual: mesh.Virtual,
		User: h.Sidecar, Port: p.ports.Inbound, Priority: priority + 1, SkipTCP: true,
	}
	if !f.AllUsers {
		external.Clients = h.Users
	}
	return Plan{table: tablePrefix + f.Name, chains: chains, inboundPort: p.ports.Inbound, external: external}
}

// inbound applies an action to the captured ports. The packet is addressed to the machine.
func (p planner) inbound(action rule) []rule {
	rules := append([]rule{join(toNetwork(loopback), leave())}, each(p.file.Declared(), tcp.port, action)...)
	if !p.file.AllUsers {
		return rules
	}
	excluded := slices.Concat(p.file.ExcludeInboundPorts, reservedPorts(p.file, p.host))
	return slices.Concat(rules, each(excluded, tcp.port, leave()), []rule{
		join(toNetwork(linkLocal), leave()),
		join(tcp.any(), action),
	})
}

// reservedPorts are the inbound ports of SSH and Isthmus.
func reservedPorts(f sidecarfile.File, h Host) []uint16 {
	return slices.Concat(h.SSHPorts, h.IsthmusPorts, controlPlanePorts, []uint16{gatewayPort}, f.Listeners().All())
}

// output sorts the machine's own packets by their user.
func (p planner) output() (rules []rule) {
	if p.capturesDNS() {
		for _, transport := range []protocol{udp, tcp} {
			rules = append(rules, join(to(linkAddress(p.file)), transport.port(dnsPort), redirect(p.ports.DNS)))
		}
	}
	if p.file.Loopback {
		for _, port := range p.file.Declared() {
			rules = append(rules, join(user(p.host.Sidecar), from(toApplication), tcp.port(port), redirect(port)))
		}
	}
	rules = append(rules, join(user(p.host.Sidecar), from(toApplication), leave()))
	// Proxies send mTLS to a workload on their own machine too.
	return slices.Concat(rules, each(p.proxies(), user, toMachine(), jump("inbound")), p.forUsers("outbound"))
}

func (p planner) proxies() []uint32 { return append([]uint32{p.host.Sidecar}, p.host.Gateways...) }

// forUsers sends the captured users' packets to a chain.
func (p planner) forUsers(name string) []rule {
	if !p.file.AllUsers {
		return each(p.host.Users, user, jump(name))
	}
	return append(each(slices.Concat(p.host.Gateways, p.host.Exempt), user, leave()), join(otherUser(p.host.Sidecar), jump(name)))
}

// outbound handles a captured user's packets. Only the sidecar can route a virtual IP, so no exclusion applies to those.
func (p planner) outbound() []rule {
	f, capture := p.file, join(tcp.any(), redirect(p.ports.Outbound))
	rules := slices.Concat(p.queries(udp, redirect(p.ports.DNS)), p.queries(tcp, redirect(p.ports.DNS)),
		[]rule{join(toMachine(), leave()), join(toNetwork(mesh.Virtual), capture)},
		each(uncapturedPorts(f, p.host), tcp.port, leave()),
		each(uncapturedInterfaces(f), leavesOn, leave()))
	for _, network := range uncapturedNetworks(f) {
		rules = append(rules, join(toNetwork(network), leave()))
	}
	return append(rules, capture)
}

// outbound6 resets a captured user's IPv6 connections under REGISTRY_ONLY. Clients then try IPv4, which the sidecar checks.
func (p planner) outbound6() []rule {
	rules := []rule{join(notOpening(), leave()), join(whileIPv6Open(), leave()), join(toMachine(), leave()), join(toNetwork(linkLocal6), leave())}
	for _, server := range p.host.Nameservers {
		if server.Is6() {
			rules = append(rules, join(toNetwork(netip.PrefixFrom(server, 128)), tcp.port(dnsPort), leave()))
		}
	}
	return slices.Concat(rules, each(uncapturedPorts(p.file, p.host), tcp.port, leave()), each(uncapturedInterfaces(p.file), leavesOn, leave()),
		[]rule{join(opening(), reset())})
}

// The outbound traffic that bypasses the sidecar.
func uncapturedPorts(f sidecarfile.File, h Host) []uint16 {
	return slices.Concat(f.ExcludeOutboundPorts, h.SSHPorts, controlPlanePorts)
}

func uncapturedInterfaces(f sidecarfile.File) []string {
	return append([]string{workloadInterfaces}, f.ExcludeInterfaces...)
}

func uncapturedNetworks(f sidecarfile.File) []netip.Prefix {
	return append([]netip.Prefix{linkLocal, azurePlatform}, f.ExcludeOutboundRanges...)
}

func (p planner) capturesDNS() bool { return capturesDNS(p.file) }

func capturesDNS(f sidecarfile.File) bool { return !slices.Contains(f.ExcludeOutboundPorts, dnsPort) }

// queries applies an action to the DNS queries for the machine's servers.
func (p planner) queries(transport protocol, action rule) (rules []rule) {
	// A local forwarder such as dnsmasq may use the other servers. Capturing its queries would send them back to it.
	onlyLocal := p.file.AllUsers && slices.ContainsFunc(p.host.Nameservers, netip.Addr.IsLoopback)
	for _, server := range p.host.Nameservers {
		if p.capturesDNS() && server.Is4() && (server.IsLoopback() || !onlyLocal) {
			rules = append(rules, join(to(server), transport.port(dnsPort), action))
		}
	}
	return rules
}

// early runs before connection tracking. It answers the sidecar's datagrams (see [Probe]), and puts captured DNS traffic in its own
// conntrack zone. Otherwise a query would inherit the path of another user's recent query from the same source port.
func (p planner) early() []rule {
	zone := inZone(p.ports.DNS)
	signal := join(user(p.host.Sidecar), to(localhost), udp.port(p.ports.Outbound))
	return append([]rule{
		join(tcp.any(), leave()),
		join(user(p.host.Sidecar), emptyDatagram(), drop()),
		join(signal, datagram(proxyredirect.GateOpen), changeIPv6("add", dynsetAdd)),
		join(signal, datagram(proxyredirect.GateClose), changeIPv6("delete", dynsetDelete)),
		join(signal, drop()),
		join(from(localhost), udp.sourcePort(p.ports.DNS), zone),
		join(to(localhost), udp.port(p.ports.DNS), zone),
		join(to(linkAddress(p.file)), udp.port(dnsPort), zone),
	}, p.forUsers("queries")...)
}

// String returns the table as input for nft(8).
func (p Plan) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "table inet %s {\n", p.table)
	fmt.Fprintf(&b, "\tset %s {\n\t\ttype ipv4_addr . inet_service; size %d; flags dynamic,timeout; timeout %s;\n\t}\n", revokedSet, maxRevoked, revokedFor)
	fmt.Fprintf(&b, "\tset %s {\n\t\ttype mark; flags dynamic;\n\t}\n", ipv6OpenSet)
	for _, c := range p.chains {
		fmt.Fprintf(&b, "\tchain %s {\n", c.name)
		if c.hook != "" {
			fmt.Fprintf(&b, "\t\ttype %s hook %s priority %d; policy accept;\n", c.kind, c.hook, c.priority)
		}
		for _, r := range c.rules {
			fmt.Fprintf(&b, "\t\t%s\n", r.text)
		}
		b.WriteString("\t}\n")
	}
	return b.String() + "}\n"
}
