//go:build linux

package capture

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
)

// IsControlPlanePort reports whether a port is one of the control plane's usual ones, which are never captured.
func IsControlPlanePort(port uint16) bool { return slices.Contains(controlPlanePorts, port) }

// CheckConflicts fails if a sidecar would capture what belongs to SSH, to Isthmus or to one of the machine's other sidecars.
func CheckConflicts(f sidecarfile.File, h Host, others []sidecarfile.File) error {
	conflict := func(fix, format string, args ...any) error {
		return hint.Wrap(hint.Code(fmt.Errorf(format, args...), "conflict"), fix)
	}
	for _, port := range f.Declared() {
		if slices.Contains(h.SSHPorts, port) {
			return conflict("choose another port", "port %d belongs to SSH, which is never captured", port)
		}
		if IsControlPlanePort(port) || port == gatewayPort {
			return conflict("choose another port", "port %d is reserved for Isthmus", port)
		}
	}
	for _, other := range others {
		fix := "first run: isthmus workload remove " + other.Name
		if f.AllUsers && other.AllUsers {
			return conflict("use --user, or "+fix, "sidecar %s already captures all users", other.Name)
		}
		for _, name := range other.Users {
			if uid, err := lookup(name); err == nil && slices.Contains(h.Users, uid) {
				return conflict("run each service as its own user, or "+fix, "sidecar %s already captures user %s", other.Name, name)
			}
		}
		for _, port := range f.Declared() {
			if slices.Contains(other.Declared(), port) || slices.Contains(other.Listeners().All(), port) {
				return conflict("choose another port, or "+fix, "sidecar %s already uses port %d", other.Name, port)
			}
		}
	}
	return nil
}

// ChooseOffset returns the lowest port offset that no other sidecar has and whose ports are free.
func ChooseOffset(f sidecarfile.File, others []sidecarfile.File) (uint16, error) {
	declared, why := f.Declared(), errors.New("other sidecars use them all")
	for _, other := range others {
		declared = append(declared, other.Declared()...)
	}
	for f.PortOffset = 0; f.PortOffset <= sidecarfile.MaxOffset; f.PortOffset += sidecarfile.OffsetStep {
		if slices.ContainsFunc(others, func(other sidecarfile.File) bool { return other.PortOffset == f.PortOffset }) ||
			slices.ContainsFunc(f.Listeners().All(), func(port uint16) bool { return slices.Contains(declared, port) }) {
			continue
		}
		if why = CheckPorts(f); why == nil {
			return f.PortOffset, nil
		}
	}
	return 0, hint.Wrap(hint.Code(fmt.Errorf("no port offset is free: %w", why), "port_in_use"), "remove a sidecar, or stop a process that 'ss -ltunp' shows on ports 15001 to 16354")
}

// CheckPorts fails if a port that the sidecar needs is in use.
func CheckPorts(f sidecarfile.File) error {
	ports := f.Listeners()
	for _, port := range ports.All() {
		stream, err := net.Listen("tcp4", fmt.Sprintf(":%d", port))
		if err == nil {
			stream.Close()
		}
		if err == nil && (port == ports.DNS || port == ports.Resolver) {
			var packets net.PacketConn
			if packets, err = net.ListenPacket("udp4", netip.AddrPortFrom(localhost, port).String()); err == nil {
				packets.Close()
			}
		}
		if err != nil {
			return hint.Wrapf(hint.Code(fmt.Errorf("the sidecar needs port %d: %w", port, err), "port_in_use"),
				"stop the process that 'ss -ltunp sport = :%d' shows, or choose another --port-offset", port)
		}
	}
	return nil
}

// ServedPorts returns the captured ports on which a service listens for other machines.
func ServedPorts(f sidecarfile.File, h Host) (ports []uint16) {
	sockets, _ := listeners() // CheckApplication reports the error
	for _, s := range sockets {
		if port := s.address.Port(); !s.address.Addr().IsLoopback() && f.CapturesInbound(port) && !slices.Contains(reservedPorts(f, h), port) {
			ports = append(ports, port)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// CheckApplication fails if the sidecar could not reach what listens on a declared port. address is the machine's.
// A port on which nothing listens yet is no error.
func CheckApplication(f sidecarfile.File, h Host, address netip.Addr) error {
	sockets, err := listeners()
	if err != nil {
		return err
	}
	for _, port := range f.Declared() {
		var bound []netip.Addr
		for _, s := range sockets {
			if s.address.Port() != port {
				continue
			}
			if slices.Contains(h.Gateways, s.uid) {
				return hint.Wrap(hint.Code(fmt.Errorf("an Isthmus gateway listens on port %d", port), "port_in_use"), "give the service or the gateway another port")
			}
			bound = append(bound, s.address.Addr())
		}
		target, fix := address, fmt.Sprintf("configure the service to listen on %s or on all addresses", address)
		if f.Loopback {
			target, fix = localhost, "omit --loopback"
		} else if slices.Contains(bound, localhost) {
			fix = "add --loopback, which makes the mesh's clients look like local ones to the service, or " + fix
		}
		if len(bound) > 0 && !slices.Contains(bound, target) && !slices.ContainsFunc(bound, netip.Addr.IsUnspecified) {
			return hint.Wrap(hint.Code(fmt.Errorf("the service listens on port %d only at %v, but the sidecar connects to %s", port, bound, target), "not_listening"), fix)
		}
	}
	return nil
}
