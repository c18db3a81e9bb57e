package sourcelimit

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Layouts of struct inet_diag_req_v2 and struct inet_diag_msg (linux/inet_diag.h), in bytes.
const (
	requestSize, requestStates, requestPort = 56, 4, 8

	replySize, replyState, replyInode     = 72, 1, 68
	replyLocalPort, replyRemotePort       = 4, 6
	replyLocalAddress, replyRemoteAddress = 8, 24
)

// boundInactive is TCP_BOUND_INACTIVE, the state of a socket that is only bound. The kernel lists these whatever
// port is requested.
const boundInactive = 13

// skippedStates are those of sockets that are neither a listener nor an accepted connection.
const skippedStates uint32 = 1<<unix.BPF_TCP_TIME_WAIT | 1<<unix.BPF_TCP_SYN_RECV | 1<<unix.BPF_TCP_NEW_SYN_RECV | 1<<boundInactive

// listSockets returns the connections that a process holds on a local TCP port in the IP family of at, and
// the sorted inodes of its listeners.
func listSockets(at netip.AddrPort) (open []connection, listeners []uint32, err error) {
	port := at.Port()
	conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("list the sockets of port %d: %w", port, err)
	}
	defer conn.Close()
	request := make([]byte, requestSize)
	request[0], request[1] = unix.AF_INET, unix.IPPROTO_TCP
	if at.Addr().Is6() {
		request[0] = unix.AF_INET6
	}
	binary.NativeEndian.PutUint32(request[requestStates:], ^skippedStates)
	binary.BigEndian.PutUint16(request[requestPort:], port)
	replies, err := conn.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: netlink.Request | netlink.Dump}, Data: request,
	})
	if err != nil {
		return nil, nil, fmt.Errorf("list the sockets of port %d: %w", port, err)
	}
	for _, reply := range replies {
		d := reply.Data
		if len(d) < replySize {
			continue
		}
		address := func(ip, port int) netip.AddrPort {
			a, _ := netip.AddrFromSlice(d[ip : ip+at.Addr().BitLen()/8])
			return netip.AddrPortFrom(a, binary.BigEndian.Uint16(d[port:]))
		}
		c := connection{binary.NativeEndian.Uint32(d[replyInode:]), address(replyLocalAddress, replyLocalPort), address(replyRemoteAddress, replyRemotePort)}
		switch {
		case c.inode == 0: // not accepted yet, or already closed
		case d[replyState] != unix.BPF_TCP_LISTEN:
			open = append(open, c)
		case c.local.Addr().IsUnspecified():
			listeners = append(listeners, c.inode)
		}
	}
	slices.Sort(listeners)
	return open, listeners, nil
}

// socketsInUse returns the number of TCP sockets in the network namespace, or -1 if it is unknown. Unlike a listing, its
// cost does not grow with that number. The files are /proc/net/sockstat and sockstat6, which cost more to open than to read.
func socketsInUse(sockstat, sockstat6 int) int {
	total := readCount(sockstat, "TCP: inuse ")
	if total < 0 {
		return -1
	}
	return total + max(readCount(sockstat6, "TCP6: inuse "), 0) // the kernel may lack IPv6
}

// readCount returns the number after a label in a file, or -1.
func readCount(sockstat int, label string) int {
	var text [256]byte
	n, _ := unix.Pread(sockstat, text[:], 0)
	_, rest, _ := bytes.Cut(text[:max(n, 0)], []byte(label))
	line, _, _ := bytes.Cut(rest, []byte("\n"))
	number, _, _ := bytes.Cut(line, []byte(" "))
	total, err := strconv.Atoi(string(number))
	if err != nil {
		return -1
	}
	return total
}
