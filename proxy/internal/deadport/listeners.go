package deadport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// The size of struct inet_diag_req_v2 in linux/inet_diag.h, and offsets in it, in bytes.
const requestSize, requestPort, requestAddress, requestCookie = 56, 8, 12, 48

// listeners finds listening sockets with sock_diag(7). That needs no capability, and the application sees no probe.
type listeners struct {
	conn *netlink.Conn // nil until the first use, and after an error
}

func (l *listeners) close() {
	if l.conn != nil {
		_ = l.conn.Close() // nothing was written that could be lost
		l.conn = nil
	}
}

// has reports whether a connection to address would find a listener. It asks for a connection from port 0, which cannot exist.
// The kernel then returns the listener that such a packet would reach, including a wildcard or dual-stack one.
func (l *listeners) has(address netip.AddrPort) (_ bool, err error) {
	if l.conn == nil {
		if l.conn, err = netlink.Dial(unix.NETLINK_SOCK_DIAG, nil); err != nil {
			return false, fmt.Errorf("find the listener on %s: %w", address, err)
		}
	}
	request := make([]byte, requestSize)
	request[0], request[1] = unix.AF_INET, unix.IPPROTO_TCP
	if address.Addr().Is6() {
		request[0] = unix.AF_INET6
	}
	binary.BigEndian.PutUint16(request[requestPort:], address.Port())
	copy(request[requestAddress:], address.Addr().AsSlice())
	binary.NativeEndian.PutUint64(request[requestCookie:], ^uint64(0)) // INET_DIAG_NOCOOKIE
	_, err = l.conn.Execute(netlink.Message{Header: netlink.Header{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: netlink.Request}, Data: request})
	if err != nil && !errors.Is(err, unix.ENOENT) {
		l.close()
		return false, fmt.Errorf("find the listener on %s: %w", address, err)
	}
	return err == nil, nil
}
