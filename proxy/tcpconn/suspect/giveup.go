package suspect

import (
	"slices"
	"time"

	"isthmus.dev/isthmus/proxy/tcpconn/reset"
	"isthmus.dev/isthmus/xds/tuning"
)

const (
	// backlogBytes in a socket's queue show that the link limits it. A frozen peer's kernel acknowledges smaller writes too.
	backlogBytes = 16 << 10
	// pingOverdue is a silence after which a PING is unanswered. It may have been sent before the last bytes arrived.
	pingOverdue = tuning.RemotePingInterval + time.Second
)

// giveUp returns the connections to reset ahead of Envoy's PING timeout, which must allow for a PING that waits behind an upload.
// Such a connection is known to carry PINGs. It has made no progress for tuning.RemotePingTimeout, or for
// tuning.PingTimeout while its peer has answered no probe. Envoy decides about all others. Call it after scan.
func (m *machine) giveUp(now time.Time, sockets []socket) (dead []reset.Target) {
	failsProbes := func(t target) bool {
		known := m.watched[t.peer]
		return known != nil && known.verdict != cleared && now.Sub(known.since) >= tuning.PingTimeout
	}
	for _, s := range sockets {
		w := m.waits[s.ends]
		if w == nil || !w.pinged {
			continue
		}
		stalled := now.Sub(w.progressed)
		if stalled >= tuning.RemotePingTimeout || stalled >= tuning.PingTimeout && slices.ContainsFunc(m.peers.behind(s.ends), failsProbes) {
			dead = append(dead, reset.Target{Cookie: s.cookie})
		}
	}
	return dead
}

// notePings decides once for each connection whether it carries PINGs. It keeps the settings with which Envoy opened it, also
// after they have changed or its peer has left the configuration.
func (m *machine) notePings(sockets []socket) {
	before := m.pinged
	m.pinged = make(map[uint64]bool, len(before))
	for _, s := range sockets {
		if pinged, decided := before[s.cookie]; decided {
			m.pinged[s.cookie] = pinged
		} else if s.received > 0 && m.peers.reported(s.ends) {
			targets := m.peers.behind(s.ends)
			m.pinged[s.cookie] = len(targets) > 0 && targets[len(targets)-1].pinged
		}
	}
}

// follow notes whether a waiting connection is working off a backlog.
func (w *wait) follow(now time.Time, s socket) {
	if s.sent != w.sent && (s.backlog || w.backlog) {
		w.progressed = now
	}
	w.sent, w.backlog = s.sent, s.backlog
}
