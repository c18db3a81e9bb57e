package identity

import (
	"context"
	"math/rand/v2"
	"time"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	proxyid "isthmus.dev/isthmus/trust/identity"
)

// Times of renewals.
const (
	// lookEvery is how often the clock on the wall is looked at: timers stand still while the machine is suspended, and
	// clocks are set.
	lookEvery = time.Minute
	// leastBetween keeps two renewals apart that both succeed, whatever the clocks here and at the control plane say.
	leastBetween = time.Minute
	// retryMost is the longest pause after a failure, long before the end.
	retryMost = 5 * time.Minute
	// retryAway is the longest pause after the end while the control plane does not answer: nothing works until it does,
	// and knocking costs next to nothing. What it refuses is asked again every RetryLate of trust/identity.
	retryAway = 5 * time.Second
	// longestSpread bounds the time over which a control plane may spread renewals.
	longestSpread = time.Hour
	// retryOrdered is the longest pause after a failure when the control plane has asked for the renewal: the federation
	// waits for every proxy. Being refused is no reason to hurry.
	retryOrdered = 2 * time.Second
)

// order is that of a control plane whose certificates rest on something else now: to renew one that does not.
type order struct {
	basis      proxyid.Basis
	unrecorded string        // serial number of a certificate that is renewed in any case; empty: none
	within     time.Duration // at a moment of the proxy's choice
}

// renewal decides when a certificate is renewed. It is a value; the clock and the time that has passed are told.
type renewal struct {
	due, end time.Time     // of the certificate, by the clock on the wall
	pause    time.Duration // wanted between the last attempt and the next
	refused  bool          // the last attempt was, by the control plane

	basis   proxyid.Basis // of the certificate
	ordered proxyid.Basis // what the control plane has asked for last; zero: nothing
	moment  time.Duration // since the last attempt, for the renewal that it asks for; nothing if basis fits
	// serial is that of the certificate, unrecorded that of the last order.
	serial, unrecorded string
}

// behind tells whether the control plane has asked for another certificate.
func (r renewal) behind() bool {
	return r.ordered != proxyid.Basis{} && !r.basis.Fits(r.ordered) || r.unrecorded != "" && r.unrecorded == r.serial
}

// told takes an order, which came so long after the last attempt. Chance is 0 to less than 1. One that was told before, or
// that the certificate fulfils, changes nothing.
func (r renewal) told(o order, since time.Duration, chance float64) renewal {
	if again := o.basis == r.ordered && o.unrecorded == r.unrecorded; again {
		return r
	}
	if r.ordered, r.unrecorded = o.basis, o.unrecorded; r.behind() {
		r.moment = since + time.Duration(chance*float64(min(o.within, longestSpread)))
	}
	return r
}

// renewed is what follows from an attempt that has succeeded.
func (r renewal) renewed() renewal {
	return renewal{pause: leastBetween, ordered: r.ordered, moment: leastBetween}
}

// failed is what follows from one that has not.
func (r renewal) failed(pause time.Duration, refused bool) renewal {
	r.pause, r.refused = pause, refused
	if r.moment = min(pause, retryOrdered); refused {
		r.moment = proxyid.RetryLate
	}
	return r
}

// wait is how long to do nothing before looking again, lookEvery at most; 0: now is the time. since is how long ago the
// last attempt was, by a clock that nobody sets.
func (r renewal) wait(wall time.Time, since time.Duration) time.Duration {
	left := max(r.due.Sub(wall), min(r.pause, r.longest(wall))-since)
	if r.behind() {
		left = min(left, r.moment-since)
	}
	return min(max(left, 0), lookEvery)
}

// longest is the longest pause between two attempts: a tenth of what is left, but no longer than retryMost and no shorter
// than what is right after the end.
func (r renewal) longest(wall time.Time) time.Duration {
	left := r.end.Sub(wall)
	if left <= 0 && !r.refused {
		return retryAway
	}
	return min(max(left/10, proxyid.RetryLate), retryMost)
}

// Order schedules the renewal that a health response requests, if any. One goroutine at a time may call it.
func (s *Source) Order(ack *workloadpb.HealthAck) {
	if ack.Epoch == 0 && ack.Unrecorded == "" {
		return
	}
	select {
	case <-s.orders: // an earlier one that was not taken yet
	default:
	}
	// There is room, unless watchRollback has just used it; renew then takes that order first.
	s.orders <- order{basis: basisOf(ack.RootId, ack.Epoch), unrecorded: ack.Unrecorded, within: time.Duration(ack.WithinMs) * time.Millisecond}
}

// renew replaces the identity when the issuer said it should be, or orders it, for ever. attempt tries once; told of it are
// the logs and, of a success, rotated.
func (s *Source) renew(ctx context.Context, attempt func(context.Context) error) error {
	wait := backoff.Backoff{Min: time.Second, Max: retryMost}
	var next renewal
	said := ""
	for {
		id := s.current.Load()
		next.due, next.end, next.basis, next.serial = id.renew, id.Chain[0].NotAfter, id.Basis, proxyid.Serial(id.Chain[0])
		for last := time.Now(); ; { // its difference to now is by a clock that nobody sets
			since := time.Since(last)
			pause := next.wait(s.wall(), since)
			if pause == 0 {
				break
			}
			select {
			case <-ctx.Done():
				return ctx.Err()
			case o := <-s.orders:
				next = next.told(o, time.Since(last), rand.Float64())
			case <-time.After(pause):
			}
		}
		err := attempt(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err == nil {
			wait.Reset()
			next, said = next.renewed(), ""
			select {
			case s.rotated <- struct{}{}:
			default:
			}
			continue
		}
		next = next.failed(wait.Next(), refused(err))
		// The same again and again is said once before the end and once after it.
		expired := s.wall().After(next.end)
		text := err.Error()
		if expired {
			text += " (expired)"
		}
		if text != said {
			s.cfg.Log.Warn("cannot renew the certificate", "err", err, "expires", next.end, "expired", expired, "hint", hint.Of(err))
			said = text
		}
	}
}
