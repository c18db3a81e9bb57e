package tcpconn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Probe returns why this process cannot use sock_diag, or nil.
func Probe() error { return probe(newRequest(netip.AddrPort{}, netip.AddrPort{}, 0)) }

// probe lists the sockets in no state: for a lookup, a kernel without tcp_diag returns the same error as for a missing socket.
func probe(r request) error {
	_, err := execute(unix.SOCK_DIAG_BY_FAMILY, netlink.Dump, request{r[0], r[1]})
	return err
}

// Destroy resets a connection. It needs CAP_NET_ADMIN. The error is ENOENT or ESTALE if the connection has ended, and EOPNOTSUPP
// if the kernel lacks the feature.
func Destroy(local, remote netip.AddrPort) error {
	return destroy(newRequest(local, remote, ^uint32(0)))
}

// destroy looks the socket up first. If the connection has ended, the kernel would otherwise destroy its listener.
func destroy(r request) error {
	found, err := execute(unix.SOCK_DIAG_BY_FAMILY, 0, r)
	switch {
	case errors.Is(err, unix.ENOENT) && probe(r) != nil:
		return unix.EOPNOTSUPP
	case err != nil:
		return err
	case len(found) != 1:
		return fmt.Errorf("the kernel returned %d sockets, expected one", len(found))
	case found[0].Listens:
		return unix.ENOENT
	}
	binary.NativeEndian.PutUint64(r[requestCookie:], found[0].Cookie)
	_, err = execute(unix.SOCK_DESTROY, netlink.Acknowledge, r)
	return err
}
