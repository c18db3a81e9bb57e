//go:build integration

package suspect

import (
	"testing"
	"time"
)

// fate is a connection on which something was sent at the start, and nothing is received.
type fate struct {
	// unpinged is set for a connection that may carry no PINGs, such as a dedicated WebSocket.
	unpinged bool
	// Probes get no reply during hangs.
	hangs time.Duration
	// acknowledges is how long the peer's kernel takes more data.
	acknowledges time.Duration
	backlog      bool
	// replies is the time between two replies, if the peer sends any.
	replies time.Duration
	// repliedLast is set if the last bytes arrived after the PING was sent, as in a download.
	repliedLast bool
	// change is applied to the configuration after two seconds.
	change func(*path)
}

// givenUp returns when the machine gives up on the connection, or 0.
func (f fate) givenUp() time.Duration {
	to := slot
	to.pinged = !f.unpinged
	r := newRun(gateway, to)
	r.socket.backlog = f.backlog
	for age := time.Duration(0); age < 2*time.Minute; age += scanInterval {
		if f.repliedLast {
			r.socket.sinceReceived, r.socket.sinceSent = age, age+time.Second
		}
		if f.change != nil && age == 2*time.Second {
			f.change(&r.path)
		}
		r.alive[gateway.peer], r.alive[slot.peer] = true, age >= f.hangs
		if age < f.acknowledges {
			r.socket.sent += 1000
		}
		if f.replies > 0 && age%f.replies == 0 {
			r.socket.received++
		}
		r.pass(scanInterval)
		if len(r.giveUp(r.now, []socket{r.socket})) > 0 {
			return age + scanInterval
		}
	}
	return 0
}

func TestAgentResetsOnlyDeadConnectionsThatCarryPings(t *testing.T) {
	const ever = time.Hour
	withdrawn, gainsPings := func(p *path) { *p = nil }, func(p *path) { (*p)[1].pinged = true }
	for name, c := range map[string]struct {
		fate
		seconds int // 0: Envoy decides
	}{
		"a frozen peer":                       {fate{hangs: ever}, 8},
		"its kernel still takes messages":     {fate{hangs: ever, acknowledges: ever}, 8},
		"it freezes under an upload":          {fate{hangs: ever, backlog: true, acknowledges: 10 * time.Second}, 17},
		"a pause of 8 s":                      {fate{hangs: 8 * time.Second, replies: 9 * time.Second}, 0},
		"one of two gateways hangs":           {fate{}, 24},
		"it hangs under a download":           {fate{repliedLast: true}, 24},
		"it hangs under an upload":            {fate{backlog: true, acknowledges: 10 * time.Second}, 33},
		"a frozen peer is withdrawn":          {fate{hangs: ever, change: withdrawn}, 24},
		"a slow upload":                       {fate{backlog: true, acknowledges: ever}, 0},
		"only newer connections carry PINGs":  {fate{unpinged: true, change: gainsPings}, 0},
		"a quiet dedicated WebSocket":         {fate{unpinged: true, repliedLast: true}, 0},
		"a draining gateway takes no probes":  {fate{hangs: ever, replies: 6 * time.Second}, 0},
		"a slow link that starves the probes": {fate{hangs: ever, backlog: true, acknowledges: ever}, 0},
		"a dedicated WebSocket":               {fate{unpinged: true, hangs: ever}, 0},
	} {
		if got := c.givenUp(); int(got.Seconds()) != c.seconds {
			t.Errorf("%s: given up after %v, want %d s", name, got, c.seconds)
		}
	}
}

func TestScansKeepTheirPaceWhileAPingIsUnanswered(t *testing.T) {
	to := slot
	to.pinged = true
	r := newRun(gateway, to)
	r.alive[gateway.peer], r.alive[slot.peer] = true, true
	if got := r.pass(20 * time.Second).need(); got != judging {
		t.Errorf("the need for a scan is %d, want %d", got, judging)
	}
}
