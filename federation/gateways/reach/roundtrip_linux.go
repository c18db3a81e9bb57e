package reach

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// kernelRoundTrip returns the round trip of a new connection's handshake, or 0. Both kernels take part without their
// processes, so a CPU-starved control plane or gateway does not lengthen it.
func kernelRoundTrip(conn net.Conn) (roundTrip time.Duration) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return 0
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) { // a failure leaves 0
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			roundTrip = time.Duration(info.Rtt) * time.Microsecond
		}
	})
	return roundTrip
}
