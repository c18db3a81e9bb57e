package loopback

import (
	"net"
	"net/netip"

	"isthmus.dev/isthmus/proxy/tcpconn"
)

// connected finds one end of a connection. A failed lookup counts as none.
func connected(table *tcpconn.Table, local, remote netip.AddrPort) (tcpconn.Socket, bool) {
	if !local.Addr().Is4() || !remote.Addr().Is4() {
		return tcpconn.Socket{}, false
	}
	s, found, err := table.Find(local, remote)
	if err != nil || !found || s.Listens {
		return tcpconn.Socket{}, false
	}
	return s, true
}

// PeerUnread returns how many bytes wait at the other end of a loopback connection, and false if that end is gone.
func PeerUnread(c net.Conn) (unread int, open bool) {
	var table tcpconn.Table
	defer table.Close()
	s, open := connected(&table, addressOf(c.RemoteAddr()), addressOf(c.LocalAddr()))
	return int(s.Unread), open
}
