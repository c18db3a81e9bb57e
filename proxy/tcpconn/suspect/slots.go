package suspect

import (
	"net/netip"
	"strings"
	"sync"

	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"

	"isthmus.dev/isthmus/proxy/rewrite/direct"
	"isthmus.dev/isthmus/xds/xdsname"
)

// reconnectMark separates a slot's endpoint ID from the number of its reconnects.
const reconnectMark = "~"

// slotTable maps connections to slots. The kernel knows only the gateway that they lead to.
type slotTable struct {
	mu sync.Mutex // guards the rest
	// open were open at the last scan; recent have been reported since.
	open, recent map[ends]endpoint
	// late are the direct slots that have waited for a gateway since then.
	late map[endpoint]netip.AddrPort
}

// endpoint is a slot under one of its IDs in Envoy. Each has its own connections.
type endpoint struct {
	peer
	// id is empty for a guess, which ends with the handshake.
	id string
	// http2 is set if Envoy has reported that protocol for the connection. Such an endpoint need not be a slot.
	http2 bool
}

func (t *slotTable) add(connection ends, slot endpoint) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.recent == nil {
		t.recent = map[ends]endpoint{}
	}
	t.recent[connection] = slot
}

func (t *slotTable) addLate(slot endpoint, gateway netip.AddrPort) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.late == nil {
		t.late = map[endpoint]netip.AddrPort{}
	}
	t.late[slot] = gateway
}

// slotAt returns the slot that has an address in Envoy's configuration, and the first gateway of a direct one.
// Its copies in other priorities are the same slot.
func slotAt(listener, id string) (_ endpoint, gateway netip.AddrPort) {
	parts := strings.Split(id, direct.AddressMark)
	if len(parts) > 1 {
		gateway, _ = netip.ParseAddrPort(parts[1])
	}
	slot, _, _ := strings.Cut(parts[0], reconnectMark)
	cluster := strings.TrimPrefix(strings.TrimPrefix(listener, xdsname.EgressPrefix), xdsname.DirectPrefix)
	return endpoint{peer: peer{cluster: cluster, slot: strings.TrimRight(slot, xdsname.CopyMark)}, id: id}, gateway
}

// isFailure reports whether an entry of xdsname.SlotLog is for a connection that a gateway did not accept.
func isFailure(c *dataaccesslogv3.AccessLogCommon) bool {
	return c.GetAccessLogType() == dataaccesslogv3.AccessLogType_TcpConnectionEnd
}

// retain forgets the connections that have closed. It keeps the recent ones, which may be newer than the list.
func (t *slotTable) retain(sockets []socket) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.open)+len(t.recent)+len(t.late) == 0 {
		return
	}
	next := t.recent
	if next == nil {
		next = make(map[ends]endpoint, len(t.open))
	}
	for _, s := range sockets {
		if slot, ok := t.open[s.ends]; ok && next[s.ends].slot == "" && (slot.id != "" || slot.http2 || s.received == 0) {
			next[s.ends] = slot
		}
		// Envoy does not say which handshake is late. Any silent one will do, because only the slot's own probe can make it a suspect.
		if s.received == 0 && next[s.ends].slot == "" {
			for slot, gateway := range t.late {
				if gateway == s.remote {
					next[s.ends] = endpoint{peer: slot.peer}
					delete(t.late, slot)
					break
				}
			}
		}
	}
	t.open, t.recent, t.late = next, nil, nil
}

func (t *slotTable) of(at ends) endpoint {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.open[at]
}
