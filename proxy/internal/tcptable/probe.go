package tcptable

import (
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Probe returns why this process cannot use sock_diag, or nil. It lists the sockets in no state: for a lookup, a kernel without
// tcp_diag returns the same error as for a missing socket.
func Probe() error {
	conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
	if err != nil {
		return err
	}
	defer conn.Close()
	request := [requestSize]byte{unix.AF_INET, unix.IPPROTO_TCP}
	header := netlink.Header{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: netlink.Request | netlink.Dump}
	_, err = conn.Execute(netlink.Message{Header: header, Data: request[:]})
	return err
}
