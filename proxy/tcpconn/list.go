package tcpconn

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"unsafe"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// More of linux/inet_diag.h.
const (
	attributeBytecode = 1 // INET_DIAG_REQ_BYTECODE
	attributeInfo     = 2 // INET_DIAG_INFO
	sourcePortAtLeast = 2 // INET_DIAG_BC_S_GE
)

// Connection is one end of a TCP connection.
type Connection struct {
	Socket
	unix.TCPInfo
}

// Sockets lists those in the IP family of at whose state has its bit set in states. A port other than 0 selects the local port.
func Sockets(at netip.AddrPort, states uint32) ([]Socket, error) {
	return execute(unix.SOCK_DIAG_BY_FAMILY, netlink.Dump, newRequest(at, netip.AddrPort{}, states))
}

// execute sends one request on its own connection to the kernel.
func execute(kind netlink.HeaderType, flags netlink.HeaderFlags, r request) (all []Socket, err error) {
	conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	replies, err := conn.Execute(netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request | flags}, Data: r[:]})
	for _, reply := range replies {
		if reply.Header.Type == unix.SOCK_DIAG_BY_FAMILY && len(reply.Data) >= replySize {
			all = append(all, decodeSocket(reply.Data))
		}
	}
	return all, err
}

// Lister lists connections. The kernel walks those of the whole node for each list. Only one goroutine may use it.
type Lister struct {
	request []byte
	conn    *netlink.Conn // nil until the first use, and after an error
}

// NewLister selects the connections whose local port is at least lowestPort, and whose state has its bit set in states.
func NewLister(states uint32, lowestPort uint16) *Lister {
	fixed := newRequest(netip.AddrPort{}, netip.AddrPort{}, states)
	fixed[requestExtensions] = 1 << (attributeInfo - 1)
	request := fixed[:]
	// The program accepts a socket by jumping to its end, and rejects one by jumping 4 bytes further.
	const programSize = 8
	for _, half := range []uint16{unix.NLA_HDRLEN + programSize, attributeBytecode} {
		request = binary.NativeEndian.AppendUint16(request, half)
	}
	request = binary.NativeEndian.AppendUint16(append(request, sourcePortAtLeast, programSize), programSize+4)
	return &Lister{request: binary.NativeEndian.AppendUint16(append(request, 0, 0), lowestPort)}
}

// Close releases the connection to the kernel.
func (l *Lister) Close() {
	if l.conn != nil {
		_ = l.conn.Close()
		l.conn = nil
	}
}

// List visits the IPv4 connections and, if ipv6 is set, the others too.
func (l *Lister) List(ipv6 bool, visit func(Connection)) error {
	err := l.listFamily(unix.AF_INET, visit)
	if err == nil && ipv6 {
		err = l.listFamily(unix.AF_INET6, visit)
	}
	if err != nil {
		l.Close()
		return fmt.Errorf("list TCP sockets: %w", err)
	}
	return nil
}

func (l *Lister) listFamily(family byte, visit func(Connection)) (err error) {
	l.request[0] = family
	if l.conn == nil {
		if l.conn, err = netlink.Dial(unix.NETLINK_SOCK_DIAG, nil); err != nil {
			return err
		}
	}
	replies, err := l.conn.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: netlink.Request | netlink.Dump}, Data: l.request,
	})
	for _, reply := range replies {
		if c, ok := decodeConnection(reply.Data); ok {
			visit(c)
		}
	}
	return err
}

// decodeConnection reads a struct inet_diag_msg and the struct tcp_info among its attributes.
func decodeConnection(d []byte) (c Connection, ok bool) {
	if len(d) < replySize {
		return c, false
	}
	c.Socket = decodeSocket(d)
	attributes, err := netlink.NewAttributeDecoder(d[replySize:])
	for err == nil && attributes.Next() {
		if attributes.Type() == attributeInfo {
			copy(unsafe.Slice((*byte)(unsafe.Pointer(&c.TCPInfo)), unix.SizeofTCPInfo), attributes.Bytes())
			return c, true
		}
	}
	return c, false
}
