package suspect

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// socket is the kernel's view of one outgoing TCP connection.
type socket struct {
	ends
	connecting bool   // no reply to its SYN yet
	queued     bool   // it has bytes that the peer's kernel has not acknowledged
	sent       uint64 // bytes that the peer's kernel has acknowledged
	received   uint64 // bytes
	// sinceSent and sinceReceived are the times since the last data in each direction.
	sinceSent, sinceReceived time.Duration
	rtt                      time.Duration // the shortest round trip; 0 if unknown
}

// ends identify a connection.
type ends struct{ local, remote netip.AddrPort }

// Of linux/inet_diag.h. Sizes and offsets are in bytes.
const (
	requestSize, requestExtensions, requestStates = 56, 2, 4

	replySize, replyState, replyWriteQueue = 72, 1, 60
	replyLocalPort, replyRemotePort        = 4, 6
	replyLocalAddress, replyRemoteAddress  = 8, 24

	attributeBytecode = 1 // INET_DIAG_REQ_BYTECODE
	attributeInfo     = 2 // INET_DIAG_INFO
	sourcePortAtLeast = 2 // INET_DIAG_BC_S_GE
)

// lister lists the outgoing connections of the network namespace with sock_diag(7), which needs no capability.
type lister struct {
	request []byte
	ipv6    bool          // list IPv6 connections too
	conn    *netlink.Conn // nil until the first use, and after an error
}

func newLister() *lister {
	request := make([]byte, requestSize)
	request[1], request[requestExtensions] = unix.IPPROTO_TCP, 1<<(attributeInfo-1)
	binary.NativeEndian.PutUint32(request[requestStates:], 1<<unix.BPF_TCP_ESTABLISHED|1<<unix.BPF_TCP_SYN_SENT)

	// A server's many incoming connections are of no interest. They have local ports below those that the kernel assigns.
	var lowest uint16
	text, _ := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range") // unreadable: 0 admits every port
	_, _ = fmt.Sscan(string(text), &lowest)
	// The program accepts a socket by jumping to its end, and rejects one by jumping 4 bytes further.
	const programSize = 8
	for _, half := range []uint16{unix.NLA_HDRLEN + programSize, attributeBytecode} {
		request = binary.NativeEndian.AppendUint16(request, half)
	}
	request = binary.NativeEndian.AppendUint16(append(request, sourcePortAtLeast, programSize), programSize+4)
	return &lister{request: binary.NativeEndian.AppendUint16(append(request, 0, 0), lowest)}
}

func (l *lister) close() {
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
}

func (l *lister) list() ([]socket, error) {
	sockets, err := l.appendFamily(nil, unix.AF_INET)
	if err != nil || !l.ipv6 {
		return sockets, err
	}
	return l.appendFamily(sockets, unix.AF_INET6)
}

func (l *lister) appendFamily(sockets []socket, family byte) (_ []socket, err error) {
	l.request[0] = family
	if l.conn == nil {
		if l.conn, err = netlink.Dial(unix.NETLINK_SOCK_DIAG, nil); err != nil {
			return nil, fmt.Errorf("list TCP sockets: %w", err)
		}
	}
	replies, err := l.conn.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: netlink.Request | netlink.Dump}, Data: l.request,
	})
	if err != nil {
		l.close()
		return nil, fmt.Errorf("list TCP sockets: %w", err)
	}
	for _, reply := range replies {
		if s, ok := decodeSocket(reply.Data); ok {
			sockets = append(sockets, s)
		}
	}
	return sockets, nil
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

// decodeSocket reads a struct inet_diag_msg and the struct tcp_info among its attributes.
func decodeSocket(d []byte) (s socket, ok bool) {
	if len(d) < replySize {
		return s, false
	}
	attributes, err := netlink.NewAttributeDecoder(d[replySize:])
	if err != nil {
		return s, false
	}
	var info unix.TCPInfo
	for !ok && attributes.Next() {
		if ok = attributes.Type() == attributeInfo; ok {
			copy(unsafe.Slice((*byte)(unsafe.Pointer(&info)), unix.SizeofTCPInfo), attributes.Bytes())
		}
	}
	address := func(ip, port int) netip.AddrPort {
		at := netip.AddrFrom4([4]byte(d[ip:]))
		if d[0] == unix.AF_INET6 {
			at = netip.AddrFrom16([16]byte(d[ip:]))
		}
		return netip.AddrPortFrom(at, binary.BigEndian.Uint16(d[port:]))
	}
	s = socket{
		ends:       ends{address(replyLocalAddress, replyLocalPort), address(replyRemoteAddress, replyRemotePort)},
		connecting: d[replyState] == unix.BPF_TCP_SYN_SENT, queued: binary.NativeEndian.Uint32(d[replyWriteQueue:]) > 0,
		sent: info.Bytes_acked, received: info.Bytes_received,
		sinceSent: time.Duration(info.Last_data_sent) * time.Millisecond, sinceReceived: time.Duration(info.Last_data_recv) * time.Millisecond,
	}
	if !s.connecting {
		s.rtt = time.Duration(min(info.Min_rtt, info.Rtt)) * time.Microsecond
	}
	return s, ok
}
