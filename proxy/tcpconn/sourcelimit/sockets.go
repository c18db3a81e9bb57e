package sourcelimit

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/proxy/tcpconn"
)

// boundInactive is TCP_BOUND_INACTIVE, the state of a socket that is only bound. The kernel lists these whatever
// port is requested.
const boundInactive = 13

// skippedStates are those of sockets that are neither a listener nor an accepted connection.
const skippedStates uint32 = 1<<unix.BPF_TCP_TIME_WAIT | 1<<unix.BPF_TCP_SYN_RECV | 1<<unix.BPF_TCP_NEW_SYN_RECV | 1<<boundInactive

// listSockets returns the connections that a process holds on a local TCP port in the IP family of at, and
// the sorted inodes of its listeners.
func listSockets(at netip.AddrPort) (open []connection, listeners []uint32, err error) {
	sockets, err := tcpconn.Sockets(at, ^skippedStates)
	if err != nil {
		return nil, nil, fmt.Errorf("list the sockets of port %d: %w", at.Port(), err)
	}
	for _, s := range sockets {
		switch {
		case s.Inode == 0: // not accepted yet, or already closed
		case !s.Listens:
			open = append(open, connection{s.Inode, s.Local, s.Remote})
		case s.Local.Addr().IsUnspecified():
			listeners = append(listeners, s.Inode)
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
