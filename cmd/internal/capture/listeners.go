//go:build linux

package capture

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// listener is a listening TCP socket.
type listener struct {
	address    netip.AddrPort
	uid, inode uint32
}

// Sizes and offsets in struct inet_diag_req_v2 and struct inet_diag_msg, in bytes.
const (
	requestSize, requestStates                               = 56, 4
	replySize, replyPort, replyAddress, replyUID, replyInode = 72, 4, 8, 64, 68
)

// listeners uses sock_diag(7), which skips the established connections that /proc/net/tcp would list.
func listeners() (all []listener, err error) {
	conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
	if err != nil {
		return nil, fmt.Errorf("list listening sockets: %w", err)
	}
	defer conn.Close()
	for _, family := range []struct{ number, length byte }{{unix.AF_INET, 4}, {unix.AF_INET6, 16}} {
		request := make([]byte, requestSize)
		request[0], request[1] = family.number, unix.IPPROTO_TCP
		binary.NativeEndian.PutUint32(request[requestStates:], 1<<unix.BPF_TCP_LISTEN)
		replies, err := conn.Execute(netlink.Message{Header: netlink.Header{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: netlink.Request | netlink.Dump}, Data: request})
		if err != nil && family.number == unix.AF_INET { // the kernel may lack IPv6
			return nil, fmt.Errorf("list listening sockets: %w", err)
		}
		for _, reply := range replies {
			if d := reply.Data; len(d) >= replySize {
				address, _ := netip.AddrFromSlice(d[replyAddress:][:family.length])
				all = append(all, listener{
					address: netip.AddrPortFrom(address.Unmap(), binary.BigEndian.Uint16(d[replyPort:])),
					uid:     binary.NativeEndian.Uint32(d[replyUID:]), inode: binary.NativeEndian.Uint32(d[replyInode:]),
				})
			}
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
