package machines

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/machines/registration"
	"isthmus.dev/isthmus/mesh"
)

// moveAfter is how long a workload's proxy must have been disconnected before a host that may be a copy can take its
// entry. It covers a restart of the proxy, and its reconnection to a new leader.
const moveAfter = 30 * time.Second

// host identifies the computer that has an enrollment. A copy of its disk has every secret, but not its addresses.
// It is empty until a release after 0.3.0 has enrolled or registered there.
//
// A host with the stored IP address is the original, and one with only the MAC address has moved. Any other host is a copy, and can
// change nothing, even while the original is down.
type host struct {
	Address string `json:"ip,omitempty"`
	MAC     string `json:"mac,omitempty"`
	// Former is the address from which the machine moved while its MAC address was unknown. A host that still has
	// that address is the original.
	Former string `json:"former,omitempty"`
}

// sender is what a request shows of the host that sent it.
type sender struct {
	reported *adminpb.MachineHost // nil if the machine cannot list its addresses
	source   string
	claimed  string // the address that it registers, if any
}

func senderOf(ctx context.Context, c *adminpb.MachineCredential, claimed string) sender {
	return sender{reported: c.GetHost(), source: sourceOf(ctx), claimed: claimed}
}

// has reports whether the sender has an IP or MAC address.
func (s sender) has(address string) bool {
	if s.reported == nil {
		return address != "" && (address == s.source || address == s.claimed)
	}
	return address != "" && slices.Contains(s.reported.GetAll(), address)
}

// address returns the sender's IP address, for people.
func (s sender) address() string {
	return cmp.Or(validIP(s.reported.GetAddress()), validIP(s.claimed), s.source, "an unknown address")
}

func validIP(text string) string {
	if ip, err := netip.ParseAddr(text); err != nil || !ip.Is4() {
		return ""
	}
	return text
}

// relation is how a sender relates to an enrolled machine.
type relation int

const (
	isOriginal relation = iota
	// isMoved: the machine with a new address, or a copy that cannot be told from it.
	isMoved
	isCopy
)

// location returns the address that the machine's host is known to have.
func (m machine) location() string { return cmp.Or(m.Host.Address, m.Address) }

func (m machine) relationOf(s sender) relation {
	switch {
	case s.has(m.location()), s.has(m.Host.Former), m.location() == "" && m.Host.MAC == "":
		return isOriginal
	case m.Binding == fixed && (m.Host.Address == "" || s.reported == nil):
		return isOriginal // the address need not be on an interface, so there is nothing to compare
	case s.reported == nil && s.claimed == "" && m.Binding != observed:
		return isOriginal // NAT hides the only address that the request has
	case m.Host.MAC != "" && !s.has(m.Host.MAC):
		return isCopy
	}
	return isMoved
}

// hostAfter returns the machine's host once a registration of the sender is accepted.
func (m machine) hostAfter(s sender) host {
	next := m.Host
	switch {
	case s.has(next.Former):
		next = host{}
	case next.MAC == "" && next.Former == "" && !s.has(m.location()):
		next.Former = m.location()
	}
	if address := validIP(s.reported.GetAddress()); address != "" {
		next.Address = address
	}
	const longestMAC = 8 // bytes; InfiniBand's 20 would not fit the state's size limit
	if mac, err := net.ParseMAC(s.reported.GetMac()); err == nil && len(mac) <= longestMAC {
		next.MAC = mac.String()
	}
	return next
}

// checkHost rejects a request that comes from a copy of the machine. affected returns the WorkloadEntries that the
// request would change, and may be nil.
func (s *Service) checkHost(name string, m machine, from sender, affected func() ([]config.Stored, error)) error {
	switch relation := m.relationOf(from); {
	case relation == isCopy:
		return s.rejectCopy(name, m, from, "")
	case relation == isOriginal:
		s.presence.sawMachine(m.UID)
		return nil
	case affected == nil, from.reported.GetRunning():
		return nil
	}
	entries, err := affected()
	for _, stored := range entries {
		unchanged := m.Host.Address == "" && from.has(workloadOf(stored).Address.String())
		workload := mesh.WorkloadName{Namespace: stored.Name.Namespace, Name: stored.Name.Name}
		if registration.OwnerOf(stored).Enrollment == m.UID && !unchanged && s.presence.isLive(workload) {
			return s.rejectCopy(name, m, from, "if only its address has changed, it is accepted once "+workload.Name+
				" has been disconnected for "+moveAfter.String()+"; otherwise, ")
		}
	}
	return err
}

// rejectCopy returns the error for a copy. Its code is that of a revoked machine: with it, the proxies of every release
// exit instead of using their stored identity, and 'workload remove' and 'machine leave' only delete local files.
func (s *Service) rejectCopy(name string, m machine, from sender, unless string) error {
	fix := unless + "on this host, run 'isthmus workload remove' for each sidecar and 'isthmus machine leave', which do not " +
		"affect the original, and enroll it under its own name; if it replaces the original, revoke " + name +
		" and run 'isthmus machine enroll --replace' here"
	s.report(problem{kind: copyProblem, machine: name, uid: m.UID, subject: from.address()},
		"a copy at "+from.address()+" of machine "+name+" ("+m.location()+") was rejected",
		"run 'isthmus check' on the copy for the steps that give it an enrollment of its own")
	return reject(codes.PermissionDenied, adminrpc.CodeNotEnrolled, fix,
		"this host (%s) is a copy of machine %s (%s), and cannot use its enrollment", from.address(), name, m.location())
}

// oneEntry is checkHost's affected for a request about one workload.
func (s *Service) oneEntry(ctx context.Context, m machine, workload string) func() ([]config.Stored, error) {
	return func() ([]config.Stored, error) {
		stored, err := s.entry(ctx, m, workload)
		if errors.Is(err, config.ErrNotFound) {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		return []config.Stored{stored}, nil
	}
}

// allEntries is checkHost's affected for a request about the enrollment.
func (s *Service) allEntries(ctx context.Context, name string) func() ([]config.Stored, error) {
	return func() ([]config.Stored, error) {
		entries, err := s.entries(ctx)
		return entries[name], err
	}
}
