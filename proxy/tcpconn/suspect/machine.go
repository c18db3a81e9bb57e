package suspect

import (
	"net/netip"
	"slices"
	"time"
)

// Times of the detection. Each of the first three grows with the connection's round trip.
const (
	// probeAfter is how long a connection waits before its peer is probed: two scans in a row.
	probeAfter = 200 * time.Millisecond
	// suspectAfter is how long both the connection and the probe then stay unanswered: two more scans.
	suspectAfter = 450 * time.Millisecond
	probeTimeout = 3 * time.Second
	// abandonAfter is how long a peer is suspected before requests fail at once instead of using it as a last resort. Each of
	// their retries would wait for the connect timeout. Requests that were in flight have been given up by then.
	abandonAfter = 15 * time.Second
	// probeSpacing is the least time between the starts of two probes of a peer, unless it has just failed.
	probeSpacing = time.Second
	// trustFor is how long established connections cause no probe of a peer that answered one while they stayed silent.
	// They probably carry a slow TCP protocol.
	trustFor = 10 * time.Second
	// reconnectFor is how long a slot keeps the ID that made Envoy reconnect. Going back to its own reconnects once more.
	reconnectFor = 10 * time.Minute
	// reconnectSpacing is the least time between reconnects of a slot that accepts probes and fails requests.
	reconnectSpacing = 5 * time.Second
	// quietBeforeSend is Envoy's connection_idle_interval. After that silence it sends a PING ahead of a request, and a live
	// sidecar answers at once however slow its application is.
	quietBeforeSend = 100 * time.Millisecond
	// pingBytes is more than an idle connection sends between two scans.
	pingBytes = 100
)

// target describes how to test a peer.
type target struct {
	peer       peer
	addresses  []netip.AddrPort
	serverName string
	// pooled is set if the peer's connections may be HTTP/2. On the others, silence is normal after the handshake.
	pooled bool
	// unpinged is set if some Envoy cluster sends the peer no frequent PINGs, and mixed if one may use anything but HTTP/2.
	unpinged, mixed bool
	// pinged is set by peers.behind if the connection certainly carries frequent PINGs.
	pinged bool
}

// peers finds peers in Envoy's configuration.
type peers interface {
	// behind returns an endpoint, or a gateway and then the slot if it is known, or nothing if Envoy has no alternative to
	// choose by address.
	behind(ends) []target
	// reported reports whether Envoy has named the connection's slot or its protocol. Until then, behind may lack both.
	reported(ends) bool
	// find reports false for a peer that is no longer configured.
	find(peer) (target, bool)
	// stranded returns the slot of a connection to an address that its cluster's gateways no longer have.
	stranded(ends) (target, bool)
}

// verdict is how far a peer has fallen. Later verdicts are greater.
type verdict int

const (
	cleared verdict = iota
	suspected
	abandoned
)

// marks are the verdicts that Envoy is to act on. They are immutable.
type marks struct {
	suspects map[peer]verdict
	// reconnects count how often each slot's connection was replaced.
	reconnects map[peer]int
}

// machine decides which peers to probe and which to suspect. It reads no clock and opens no socket.
type machine struct {
	peers     peers
	waits     map[ends]*wait
	watched   map[peer]*watch
	moves     map[peer]move
	pinged    map[uint64]bool // by cookie; see notePings
	stranded  map[ends]bool   // their slots were reconnected
	sent      uint64          // by all sockets at the last scan
	inUse     bool            // they sent more than PINGs
	unchanged bool            // since the last call of marks
}

// wait is a connection that has received nothing since it was first seen waiting.
type wait struct {
	since      time.Time
	received   uint64
	connecting bool
	rtt        time.Duration
	pinged     bool // the connection carries PINGs
	// progressed is when the wait began, or the last acknowledgement of a backlog. sent and backlog are those of the last scan.
	progressed time.Time
	sent       uint64
	backlog    bool
	// probed is when the probes of targets began; zero before.
	probed  time.Time
	targets []target
	// settled is set once the wait has been judged or found uninteresting.
	settled bool
}

// watch is what is known about a peer that was probed recently or is suspected.
type watch struct {
	probed   time.Time // when the last probe began
	probing  bool
	answered bool // the last probe
	verdict  verdict
	since    time.Time // when it became a suspect
	trusted  time.Time // see trustFor
	rtt      time.Duration
	// failed is set from a failure until the next probe starts.
	failed bool
	// refusing is set from then until a probe is accepted or has to wait.
	refusing bool
	// misconnected is set from a failure on an established connection until a probe is accepted.
	misconnected bool
}

type move struct {
	count int
	at    time.Time
}

func newMachine(p peers) *machine {
	return &machine{peers: p, waits: map[ends]*wait{}, watched: map[peer]*watch{}, moves: map[peer]move{}, unchanged: true}
}

func (m *machine) watch(p peer) *watch {
	if m.watched[p] == nil {
		m.watched[p] = &watch{}
	}
	return m.watched[p]
}

// waiting reports whether a live sidecar would reply on the connection within a round trip.
func (s *socket) waiting() bool {
	return s.received == 0 || s.sinceReceived-s.sinceSent >= quietBeforeSend || s.queued && s.sinceReceived >= quietBeforeSend
}

// scan takes the current connections and returns the probes to start.
func (m *machine) scan(now time.Time, sockets []socket) (probes []probe) {
	open, sent := make(map[ends]bool, len(m.waits)), uint64(0)
	m.notePings(sockets)
	for _, s := range sockets {
		sent += s.sent
		w, pinged := m.waits[s.ends], m.pinged[s.cookie]
		if w != nil && (w.received != s.received || w.connecting != s.connecting) {
			delete(m.waits, s.ends)
			w = nil
		}
		if w == nil && (s.waiting() || pinged && s.sinceReceived >= pingOverdue) {
			began := now.Add(-min(s.sinceSent, s.sinceReceived, pingOverdue))
			w = &wait{since: now, progressed: began, received: s.received, connecting: s.connecting, rtt: s.rtt}
			m.waits[s.ends] = w
		}
		if w != nil {
			open[s.ends], w.pinged = true, pinged
			w.follow(now, s)
		}
	}
	m.inUse, m.sent = sent-m.sent > pingBytes*uint64(len(sockets)), sent // a decrease wraps around: connections came and went
	for at, w := range m.waits {
		if len(w.targets) == 1 && w.targets[0].peer.isGateway() && len(m.peers.behind(at)) > 1 { // its slot has become known
			w.probed, w.targets, w.settled = time.Time{}, nil, false
		}
		switch {
		case w.settled || w.probed.IsZero():
			if !open[at] {
				delete(m.waits, at)
			} else if !w.settled && now.Sub(w.since) >= probeAfter+2*w.rtt {
				probes = append(probes, m.question(now, at, w)...)
			}
		case now.Sub(w.probed) >= suspectAfter+3*w.rtt: // also if Envoy has given up on the connection
			m.judge(now, w, sockets)
		}
	}
	m.followGateways(now, sockets)
	return append(probes, m.revisit(now)...)
}

// followGateways reconnects the slots whose gateway has another address now. Envoy would keep their connections until those time out.
func (m *machine) followGateways(now time.Time, sockets []socket) {
	before := m.stranded
	m.stranded = map[ends]bool{}
	for _, s := range sockets {
		if slot, ok := m.peers.stranded(s.ends); ok {
			m.stranded[s.ends] = true
			if !before[s.ends] {
				m.reconnect(now, slot)
			}
		}
	}
}

// question probes the peers of a waiting connection.
func (m *machine) question(now time.Time, at ends, w *wait) (probes []probe) {
	targets := m.peers.behind(at)
	if len(targets) == 0 {
		w.settled = true
		return nil
	}
	server := targets[len(targets)-1]
	if server.serverName == "" && !w.connecting || w.received > 0 && !server.pooled {
		w.settled, w.targets = true, targets
		return nil
	}
	if known := m.watched[server.peer]; known != nil && w.received > 0 && now.Before(known.trusted) {
		return nil
	}
	if slices.ContainsFunc(targets, func(t target) bool {
		known := m.watched[t.peer]
		return known != nil && known.verdict == cleared && !known.probing && known.probed.Before(w.since) && now.Sub(known.probed) < probeSpacing
	}) {
		return nil // the last answer predates this wait, and it is too early to ask again
	}
	w.probed, w.targets = now, targets
	for _, t := range targets {
		known := m.watch(t.peer)
		known.rtt = max(known.rtt, w.rtt)
		if !known.probing && now.Sub(known.probed) >= probeSpacing {
			probes = append(probes, known.start(now, t))
		}
	}
	return probes
}

// failed probes a peer at which a connection or a request reached no application. Outlier detection is not enough: it tests a
// peer with requests, and one with a large body cannot be retried. It also ejects a gateway's slots one by one, and a request
// can run out of retries before it has passed them all.
func (m *machine) failed(now time.Time, f failure) []probe {
	t, ok := m.peers.find(f.peer)
	if !ok {
		return nil
	}
	known := m.watch(t.peer)
	if known.verdict != cleared {
		return nil
	}
	known.failed, known.misconnected = true, f.connected
	if !known.due(now, t.peer) {
		return nil // a later scan probes it
	}
	return []probe{known.start(now, t)}
}

// due reports whether a peer may be probed again. An endpoint or a slot that has just failed may at each scan: its agent needs
// a moment to close a dead application's port, and the next pod of a service may restart as soon as this one is back.
func (w *watch) due(now time.Time, p peer) bool {
	spacing := probeSpacing
	if !p.isGateway() && (w.failed || w.refusing && now.Sub(w.since) < abandonAfter) {
		spacing = probeAfter
	}
	return !w.probing && now.Sub(w.probed) >= spacing
}

func (w *watch) start(now time.Time, t target) probe {
	w.probed, w.probing, w.answered = now, true, false
	w.refusing, w.failed = w.refusing || w.failed, false
	return probe{peer: t.peer, addresses: t.addresses, serverName: t.serverName, timeout: probeTimeout + 3*w.rtt}
}

// judge handles a connection that has stayed silent while its peers were probed.
func (m *machine) judge(now time.Time, w *wait, sockets []socket) {
	w.settled = true
	for _, t := range w.targets {
		known := m.watched[t.peer]
		switch {
		case known == nil || known.verdict != cleared:
			return
		case !known.answered:
			known.verdict, known.since, m.unchanged = suspected, now, false
			if t.peer.isGateway() {
				m.leave(now, t.peer, sockets)
			}
			return // a slot cannot be judged through a silent gateway
		}
	}
	// Everything answers, but not on this connection. One of several gateways behind a load balancer, or one of a slot's
	// pods, may hang; a new connection can get another.
	server := w.targets[len(w.targets)-1]
	if w.received > 0 {
		m.watched[server.peer].trusted = now.Add(trustFor)
	}
	m.reconnect(now, server)
}

// leave moves the slots that are connected through a gateway to its cluster's other addresses.
func (m *machine) leave(now time.Time, gateway peer, sockets []socket) {
	for _, s := range sockets {
		if s.remote != gateway.address {
			continue
		}
		for _, t := range m.peers.behind(s.ends) {
			if len(t.addresses) > 1 {
				m.reconnect(now, t)
			}
		}
	}
}

func (m *machine) reconnect(now time.Time, t target) {
	if t.peer.slot != "" && t.pooled {
		m.moves[t.peer], m.unchanged = move{m.moves[t.peer].count + 1, now}, false
	}
}

// revisit probes the suspects and the peers that have failed, and forgets what is out of date.
func (m *machine) revisit(now time.Time) (probes []probe) {
	for p, known := range m.watched {
		if known.probing && now.Sub(known.probed) >= probeSpacing+3*known.rtt && known.verdict != cleared {
			known.refusing = false
		}
		// A peer that refuses fails requests at once anyway, and is back in use sooner if it stays.
		if known.verdict == suspected && !known.refusing && now.Sub(known.since) >= abandonAfter {
			known.verdict, m.unchanged = abandoned, false
		}
		switch {
		case !known.due(now, p):
		case known.verdict == cleared && !known.failed:
			if now.Sub(known.probed) > 2*trustFor {
				delete(m.watched, p)
			}
		default:
			if t, ok := m.peers.find(p); ok {
				probes = append(probes, known.start(now, t))
			} else {
				delete(m.watched, p)
				m.unchanged = false
			}
		}
	}
	for p, moved := range m.moves {
		if now.Sub(moved.at) > reconnectFor {
			delete(m.moves, p)
			m.unchanged = false
		}
	}
	return probes
}

// probed takes the outcome of a probe. Only an answer ends a suspicion.
func (m *machine) probed(r result) {
	known := m.watched[r.peer]
	known.probing, known.answered = false, r.answered
	switch {
	case known.refusing && (r.refused || !r.answered && r.peer.isGateway()):
		if known.verdict == cleared {
			known.verdict, known.since, m.unchanged = suspected, known.probed, false
		}
	case r.answered:
		m.unchanged = m.unchanged && known.verdict == cleared
		// A slot can have several pods, and its connection stays with the dead one.
		if t, ok := m.peers.find(r.peer); ok && known.misconnected && known.probed.Sub(m.moves[r.peer].at) >= reconnectSpacing {
			m.reconnect(known.probed, t)
		}
		if known.verdict != cleared {
			m.replaceSilent(known.probed, r.peer)
		}
		known.verdict, known.refusing, known.misconnected = cleared, false, false
	case known.verdict == cleared: // a silent peer is judged by its connections
		known.refusing = false
	}
}

// replaceSilent reconnects the slots whose connection through a recovered peer is still silent. After a cut link, TCP repeats its
// last segment only seconds later. New requests would wait for that, and fail if Envoy's keepalive timeout came first.
// A connection that received anything while the probe ran is as fast as the probe, and a new one would be slower.
func (m *machine) replaceSilent(probed time.Time, recovered peer) {
	for _, w := range m.waits {
		if w.since.Before(probed) && slices.ContainsFunc(w.targets, func(t target) bool { return t.peer == recovered }) {
			m.reconnect(probed, w.targets[len(w.targets)-1])
		}
	}
}

// need reports how soon the next scan should come.
func (m *machine) need() need {
	for _, w := range m.waits {
		if !w.settled || w.pinged {
			return judging
		}
	}
	for _, known := range m.watched {
		if known.verdict != cleared || known.failed {
			return judging
		}
	}
	if m.inUse {
		return watching
	}
	return resting
}

// marks returns the verdicts if they have changed since the last call.
func (m *machine) marks() (_ *marks, changed bool) {
	if m.unchanged {
		return nil, false
	}
	m.unchanged = true
	out := &marks{suspects: map[peer]verdict{}, reconnects: map[peer]int{}}
	for p, known := range m.watched {
		if known.verdict != cleared {
			out.suspects[p] = known.verdict
		}
	}
	for p, moved := range m.moves {
		out.reconnects[p] = moved.count
	}
	return out, true
}
