package machines

import (
	"context"
	"fmt"
	"net/netip"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// binding is how a machine is tied to its address.
type binding string

const (
	// reported: the machine detects its address, and NAT or a load balancer has always hidden it.
	reported binding = ""
	// observed: the machine has connected from its address, so it must connect from a new one too.
	observed binding = "observed"
	// fixed: the machine was enrolled with --address.
	fixed binding = "fixed"
)

// sourceOf returns the IP from which a request came, also through another replica. It is empty for a Unix socket.
func sourceOf(ctx context.Context) string {
	from, ok := peer.FromContext(ctx)
	if !ok {
		return ""
	}
	source, err := netip.ParseAddrPort(from.Addr.String())
	if err != nil {
		return ""
	}
	return source.Addr().Unmap().String()
}

// seenAt returns the machine after a request from source.
func (m machine) seenAt(source string) machine {
	if m.Binding == reported && source != "" && source == m.Address {
		m.Binding = observed
	}
	return m
}

// at returns the machine after it has registered a workload at an address, or why the address is not its own.
// userOf names what else in the mesh has an address, or returns "".
func (m machine) at(name, address, source string, userOf func(netip.Addr) string) (machine, error) {
	deny := func(why string) (machine, error) {
		const fix = "enroll the machine again with --address, or apply a WorkloadEntry with the workload's name, " +
			"address and service account"
		return m, reject(codes.PermissionDenied, "not_allowed", fix,
			"machine %s cannot register a workload at %.60q: %s", name, address, why)
	}
	ip, err := netip.ParseAddr(address)
	switch {
	case err != nil || !ip.Is4() || !ip.IsGlobalUnicast() || mesh.Virtual.Contains(ip):
		return deny("it is not an IPv4 address that other machines can reach")
	case address == m.Address, address == source && m.Binding == fixed:
		return m, nil
	case address == source:
	case m.Binding != reported:
		return deny(fmt.Sprintf("its address is %s, and it connects from %s", m.Address, source))
	default:
		if user := userOf(ip); user != "" {
			return deny(user + " has that address")
		}
	}
	m.Previous, m.Address = m.Address, address
	return m.seenAt(source), nil
}

// userOf names the kind of object that has an address to which m wants to move, or returns "".
func (s *state) userOf(snapshot *world.Snapshot, m machine, address netip.Addr) string {
	if len(snapshot.EntriesFor(address.String())) > 0 {
		return "a ServiceEntry"
	}
	for row := range snapshot.Owners.Rows(address) {
		if row.Service { // assigned by the platform
			return "a Service or a pod"
		}
	}
	own := map[string]bool{m.UID: true}
	for _, other := range s.Machines {
		if other.Previous != "" && other.Previous == m.Address { // another enrollment of the host has moved first
			own[other.UID] = true
		}
	}
	for _, w := range snapshot.Workloads.All() {
		offline := s.uids[w.UID] && !w.Ready // its DHCP lease may have ended
		if w.Address == address && !own[w.UID] && !offline {
			return "another workload"
		}
	}
	return ""
}
