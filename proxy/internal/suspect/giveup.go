package suspect

import (
	"slices"
	"time"

	"isthmus.dev/isthmus/internal/ping"
	"isthmus.dev/isthmus/proxy/internal/reset"
)

const (
	// backlogBytes in a socket's queue show that the link limits it. A frozen peer's kernel acknowledges smaller writes too.
	backlogBytes = 16 << 10
	// longestSilence exceeds the PING interval, its jitter and its timeout together.
	longestSilence = 30 * time.Second
	// clockSlack covers the kernel's coarse times, and the time between a scan and its evaluation.
	clockSlack = 50 * time.Millisecond
)

// slowAttempt is an attempt over HTTP/2 that was still open when Envoy reported it.
type slowAttempt struct {
	upstream
	sent, reported time.Time
	// repeatable is set for a safe request without a response.
	repeatable bool
}

// supervised is an HTTP/2 connection on which the agent gives up in place of Envoy. Only a slow attempt makes one, so it is
// never a TCP session, whose silence is normal.
type supervised struct {
	last socket
	// alive is when it last received anything, or worked off a backlog.
	alive time.Time
	// owed is when a PING went ahead of a repeatable request, or zero.
	owed time.Time
	// unacknowledged is since when it has retransmitted without success, or zero.
	unacknowledged time.Time
	// awaited is set if a repeatable request waits for its response.
	awaited bool
}

// supervise returns the connections to give up on, and the probes to start. slotOf may return the zero value.
func (m *machine) supervise(now time.Time, sockets []socket, slow []slowAttempt, slotOf func(ends) endpoint) ([]reset.Target, []probe) {
	if len(slow)+len(m.supervised) == 0 {
		return nil, nil
	}
	before, carriers := m.supervised, map[upstream][]socket{}
	m.supervised = map[uint64]*supervised{}
	for _, s := range sockets {
		if c := before[s.cookie]; c != nil {
			m.supervised[s.cookie] = c
			c.observe(now, s)
		}
		if len(slow) > 0 && s.received > 0 {
			bySlot := upstream{endpoint: slotOf(s.ends)}
			carriers[upstream{connection: s.ends}], carriers[bySlot] = []socket{s}, append(carriers[bySlot], s)
		}
	}
	var probes []probe
	for _, a := range slow {
		if a.connection.remote.IsValid() {
			probes = append(probes, m.adopt(now, a, carriers[upstream{connection: a.connection}])...)
		} else if a.slot != "" {
			probes = append(probes, m.adopt(now, a, carriers[upstream{endpoint: a.endpoint}])...)
		}
	}
	var dead []reset.Target
	for cookie, c := range m.supervised {
		if m.isDead(now, c) {
			dead = append(dead, reset.Target{Cookie: cookie})
		}
	}
	return dead, probes
}

func (c *supervised) observe(now time.Time, s socket) {
	switch {
	case s.sent != c.last.sent && (s.backlog || c.last.backlog):
		*c = supervised{alive: now}
	case s.received != c.last.received:
		*c = supervised{alive: now.Add(-s.sinceReceived)}
	}
	if !s.retransmits || s.sent != c.last.sent {
		c.unacknowledged = time.Time{}
	} else if c.unacknowledged.IsZero() {
		c.unacknowledged = now
	}
	c.last = s
}

// adopt supervises the connections that may carry a slow attempt. Behind an internal listener, those are all of its slot.
func (m *machine) adopt(now time.Time, a slowAttempt, carriers []socket) (probes []probe) {
	// After a silence, Envoy has sent a PING ahead of the request. An Envoy that stood still has seen a shorter silence than
	// the kernel, so this alone ends only a request that can be repeated.
	pinged := !slices.ContainsFunc(carriers, func(s socket) bool { return s.sinceReceived < now.Sub(a.sent)+quietBeforeSend+clockSlack })
	for _, s := range carriers {
		c := m.supervised[s.cookie]
		if c == nil {
			c = &supervised{last: s, alive: now.Add(-s.sinceReceived)}
			m.supervised[s.cookie] = c
		}
		if pinged && a.repeatable && s.waiting() && (c.owed.IsZero() || a.sent.Before(c.owed)) {
			c.owed = a.sent
		}
		// The next PING may be far away, so a probe takes its place.
		c.awaited = c.awaited || a.repeatable
		if (a.repeatable || pinged) && now.Sub(c.alive) >= probeSpacing {
			probes = append(probes, m.doubt(now, s, a.reported.Add(-slowAfter))...)
		}
	}
	return probes
}

// doubt probes the peers of a connection that may have been silent since some time. A timeout makes them suspects.
func (m *machine) doubt(now time.Time, s socket, since time.Time) (probes []probe) {
	for _, t := range m.peers.behind(s.ends) {
		known := m.watch(t.peer)
		if known.verdict == cleared && known.due(now, t.peer) {
			known.rtt, known.silent, known.doubted = max(known.rtt, s.rtt), since, true
			probes = append(probes, known.start(now, t))
		}
	}
	return probes
}

func (m *machine) isDead(now time.Time, c *supervised) bool {
	expired := func(since time.Time) bool { return !since.IsZero() && now.Sub(since) >= ping.Timeout }
	if !expired(c.alive) {
		return false
	}
	w := m.waits[c.last.ends] // without one, Envoy itself has stood still and sent no PING
	if expired(c.owed) || expired(c.unacknowledged) || now.Sub(c.alive) >= longestSilence && w != nil && expired(w.since) {
		return true
	}
	// A gateway that drains takes no probes, but still serves its quiet streams.
	return (c.awaited || c.last.waiting()) && slices.ContainsFunc(m.peers.behind(c.last.ends), func(t target) bool {
		known := m.watched[t.peer]
		return known != nil && known.verdict != cleared && known.timedOut && expired(known.silent)
	})
}
