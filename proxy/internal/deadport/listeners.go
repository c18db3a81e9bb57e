package deadport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"
)

// The size of struct inet_diag_req_v2 in linux/inet_diag.h, and offsets in it, in bytes.
const requestSize, requestPort, requestAddress, requestCookie = 56, 8, 12, 48

// Offsets in struct nlmsghdr, in bytes.
const headerType, headerFlags = 4, 6

// listeners finds listening sockets with sock_diag(7). That needs no capability, and the application sees no probe.
// It uses the socket directly, because package netlink allocates a page for each reply.
type listeners struct {
	fd   int
	open bool // false until the first use, and after an error
}

func (l *listeners) close() {
	if l.open {
		_ = unix.Close(l.fd) // nothing was written that could be lost
		l.open = false
	}
}

// has reports whether a connection to address would find a listener. It asks for a connection from port 0, which cannot exist.
// The kernel then returns the listener that such a packet would reach, including a wildcard or dual-stack one.
func (l *listeners) has(address netip.AddrPort) (bool, error) {
	var message [unix.NLMSG_HDRLEN + requestSize]byte
	binary.NativeEndian.PutUint32(message[:], uint32(len(message)))
	binary.NativeEndian.PutUint16(message[headerType:], unix.SOCK_DIAG_BY_FAMILY)
	binary.NativeEndian.PutUint16(message[headerFlags:], unix.NLM_F_REQUEST)
	request := message[unix.NLMSG_HDRLEN:]
	request[0], request[1] = unix.AF_INET, unix.IPPROTO_TCP
	if address.Addr().Is6() {
		request[0] = unix.AF_INET6
	}
	binary.BigEndian.PutUint16(request[requestPort:], address.Port())
	copy(request[requestAddress:], address.Addr().AsSlice())
	binary.NativeEndian.PutUint64(request[requestCookie:], ^uint64(0)) // INET_DIAG_NOCOOKIE
	err := l.execute(message[:])
	if err != nil && !errors.Is(err, unix.ENOENT) {
		l.close()
		return false, fmt.Errorf("find the listener on %s: %w", address, err)
	}
	return err == nil, nil
}

// execute sends a request, and returns the error in its reply. The kernel queues that reply before the write returns.
func (l *listeners) execute(request []byte) (err error) {
	if !l.open {
		if l.fd, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG); err != nil {
			return fmt.Errorf("open a sock_diag socket: %w", err)
		}
		l.open = true
	}
	if _, err := unix.Write(l.fd, request); err != nil {
		return err
	}
	var reply [unix.NLMSG_HDRLEN + 4]byte // the kernel discards the rest
	if _, err := unix.Read(l.fd, reply[:]); err != nil {
		return err
	}
	if binary.NativeEndian.Uint16(reply[headerType:]) == unix.NLMSG_ERROR {
		return unix.Errno(-int32(binary.NativeEndian.Uint32(reply[unix.NLMSG_HDRLEN:])))
	}
	return nil
}
