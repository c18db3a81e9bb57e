package tcpconn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"
)

// This file finds, lists and destroys the TCP sockets of the network namespace with sock_diag(7).
//
// A lookup needs no capability, reads one hash bucket, and is invisible to the socket's process. It uses the netlink socket
// directly, because package netlink allocates a page for each reply.

// Layouts of struct nlmsghdr, struct inet_diag_req_v2 and struct inet_diag_msg (linux/inet_diag.h), in bytes.
const (
	headerType, headerFlags = 4, 6

	requestSize, requestExtensions, requestStates, requestCookie = 56, 2, 4, 48
	requestLocalPort, requestRemotePort                          = 8, 10
	requestLocalAddress, requestRemoteAddress                    = 12, 28

	replySize, replyState, replyCookie, replyUser, replyInode = 72, 1, 44, 64, 68
	replyLocalPort, replyRemotePort                           = 4, 6
	replyLocalAddress, replyRemoteAddress                     = 8, 24
	replyUnread, replyWriteQueue                              = 56, 60
)

// Socket is the kernel's view of a listener, or of one end of a connection.
type Socket struct {
	Local, Remote netip.AddrPort
	// Cookie identifies the socket until the machine restarts.
	Cookie  uint64
	Listens bool
	// Full is set for a listener whose accept queue takes no more connections.
	Full bool
	// User is the ID of the owner. Inode is 0 once the process has closed the socket, and User may then be root's.
	User, Inode uint32
	// Unread is the number of bytes that the process has not read yet, and Queued of those that are unsent or unacknowledged.
	// A FIN counts as one.
	Unread, Queued uint32
}

// request is a struct inet_diag_req_v2.
type request [requestSize]byte

// newRequest is for the IP family of local. A list has the states whose bits are set, and ignores the addresses and a port of 0.
func newRequest(local, remote netip.AddrPort, states uint32) request {
	r := request{unix.AF_INET, unix.IPPROTO_TCP}
	if local.Addr().Is6() {
		r[0] = unix.AF_INET6
	}
	binary.NativeEndian.PutUint32(r[requestStates:], states)
	binary.BigEndian.PutUint16(r[requestLocalPort:], local.Port())
	binary.BigEndian.PutUint16(r[requestRemotePort:], remote.Port())
	copy(r[requestLocalAddress:], local.Addr().AsSlice())
	copy(r[requestRemoteAddress:], remote.Addr().AsSlice())
	binary.NativeEndian.PutUint64(r[requestCookie:], ^uint64(0)) // INET_DIAG_NOCOOKIE
	return r
}

// decodeSocket reads a struct inet_diag_msg, which has replySize bytes.
func decodeSocket(d []byte) Socket {
	address := func(ip, port int) netip.AddrPort {
		at := netip.AddrFrom4([4]byte(d[ip:]))
		if d[0] == unix.AF_INET6 {
			at = netip.AddrFrom16([16]byte(d[ip:]))
		}
		return netip.AddrPortFrom(at, binary.BigEndian.Uint16(d[port:]))
	}
	order := binary.NativeEndian
	s := Socket{
		Local: address(replyLocalAddress, replyLocalPort), Remote: address(replyRemoteAddress, replyRemotePort),
		Cookie: order.Uint64(d[replyCookie:]), Listens: d[replyState] == unix.BPF_TCP_LISTEN,
		User: order.Uint32(d[replyUser:]), Inode: order.Uint32(d[replyInode:]),
		Unread: order.Uint32(d[replyUnread:]), Queued: order.Uint32(d[replyWriteQueue:]),
	}
	s.Full = s.Listens && s.Unread > s.Queued // a listener's queues are its backlog and the limit
	return s
}

// Table is a connection to the kernel, opened at its first use. Only one goroutine may use it.
type Table struct {
	fd   int
	open bool // false until the first use, and after an error
}

// Close releases the connection.
func (t *Table) Close() {
	if t.open {
		_ = unix.Close(t.fd) // nothing was written that could be lost
		t.open = false
	}
}

// Find returns the socket that a packet from remote to local would reach. Without such a connection that is a listener,
// which may be a wildcard or dual-stack one. The zero remote therefore finds only listeners.
func (t *Table) Find(local, remote netip.AddrPort) (s Socket, found bool, err error) {
	var message [unix.NLMSG_HDRLEN + replySize]byte // the kernel discards the rest of a reply
	body, order := message[unix.NLMSG_HDRLEN:], binary.NativeEndian
	order.PutUint32(message[:], unix.NLMSG_HDRLEN+requestSize)
	order.PutUint16(message[headerType:], unix.SOCK_DIAG_BY_FAMILY)
	order.PutUint16(message[headerFlags:], unix.NLM_F_REQUEST)
	*(*request)(body) = newRequest(local, remote, 0)
	switch err := t.exchange(message[:]); {
	case errors.Is(err, unix.ENOENT):
		return Socket{}, false, nil
	case err != nil:
		t.Close()
		return Socket{}, false, fmt.Errorf("find the socket at %s: %w", local, err)
	}
	return decodeSocket(body), true, nil
}

// exchange replaces the request in message with the reply, which the kernel queues before the write returns.
func (t *Table) exchange(message []byte) (err error) {
	if !t.open {
		if t.fd, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG); err != nil {
			return fmt.Errorf("open a sock_diag socket: %w", err)
		}
		t.open = true
	}
	if _, err := WriteNow(t.fd, message[:unix.NLMSG_HDRLEN+requestSize]); err != nil {
		return err
	}
	n, err := ReadNow(t.fd, message)
	switch {
	case err != nil:
		return err
	case binary.NativeEndian.Uint16(message[headerType:]) == unix.NLMSG_ERROR:
		return unix.Errno(-int32(binary.NativeEndian.Uint32(message[unix.NLMSG_HDRLEN:])))
	case n < len(message):
		return fmt.Errorf("the reply has %d bytes, expected %d", n, len(message))
	}
	return nil
}
