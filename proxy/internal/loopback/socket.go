package loopback

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"golang.org/x/sys/unix"
)

// Layouts of struct inet_diag_req_v2 and struct inet_diag_msg (linux/inet_diag.h), in bytes.
const (
	requestSize, requestCookie                = 56, 48
	requestLocalPort, requestRemotePort       = 8, 10
	requestLocalAddress, requestRemoteAddress = 12, 28

	replySize, replyState, replyUnread, replyUser, replyInode = 72, 1, 56, 64, 68
)

var errNoSocket = errors.New("no such socket")

// socket is the kernel's view of one end of a TCP connection.
type socket struct{ user, inode, unread uint32 }

// lookup finds a socket of the network namespace with sock_diag(7). That needs no capability, and reads one hash bucket.
func lookup(local, remote netip.AddrPort) (socket, error) {
	if !local.Addr().Is4() || !remote.Addr().Is4() {
		return socket{}, errNoSocket
	}
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return socket{}, fmt.Errorf("open sock_diag: %w", err)
	}
	defer func() { _ = unix.Close(fd) }()
	var message [512]byte
	const kind, flags = 4, 6 // in struct nlmsghdr, which starts with the length
	body, order := message[unix.NLMSG_HDRLEN:], binary.NativeEndian
	order.PutUint32(message[:], unix.NLMSG_HDRLEN+requestSize)
	order.PutUint16(message[kind:], unix.SOCK_DIAG_BY_FAMILY)
	order.PutUint16(message[flags:], unix.NLM_F_REQUEST)
	body[0], body[1] = unix.AF_INET, unix.IPPROTO_TCP
	binary.BigEndian.PutUint16(body[requestLocalPort:], local.Port())
	binary.BigEndian.PutUint16(body[requestRemotePort:], remote.Port())
	copy(body[requestLocalAddress:], local.Addr().AsSlice())
	copy(body[requestRemoteAddress:], remote.Addr().AsSlice())
	order.PutUint64(body[requestCookie:], ^uint64(0)) // INET_DIAG_NOCOOKIE
	n, err := unix.Write(fd, message[:unix.NLMSG_HDRLEN+requestSize])
	if err == nil {
		n, err = unix.Read(fd, message[:]) // the kernel has replied during the write
	}
	if err != nil {
		return socket{}, fmt.Errorf("query sock_diag: %w", err)
	}
	// Without such a connection, the kernel reports an error, or a listener at the local address.
	if n < unix.NLMSG_HDRLEN+replySize || order.Uint16(message[kind:]) != unix.SOCK_DIAG_BY_FAMILY || body[replyState] == unix.BPF_TCP_LISTEN {
		return socket{}, errNoSocket
	}
	return socket{user: order.Uint32(body[replyUser:]), inode: order.Uint32(body[replyInode:]), unread: order.Uint32(body[replyUnread:])}, nil
}

// PeerUnread returns how many bytes wait at the other end of a loopback connection, and false if that end is gone.
func PeerUnread(c net.Conn) (unread int, open bool) {
	s, err := lookup(addressOf(c.RemoteAddr()), addressOf(c.LocalAddr()))
	return int(s.unread), err == nil
}
