package metrics

import (
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

func TestOpenConnectionsAreReportedUntilTheyCloseOrExpire(t *testing.T) {
	var c Connections
	var q Queue
	now := time.Unix(1e9, 0)
	check := func(why string, want uint64) {
		t.Helper()
		q.SetOpen(now, c.Open(now))
		b, got := q.Next(), uint64(0)
		if b == nil {
			t.Fatalf("%s: no report", why)
		}
		for _, m := range b.Moved {
			got += m.Open
		}
		if got != want {
			t.Errorf("%s: %d open, want %d", why, got, want)
		}
		q.Acknowledged(b.Number)
	}
	for _, id := range []string{"a", "b", "a"} {
		c.Add(now, ConnectionReport{ID: id})
	}
	check("two idle connections", 2)
	c.Add(now, ConnectionReport{ID: "a", Closed: true})
	check("one has closed", 1)
	now = now.Add(stillOpen)
	check("Envoy was killed", 0)
	q.SetOpen(now, nil)
	if q.Next() != nil {
		t.Error("a proxy without connections keeps reporting")
	}
}

func TestUnfinishedHandshakesAreDroppedButPlaintextIsNot(t *testing.T) {
	s, totals := traffic.Series{Reporter: traffic.Destination, Protocol: mesh.TCP}, NewTotals()
	closed, opened := Moved{s, traffic.Counts{Closed: 1}}, Moved{s, traffic.Counts{Opened: 2}}
	for i, step := range []struct {
		moved []Moved
		want  int
	}{{[]Moved{closed}, 0}, {[]Moved{closed, opened}, 2}, {[]Moved{closed}, 1}} {
		kept := totals.WithoutHandshakes(step.moved)
		if len(kept) != step.want {
			t.Errorf("export %d: kept %d counts, want %d", i, len(kept), step.want)
		}
		totals.Add(time.Time{}, kept)
	}
}
