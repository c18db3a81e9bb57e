package suspect

import (
	"testing"
	"time"

	"isthmus.dev/isthmus/internal/ping"
)

// fate is a connection whose peer last sent something when a request began.
type fate struct {
	// pinged is set if it was already silent then, so that a PING went ahead and got no reply.
	pinged, repeatable, retransmits, tcp bool
	// Probes get no reply during hangs. If refuses is set, they fail at once.
	hangs   time.Duration
	refuses bool
	// acknowledges is how long the peer's kernel takes more data.
	acknowledges time.Duration
	backlog      bool
	// stalled is set if Envoy sends no periodic PING.
	stalled bool
}

// givenUp returns when the machine gives up on the connection, or 0.
func (f fate) givenUp() time.Duration {
	m, start, pending := newMachine(&path{gateway, slot}), time.Unix(1e9, 0), map[peer]time.Time{}
	s := socket{ends: ends{remote: gatewayAddress}, cookie: 1, received: 1000, backlog: f.backlog, retransmits: f.retransmits}
	at := endpoint{peer: slot.peer, id: "s0"}
	for age := scanInterval; age < 2*time.Minute; age += scanInterval {
		now := start.Add(age)
		s.sinceReceived, s.sinceSent = age, max(0, age-f.acknowledges)
		if age >= ping.RemoteInterval && !f.stalled {
			s.sinceSent = min(s.sinceSent, age-ping.RemoteInterval)
		}
		if f.pinged {
			s.sinceReceived += time.Second
		}
		if age <= f.acknowledges {
			s.sent += 1000
		}
		var slow []slowAttempt
		if !f.tcp && age%slowAfter == 0 && age <= slowUntil {
			slow = append(slow, slowAttempt{upstream: upstream{endpoint: at}, sent: start, reported: now, repeatable: f.repeatable})
		}
		probes := m.scan(now, []socket{s})
		dead, doubts := m.supervise(now, []socket{s}, slow, func(ends) endpoint { return at })
		if len(dead) > 0 {
			return age
		}
		for _, p := range append(probes, doubts...) {
			pending[p.peer] = now.Add(p.timeout)
		}
		for p, deadline := range pending {
			if hangs := age < f.hangs; !hangs || !now.Before(deadline) {
				delete(pending, p)
				m.probed(result{peer: p, answered: !hangs && !f.refuses, timedOut: hangs})
			}
		}
	}
	return 0
}

func TestAgentGivesUpOnlyOnDeadConnections(t *testing.T) {
	const ever = time.Hour
	// A live peer would answer the next PING long before 29 s.
	for name, c := range map[string]struct {
		fate
		seconds int
	}{
		"a frozen peer":                        {fate{pinged: true, hangs: ever}, 8},
		"it freezes under a GET":               {fate{repeatable: true, hangs: ever}, 8},
		"its kernel still takes messages":      {fate{hangs: ever, acknowledges: ever}, 8},
		"it freezes under an upload":           {fate{hangs: ever, backlog: true, acknowledges: 20 * time.Second}, 28},
		"one of two gateways hangs, a GET":     {fate{pinged: true, repeatable: true}, 8},
		"one of two gateways hangs, a POST":    {fate{pinged: true}, 29},
		"a load balancer has dropped the flow": {fate{retransmits: true}, 11},
		"a pause under a slow GET":             {fate{repeatable: true, hangs: 7 * time.Second}, 30},
		"a slow GET":                           {fate{repeatable: true}, 30},
		"a slow GET at a draining gateway":     {fate{repeatable: true, refuses: true}, 30},
		"only the client sends":                {fate{acknowledges: ever}, 30},
		"a slow link that starves the probes":  {fate{pinged: true, repeatable: true, hangs: ever, backlog: true, acknowledges: ever}, 0},
		"the client's Envoy stands still":      {fate{stalled: true}, 0},
		"a TCP session":                        {fate{tcp: true, pinged: true, hangs: ever, retransmits: true}, 0},
	} {
		if got := c.givenUp(); int(got.Seconds()) != c.seconds {
			t.Errorf("%s: given up after %v, want %d s", name, got, c.seconds)
		}
	}
}
