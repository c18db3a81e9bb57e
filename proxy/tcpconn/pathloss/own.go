package pathloss

import (
	"net"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/xds/tuning"
)

const (
	// tcpRTOMax is TCP_RTO_MAX_MS of Linux 6.15: the longest pause between retransmissions or window probes.
	tcpRTOMax = 44
	// pauses is the most that Linux waits for with the default net.ipv4.tcp_retries2.
	pauses = 16
)

// Limit gives one of the agent's own connections the default limit, if the kernel can.
func Limit(c *net.TCPConn) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // fails only if the connection is closed
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, tcpRTOMax, int(tuning.DefaultKeepalive.Milliseconds()/pauses))
		})
	}
}
