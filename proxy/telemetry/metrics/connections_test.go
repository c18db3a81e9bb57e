package metrics_test

import (
	"testing"
	"time"

	"isthmus.dev/isthmus/proxy/telemetry/metrics"
)

func TestConnectionBytesCountedOnce(t *testing.T) {
	var connections metrics.Connections
	epoch := time.Unix(1e9, 0)
	for _, c := range []struct {
		why, id     string
		start, now  time.Duration
		total, want uint64
		closed      bool
	}{
		{"the first report", "a", 0, 10 * time.Second, 100, 100, false},
		{"another connection", "b", time.Second, 11 * time.Second, 7, 7, false},
		{"an idle interval", "a", 0, 20 * time.Second, 100, 0, false},
		{"an increment", "a", 0, 30 * time.Second, 150, 50, false},
		{"a report out of order", "a", 0, 25 * time.Second, 120, 0, false},
		{"the end", "a", 0, 35 * time.Second, 160, 10, true},
		{"a connection that is first reported at its end", "c", 6 * time.Minute, 7 * time.Minute, 5, 5, true},
		{"another one, by when b is forgotten", "d", 12 * time.Minute, 13 * time.Minute, 5, 5, true},
		{"a forgotten connection is not counted again", "b", time.Second, 14 * time.Minute, 9, 0, false},
		{"but its later bytes are", "b", time.Second, 15 * time.Minute, 12, 3, false},
		{"a pause of the whole proxy forgets nothing", "e", 59 * time.Minute, time.Hour, 1, 1, true},
		{"so the connection continues", "b", time.Second, time.Hour, 20, 8, true},
	} {
		got := connections.Add(epoch.Add(c.now), metrics.ConnectionReport{ID: c.id, Start: epoch.Add(c.start), Sent: c.total, Received: 2 * c.total, Closed: c.closed})
		if got.Sent != c.want || got.Received != 2*c.want {
			t.Errorf("%s: sent %d and received %d, want %d and %d", c.why, got.Sent, got.Received, c.want, 2*c.want)
		}
	}
}
