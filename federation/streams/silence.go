package streams

import "time"

const (
	// minProgress is how many bytes must arrive within [Lost] to count as a message in transit. Pings are far smaller.
	minProgress = 1 << 10
	// maxTransit limits the time for one message. The largest takes less at 256 kbit/s.
	maxTransit = 15 * time.Minute
)

// progress tells a silent publisher from one whose message is still arriving over a slow link.
type progress struct {
	received int64     // bytes of the connection at the last look
	began    time.Time // when the last whole message arrived
}

// arriving reports whether the connection has made progress since the last look.
func (p *progress) arriving(received int64, now time.Time) bool {
	enough := received-p.received >= minProgress
	p.received = received
	return enough && now.Sub(p.began) < maxTransit
}
