package suspect

import (
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/proxy/tcpconn"
)

// socket is the kernel's view of one outgoing TCP connection.
type socket struct {
	ends
	cookie     uint64
	connecting bool   // no reply to its SYN yet
	queued     bool   // it has bytes that the peer's kernel has not acknowledged
	backlog    bool   // it has at least backlogBytes of them
	sent       uint64 // bytes that the peer's kernel has acknowledged
	received   uint64 // bytes
	// sinceSent and sinceReceived are the times since the last data in each direction.
	sinceSent, sinceReceived time.Duration
	rtt                      time.Duration // the shortest round trip; 0 if unknown
}

// ends identify a connection.
type ends struct{ local, remote netip.AddrPort }

// lister lists the outgoing connections of the network namespace.
type lister struct {
	table *tcpconn.Lister
	ipv6  bool // list IPv6 connections too
}

func newLister() *lister {
	// A server's many incoming connections are of no interest. They have local ports below those that the kernel assigns.
	var lowest uint16
	text, _ := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range") // unreadable: 0 admits every port
	_, _ = fmt.Sscan(string(text), &lowest)
	return &lister{table: tcpconn.NewLister(1<<unix.BPF_TCP_ESTABLISHED|1<<unix.BPF_TCP_SYN_SENT, lowest)}
}

func (l *lister) close() { l.table.Close() }

func (l *lister) list() (sockets []socket, err error) {
	err = l.table.List(l.ipv6, func(c tcpconn.Connection) {
		s := socket{
			ends: ends{c.Local, c.Remote}, cookie: c.Cookie, connecting: c.State == unix.BPF_TCP_SYN_SENT,
			queued: c.Queued > 0, backlog: c.Queued >= backlogBytes, sent: c.Bytes_acked, received: c.Bytes_received,
			sinceSent: time.Duration(c.Last_data_sent) * time.Millisecond, sinceReceived: time.Duration(c.Last_data_recv) * time.Millisecond,
		}
		if !s.connecting {
			s.rtt = time.Duration(min(c.Min_rtt, c.Rtt)) * time.Microsecond
		}
		sockets = append(sockets, s)
	})
	return sockets, err
}

// packetsSent counts the packets that have left the network namespace, or returns 0 if that is unknown.
func packetsSent() (total uint64) {
	const transmittedPackets = 9 // the column of /proc/net/dev, after the interface's name
	text, _ := os.ReadFile("/proc/net/dev")
	for line := range strings.Lines(string(text)) {
		name, rest, _ := strings.Cut(line, ":")
		if columns := strings.Fields(rest); len(columns) > transmittedPackets && strings.TrimSpace(name) != "lo" {
			n, _ := strconv.ParseUint(columns[transmittedPackets], 10, 64)
			total += n
		}
	}
	return total
}
