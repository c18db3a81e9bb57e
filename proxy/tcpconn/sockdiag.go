package tcpconn

import (
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/hint"
)

// This file ends TCP connections of other processes in the same network namespace, through the kernel's sock_diag(7).
//
// To both ends it looks as if the peer had reset the connection (RFC 9293, section 3.10.7.4). Everything else that the other
// process does goes on.

// ErrGone is a connection that has ended already.
var ErrGone = errors.New("no such connection")

// Close ends the TCP connection whose socket has these addresses. It needs CAP_NET_ADMIN in the network namespace
// of the calling thread, and a kernel with CONFIG_INET_DIAG_DESTROY.
func Close(local, remote netip.AddrPort) error {
	from, to := netip.AddrPortFrom(local.Addr().Unmap(), local.Port()), netip.AddrPortFrom(remote.Addr().Unmap(), remote.Port())
	if !from.IsValid() || from.Addr().BitLen() != to.Addr().BitLen() {
		return fmt.Errorf("close connection of %s to %s: the addresses are not of one IP family", remote, local)
	}
	err := Destroy(from, to)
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
