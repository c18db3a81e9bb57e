package metrics

import (
	"time"

	"isthmus.dev/isthmus/mesh/traffic"
)

// maxMoved bounds a batch: with the longest names that callers can have it is 4 MB.
const maxMoved = 2048

// Queue is what the control plane has not acknowledged yet. While that is away, counts of the same series add up: it grows with
// what is called, not with time. The zero value is empty.
type Queue struct {
	untold map[traffic.Series]*traffic.Counts
	since  time.Time // of the oldest in untold
	// Lost is how many requests and connections there was no room for, ever; said is how many of them are in a batch.
	Lost, said uint64
	// open is sent and not acknowledged, nil: none. Its counts are not changed any more: whoever gets it twice must find them the same.
	open   *Batch
	number uint64 // of the newest batch
	// gauges go into every batch. gaugesDue asks for one even if nothing has moved.
	gauges    []Moved
	gaugesDue bool
}

// Batch is one report's worth of counts.
type Batch struct {
	Number uint64
	Since  time.Time // when the first of it was counted, or earlier: when the control plane was last there before it
	Moved  []Moved
	Lost   uint64 // requests and connections
}

// Add adds what has moved. Beyond 2*MaxSeries series, new ones are lost.
func (q *Queue) Add(now time.Time, moved []Moved) {
	if len(q.untold) == 0 {
		q.untold, q.since = map[traffic.Series]*traffic.Counts{}, now
	}
	for i := range moved {
		m := &moved[i]
		if c := q.untold[m.Series]; c != nil {
			c.Add(m.Counts)
		} else if len(q.untold) < 2*MaxSeries {
			counts := m.Counts
			q.untold[m.Series] = &counts
		} else {
			q.Lost += calls(&m.Counts)
		}
	}
}

// SetOpen replaces the open connections, and has them reported.
func (q *Queue) SetOpen(now time.Time, open []Moved) {
	q.Add(now, nil) // an empty queue's time begins now
	q.gaugesDue = q.gaugesDue || len(open)+len(q.gauges) > 0
	q.gauges = open[:min(len(open), maxMoved/2)]
}

// Next is what to tell now; nil: nothing. It is the same until it is acknowledged.
func (q *Queue) Next() *Batch {
	if q.open == nil && (len(q.untold) > 0 || q.gaugesDue) {
		q.number++
		q.open = &Batch{Number: q.number, Since: q.since, Lost: q.Lost - q.said, Moved: make([]Moved, 0, min(len(q.untold), maxMoved))}
		q.said = q.Lost
		q.open.Moved, q.gaugesDue = append(q.open.Moved, q.gauges...), false
		for series, counts := range q.untold {
			if len(q.open.Moved) == maxMoved {
				break // the rest is for the next one
			}
			q.open.Moved = append(q.open.Moved, Moved{series, *counts})
			delete(q.untold, series)
		}
	}
	return q.open
}

// Away notes that no control plane has been there since some moment, for what nobody has been told by now: one that is started anew
// learns from that which time the counts are of.
func (q *Queue) Away(since time.Time) {
	q.gaugesDue = len(q.gauges) > 0 // they were dropped with the stream
	if q.open != nil && since.Before(q.open.Since) {
		q.open.Since = since
	}
	if len(q.untold) > 0 && since.Before(q.since) {
		q.since = since
	}
}

// Acknowledged notes that the control plane has a batch.
func (q *Queue) Acknowledged(number uint64) {
	if q.open != nil && q.open.Number == number {
		q.open = nil
	}
}

// Empty tells whether the control plane knows everything.
func (q *Queue) Empty() bool { return q.open == nil && len(q.untold) == 0 }
