//go:build linux

package capture

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/proxy/tcpconn"
)

// listener is a listening TCP socket.
type listener struct {
	address    netip.AddrPort
	uid, inode uint32
}

// listeners uses sock_diag(7), which skips the established connections that /proc/net/tcp would list.
func listeners() (all []listener, err error) {
	for _, family := range []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
		sockets, err := tcpconn.Sockets(netip.AddrPortFrom(family, 0), 1<<unix.BPF_TCP_LISTEN)
		if err != nil && family.Is4() { // the kernel may lack IPv6
			return nil, fmt.Errorf("list listening sockets: %w", err)
		}
		for _, s := range sockets {
			all = append(all, listener{address: netip.AddrPortFrom(s.Local.Addr().Unmap(), s.Local.Port()), uid: s.User, inode: s.Inode})
		}
	}
	return all, nil
}

// UnconfiguredSSHPorts returns the ports on which an sshd listens although its configuration file does not name them. It needs root's
// full privileges, which [Run] lacks, so the caller stores the result as exclusions.
func UnconfiguredSSHPorts() (ports []uint16) {
	open := map[string]bool{}
	names, _ := filepath.Glob("/proc/[0-9]*/comm") // processes and their files come and go, so errors are expected
	for _, path := range names {
		if name, _ := os.ReadFile(path); strings.TrimSpace(string(name)) == "sshd" {
			descriptors, _ := filepath.Glob(filepath.Join(filepath.Dir(path), "fd", "*"))
			for _, descriptor := range descriptors {
				target, _ := os.Readlink(descriptor)
				open[target] = true
			}
		}
	}
	sockets, _ := listeners() // Check reports the error
	configured := sshPorts("/etc")
	for _, s := range sockets {
		// Forwarded ports belong to the session's user, or listen on loopback.
		if port := s.address.Port(); open[fmt.Sprintf("socket:[%d]", s.inode)] && s.uid == 0 && !s.address.Addr().IsLoopback() && !slices.Contains(configured, port) {
			ports = append(ports, port)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}
