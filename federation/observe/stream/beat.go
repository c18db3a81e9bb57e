package stream

import (
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/federation/observe"
)

// beat is the exporter's last pulse: one for all viewers. It is for one goroutine.
type beat struct {
	making bool
	at     time.Time        // when last was made
	last   *observepb.Pulse // nil: none yet
}

// due tells whether another one is to be made for so many viewers, and that it will be.
func (b *beat) due(now time.Time, viewers int) bool {
	if viewers == 0 || b.making || now.Sub(b.at) < observe.PulsePeriod {
		return false
	}
	b.making = true
	return true
}

// made takes one over; false: the cluster does not know yet how it is, and is asked again.
func (b *beat) made(now time.Time, p *observe.Pulse) bool {
	b.making = false
	if p == nil {
		return false
	}
	b.at, b.last = now, p.Wire()
	return true
}

// message is the last pulse for who gets it now; nil: there is none.
func (b *beat) message(now time.Time) *observepb.ObserveResponse {
	if b.last == nil {
		return nil
	}
	p := b.last
	if ago := uint32(now.Sub(b.at) / time.Second); ago > 0 {
		p = proto.CloneOf(p)
		p.Ago = ago
	}
	return &observepb.ObserveResponse{Pulse: p}
}

// pulse hands a viewer the newest pulse, in the place of one that it has not taken yet. Only the exporter's goroutine calls it.
func (v *viewing) pulse(m *observepb.ObserveResponse) {
	if m == nil || v.pulses == nil {
		return
	}
	select {
	case <-v.pulses:
	default:
	}
	v.pulses <- m
}
