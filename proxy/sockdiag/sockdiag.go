// Package sockdiag ends TCP connections of other processes in the same network namespace, through the kernel's sock_diag(7).
//
// To both ends it looks as if the peer had reset the connection (RFC 9293, section 3.10.7.4). Everything else that the other
// process does goes on.
package sockdiag

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/hint"
)

// Of linux/sock_diag.h and linux/inet_diag.h. Sizes and offsets are in bytes.
const (
	find    = 20 // SOCK_DIAG_BY_FAMILY
	destroy = 21 // SOCK_DESTROY
	// cookieOffset is that of a socket's cookie in struct inet_diag_req_v2, and cookieFound in struct inet_diag_msg.
	cookieOffset, cookieFound, cookieSize = 48, 44, 8
	// portFound is the offset of the remote port in struct inet_diag_msg.
	portFound = 6
)

// ErrGone is a connection that has ended already.
var ErrGone = errors.New("no such connection")

// Close ends the TCP connection whose socket has these addresses. It needs CAP_NET_ADMIN in the network namespace
// of the calling thread, and a kernel with CONFIG_INET_DIAG_DESTROY.
func Close(local, remote netip.AddrPort) error {
	request, err := encode(local, remote)
	if err != nil {
		return err
	}
	conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
	if err == nil {
		defer conn.Close()
		err = end(conn, request)
	}
	if err == nil {
		return nil
	}
	what := fmt.Sprintf("close connection of %s to %s", remote, local)
	switch {
	case errors.Is(err, unix.ENOENT), errors.Is(err, unix.ESTALE):
		return fmt.Errorf("%s: %w", what, ErrGone)
	case errors.Is(err, unix.EPERM), errors.Is(err, unix.EACCES):
		return hint.Wrap(fmt.Errorf("%s: %w", what, err), "the proxy needs CAP_NET_ADMIN in the network namespace of its workload")
	case errors.Is(err, unix.EOPNOTSUPP):
		return hint.Wrap(fmt.Errorf("%s: %w", what, err), "the kernel lacks CONFIG_INET_DIAG_DESTROY; restart the workload to close its connections")
	}
	return fmt.Errorf("%s: %w", what, err)
}

// end finds the socket of a request and destroys that very one. Where a connection has ended, the kernel takes the listener
// for what was meant, and would destroy it (measured).
func end(conn *netlink.Conn, request []byte) error {
	found, err := conn.Execute(netlink.Message{Header: netlink.Header{Type: find, Flags: netlink.Request}, Data: request})
	if errors.Is(err, unix.ENOENT) && !supported(conn, request) {
		return unix.EOPNOTSUPP
	}
	if err != nil {
		return err
	}
	if len(found) != 1 || len(found[0].Data) < cookieFound+cookieSize {
		return fmt.Errorf("the kernel returned %d sockets, expected one", len(found))
	}
	socket := found[0].Data
	if binary.BigEndian.Uint16(socket[portFound:]) == 0 { // it listens
		return unix.ENOENT
	}
	copy(request[cookieOffset:], socket[cookieFound:cookieFound+cookieSize])
	_, err = conn.Execute(netlink.Message{Header: netlink.Header{Type: destroy, Flags: netlink.Request | netlink.Acknowledge}, Data: request})
	return err
}

// supported reports whether the kernel can look up a request's protocol. Without inet_diag or tcp_diag it returns ENOENT, as for
// a closed connection. A dump of the sockets in no state tells the two apart.
func supported(conn *netlink.Conn, request []byte) bool {
	none := make([]byte, len(request))
	copy(none, request[:2]) // the family and the protocol
	_, err := conn.Execute(netlink.Message{Header: netlink.Header{Type: find, Flags: netlink.Request | netlink.Dump}, Data: none})
	return err == nil
}

// encode is a struct inet_diag_req_v2 that matches one socket by its addresses alone.
func encode(local, remote netip.AddrPort) ([]byte, error) {
	from, to := local.Addr().Unmap(), remote.Addr().Unmap()
	if !from.IsValid() || from.BitLen() != to.BitLen() {
		return nil, fmt.Errorf("close connection of %s to %s: the addresses are not of one IP family", remote, local)
	}
	family := byte(unix.AF_INET)
	if from.Is6() {
		family = unix.AF_INET6
	}
	b := make([]byte, 0, cookieOffset+cookieSize)
	b = append(b, family, unix.IPPROTO_TCP, 0, 0)
	b = binary.NativeEndian.AppendUint32(b, ^uint32(0)) // in any state
	b = binary.BigEndian.AppendUint16(b, local.Port())
	b = binary.BigEndian.AppendUint16(b, remote.Port())
	for _, a := range []netip.Addr{from, to} {
		b = append(append(b, a.AsSlice()...), make([]byte, 16-a.BitLen()/8)...)
	}
	b = binary.NativeEndian.AppendUint32(b, 0)                   // on any interface
	return append(b, "\xff\xff\xff\xff\xff\xff\xff\xff"...), nil // INET_DIAG_NOCOOKIE
}
