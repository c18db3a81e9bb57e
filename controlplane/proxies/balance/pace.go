package balance

import "time"

// tick is the pace's unit of time.
const tick = time.Second

const (
	// minTolerance is the excess, in streams, that never starts rebalancing. A tenth of the share does not either.
	minTolerance = 10 * streamsPerProxy
	// settleTicks is how long an excess must last. The share lags when a replica fails, and a new replica is not reachable at once.
	settleTicks = 10
	// Each tick closes a tenth of the excess, up to maxPerTick streams.
	maxPerTick = 50 * streamsPerProxy
	// roundTicks is the period over which closed and returned streams are compared.
	roundTicks = 10
	// A round fails if returnedPercent of its streams return. Of a random choice between two replicas, half do.
	returnedPercent = 80
	// The pause after a failed round doubles from minPause to maxPause ticks.
	minPause, maxPause = 30, 16 * 60
)

// pace decides how many streams to close in each tick. Its owner counts closed and returned.
type pace struct {
	closed, returned int // streams in this round
	age              int // ticks of this round; 0: not rebalancing
	over             int // ticks for which the load has exceeded the tolerance
	share            int // at the first of those ticks
	pause, wait      int // ticks of the last pause, and those left of it
}

// step is what to do in one tick.
type step struct {
	close   int  // streams
	started bool // rebalancing starts
	paused  int  // ticks of a pause that starts
}

// tick takes the load and the share in streams. Rebalancing starts above the tolerance, and ends at half of it.
func (p *pace) tick(load, share int) (s step) {
	excess, tolerance := load-share, max(share/10, minTolerance)
	if p.age > 0 {
		tolerance /= 2
	}
	// While many proxies are connecting, the share grows and the fastest replica is ahead of it. Closing would only add handshakes.
	if settling := p.over > 0 && p.over < settleTicks; share == 0 || excess <= tolerance || settling && share > p.share+tolerance/2 {
		*p = pace{}
		return s
	}
	if p.over == 0 {
		p.share = share
	}
	if p.age == roundTicks {
		if p.returned*100 >= p.closed*returnedPercent {
			pause := min(max(2*p.pause, minPause), maxPause)
			*p = pace{over: p.over, pause: pause, wait: pause}
			return step{paused: pause}
		}
		*p = pace{over: p.over}
	}
	if p.over++; p.over < settleTicks {
		return s
	}
	if p.wait > 0 {
		p.wait--
		return s
	}
	p.age++
	return step{close: min(max(excess/10, streamsPerProxy), maxPerTick), started: p.over == settleTicks}
}
