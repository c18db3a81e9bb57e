package metrics

import (
	"time"
	"unique"

	"isthmus.dev/isthmus/mesh/traffic"
)

// forgetConnection is how long Connections remembers a connection that Envoy stops reporting without an end, because Envoy
// was killed or dropped the report. Envoy reports open connections several times a minute.
const forgetConnection = 5 * time.Minute

// stillOpen is how long after its last report a connection counts as open. Envoy reports it every 10 or 20 s.
const stillOpen = 30 * time.Second

// ConnectionReport has the bytes of a TCP connection since it began. That of an HTTP stream has none.
type ConnectionReport struct {
	ID             string // unique across Envoy's restarts
	Series         traffic.Series
	Start          time.Time
	Sent, Received uint64
	Closed         bool
}

// Connections turns the running totals of long connections into increments, see [traffic.LongConnection]. The zero value is
// ready for use. It is not safe for concurrent use.
type Connections struct {
	open map[string]connectionTotals
	// swept is when open was last searched for connections to forget.
	swept time.Time
	// forgotten is the latest start of a forgotten connection. An unknown connection that is no newer may have been counted.
	forgotten time.Time
}

type connectionTotals struct {
	start, reported time.Time
	sent, received  uint64
	series          unique.Handle[traffic.Series]
}

// Add returns the bytes of a report that no earlier report had.
func (c *Connections) Add(now time.Time, r ConnectionReport) Moved {
	out := Moved{Series: r.Series}
	last, known := c.open[r.ID]
	next := connectionTotals{start: r.Start, reported: now, sent: max(last.sent, r.Sent), received: max(last.received, r.Received)}
	if known || r.Start.After(c.forgotten) {
		out.Sent, out.Received = next.sent-last.sent, next.received-last.received
	}
	if c.open == nil {
		c.open = map[string]connectionTotals{}
	}
	if r.Closed {
		delete(c.open, r.ID)
	} else {
		next.series = unique.Make(r.Series)
		c.open[r.ID] = next
	}
	if now.Sub(c.swept) >= forgetConnection {
		c.sweep(now)
	}
	return out
}

// Open returns the number of open connections of each series.
func (c *Connections) Open(now time.Time) (out []Moved) {
	open := map[unique.Handle[traffic.Series]]uint64{}
	for _, totals := range c.open {
		if now.Sub(totals.reported) < stillOpen {
			open[totals.series]++
		}
	}
	for series, n := range open {
		out = append(out, Moved{series.Value(), traffic.Counts{Open: n}})
	}
	return out
}

// sweep forgets the connections that have not been reported since the sweep before.
func (c *Connections) sweep(now time.Time) {
	for id, totals := range c.open {
		if totals.reported.Before(c.swept) {
			delete(c.open, id)
			if totals.start.After(c.forgotten) {
				c.forgotten = totals.start
			}
		}
	}
	c.swept = now
}
