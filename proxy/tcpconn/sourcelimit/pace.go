package sourcelimit

import "time"

const (
	// recountEvery is the longest time between two counts, unless the gateway is quiet. Growth of the namespace's socket total
	// triggers one earlier.
	recountEvery = time.Second
	// fastestFlood is the rate, in connections per second, at which a flood is noticed before it doubles its share.
	fastestFlood = 50_000
	// A gateway is quiet while its sockets are fewer than a burst divided by quietDivisor. No source can exceed its share then, so
	// nothing is counted. The next count takes these few connections for new ones.
	quietDivisor = 20
)

// pace decides when to read the namespace's socket total, and when to count the connections of each source. A count makes the
// kernel walk the sockets of the whole node. A total of -1 is unknown.
type pace struct {
	burst   int
	counted time.Time
	fewest  int // the lowest total since then
}

func (p *pace) quiet(total int) bool { return total >= 0 && total < p.burst/quietDivisor }

// pause is the time in which the fastest flood could take a source to twice its burst.
func (p *pace) pause(total int) time.Duration {
	room := p.burst
	if p.quiet(total) {
		room = 2*p.burst - total
	}
	return max(10*time.Millisecond, time.Duration(room)*time.Second/fastestFlood)
}

// due reports whether to count now. limiting is set while a source is limited, because only a count releases it.
func (p *pace) due(now time.Time, total int, limiting bool) bool {
	p.fewest = min(p.fewest, total)
	if p.quiet(total) && !limiting || total-p.fewest < p.burst/2 && now.Sub(p.counted) < recountEvery {
		return false
	}
	p.counted, p.fewest = now, total
	return true
}
