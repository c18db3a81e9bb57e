package observe

import (
	"fmt"
	"math"
	"slices"

	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh/health"
)

// sessionsDoc describes the long connections and streams of a row. Unknown is null.
type sessionsDoc struct {
	Open         *uint64  `json:"openConnections"`
	Interrupted  *uint64  `json:"interrupted"`        // sessions that the mesh cut; they are not among the errors
	SentRate     *float64 `json:"sentBytesPerSecond"` // over TCP, to clients
	ReceivedRate *float64 `json:"receivedBytesPerSecond"`
}

func docOfSessions(c *health.Calls) sessionsDoc {
	return sessionsDoc{new(c.Open), new(c.Interrupted), new(float64(c.Sent) / health.Milli), new(float64(c.Received) / health.Milli)}
}

func (d sessionsDoc) byteRate() float64 {
	return terminal.Value(d.SentRate) + terminal.Value(d.ReceivedRate)
}

// sessionColumns chooses the columns about sessions that a table needs. They follow the latency columns, or replace empty ones.
type sessionColumns struct{ open, interrupted, latency bool }

func (c *sessionColumns) note(d sessionsDoc, p99 *float64) {
	c.open = c.open || terminal.Value(d.Open) > 0 || d.byteRate() > 0
	c.interrupted = c.interrupted || terminal.Value(d.Interrupted) > 0
	c.latency = c.latency || p99 != nil
}

// header adds the columns to a header whose latency columns are [from:to].
func (c *sessionColumns) header(header []string, from, to int) []string {
	return arrange(c, header, from, to, "OPEN", "BYTES/S", "INTERRUPTED")
}

// cells is header for a row.
func (c *sessionColumns) cells(row []terminal.Cell, from, to int, d sessionsDoc) []terminal.Cell {
	rate, interrupted := terminal.Cell{}, terminal.Cell{Text: terminal.OrNone(d.Interrupted, "%d")}
	if d.byteRate() > 0 {
		rate.Text = fmt.Sprintf("%.0f", math.Ceil(d.byteRate()))
	}
	if terminal.Value(d.Interrupted) > 0 {
		interrupted.Color = terminal.Red
	}
	return arrange(c, row, from, to, terminal.Cell{Text: terminal.OrNone(d.Open, "%d")}, rate, interrupted)
}

func arrange[T any](c *sessionColumns, row []T, from, to int, open, rate, interrupted T) []T {
	if c.interrupted {
		row = slices.Insert(row, to, interrupted)
	}
	if c.latency {
		from = to
	}
	if c.open {
		row = slices.Replace(row, from, to, open, rate)
	}
	return row
}
