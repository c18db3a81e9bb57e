// Package drain decides when a proxy that is shutting down has finished its work.
//
// Envoy's statistics say what is in flight ([Load]). A [Tracker] turns successive readings into a decision and reads no
// clock. [Wait] polls Envoy and acts on the decision.
package drain

import (
	"context"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
)

const (
	// pollInterval is the time between two readings. A reading costs Envoy about 30 ms at 1,000 services.
	pollInterval = 250 * time.Millisecond
	// quietPeriod is how long no new inbound traffic must arrive. Until then some client still uses this proxy.
	quietPeriod = 500 * time.Millisecond
	// firstRoundPause and lastRoundPause limit the time between two requests to reconnect. Each costs every client a
	// TLS handshake, so the pause doubles.
	firstRoundPause = 2 * time.Second
	lastRoundPause  = 8 * time.Second
)

// Policy says what delays the exit. HTTP requests always do, and idle HTTP connections never. A proxy cannot tell
// whether an opaque TCP connection is waiting for a response, so by default each one delays the exit until it closes.
type Policy struct {
	// Minimum is the shortest drain. Clients need that time to learn that the proxy is withdrawn.
	Minimum time.Duration
	// Silence, if set, is how long opaque connections may carry no data before they are considered finished.
	Silence time.Duration
	// OutboundLimit, if set, is how long the application's own opaque connections delay the exit.
	OutboundLimit time.Duration
	// Serving reports that the proxy is not withdrawn, so new traffic is expected and is no reason to wait.
	Serving bool
	// Deliver also waits for the data in the kernel's queues, which is lost with the network namespace. It is for a sidecar whose
	// application has exited, and whose namespace has nothing else.
	Deliver bool
}

// Tracker follows one drain. Times are measured from its start.
type Tracker struct {
	Policy

	started        bool
	last           Load
	arrived, moved time.Duration // when Load.Arrived and Load.Bytes last changed
	// Of the latest request to reconnect, which is first made at the start.
	roundAt, roundPause time.Duration
}

// Observe records a reading. It reports whether the drain is finished, and whether connections are open that may have
// arrived after clients were last asked to reconnect.
func (t *Tracker) Observe(now time.Duration, load Load) (finished, reconnect bool) {
	if !t.started {
		t.started, t.roundAt = true, now
	}
	if load.Arrived != t.last.Arrived {
		t.arrived = now
	}
	if load.Bytes != t.last.Bytes {
		t.moved = now
	}
	t.last = load

	opaque := load.Inbound
	if t.OutboundLimit == 0 || now < t.OutboundLimit {
		opaque += load.Outbound
	}
	if t.Silence > 0 && now-t.moved >= t.Silence {
		opaque = 0
	}
	quiet := t.Serving || load.Arrived == 0 || now-t.arrived >= quietPeriod
	if load.Requests == 0 && load.Buffered == 0 && !load.Undelivered && opaque == 0 && quiet && now >= t.Minimum {
		return true, false
	}

	pause := max(t.roundPause, firstRoundPause)
	if load.Inbound == 0 || t.arrived <= t.roundAt || now-t.roundAt < pause {
		return false, false
	}
	t.roundAt, t.roundPause = now, min(2*pause, lastRoundPause)
	return false, true
}

// Wait returns when the drain is finished, or with an error when ctx ends or Envoy is not running. A paused Envoy is
// waited for. reconnect may be nil. Wait also returns the last reading.
func Wait(ctx context.Context, envoy Admin, policy Policy, reconnect func()) (Load, error) {
	tracker, start := Tracker{Policy: policy}, time.Now()
	for {
		load, err := read(ctx, envoy)
		if err != nil {
			return tracker.last, err
		}
		load.Undelivered = policy.Deliver && undelivered(load)
		finished, again := tracker.Observe(time.Since(start), load)
		if finished {
			return load, nil
		}
		if again && reconnect != nil {
			reconnect()
		}
		if !backoff.Sleep(ctx, pollInterval) {
			return load, ctx.Err()
		}
	}
}
