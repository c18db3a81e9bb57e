package reach

import "time"

// Band 1 has the round trips below firstEdge, and each further band ends at twice the end of the one before.
const (
	firstEdge = 10 * time.Millisecond
	lastBand  = 7 // from 320 ms
)

const (
	// firstSamples are needed for a place's first band.
	firstSamples = 3
	// A place moves to a farther band only after this many samples, over at least this time, of which none was near.
	fartherSamples, fartherAfter = 8, 5 * time.Minute
)

// band is the latency band of a place. Queues and busy CPUs only ever add to a round trip, so it follows the minimum
// over a window. The minimum must also pass the band's edge by a factor of 1.25, so that a place at an edge stays on one side.
type band struct {
	number uint8 // 0: not measured
	// The latest samples that were all too far for the band: their count, their minimum and the time of the first.
	count int
	least time.Duration
	since time.Time
}

// observe returns the band after one more sample.
func (b band) observe(now time.Time, roundTrip time.Duration) band {
	switch {
	case b.number == 0 && bandOf(roundTrip) == 1, bandOf(roundTrip*5/4) < b.number:
		return band{number: bandOf(roundTrip)}
	case bandOf(roundTrip*4/5) <= b.number:
		return band{number: b.number}
	case b.count == 0:
		b.least, b.since = roundTrip, now
	}
	b.count++
	b.least = min(b.least, roundTrip)
	if b.number == 0 && b.count >= firstSamples || b.count >= fartherSamples && now.Sub(b.since) >= fartherAfter {
		return band{number: bandOf(b.least)}
	}
	return b
}

func bandOf(roundTrip time.Duration) uint8 {
	number := uint8(1)
	for edge := firstEdge; roundTrip >= edge && number < lastBand; edge *= 2 {
		number++
	}
	return number
}
