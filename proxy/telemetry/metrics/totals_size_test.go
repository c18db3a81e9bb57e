package metrics

import (
	"runtime"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh/traffic"
)

// The manual gives this size, and the soak test subtracts it from an agent's heap.
func TestSeriesTakesAboutOneKiB(t *testing.T) {
	live := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	totals, before := NewTotals(), live()
	for i := range MaxSeries {
		totals.Add(time.Time{}, []Moved{call(traffic.Source, i)})
	}
	if each := (live() - before) / int64(totals.Len()); each < 1000 || each > 1400 {
		t.Errorf("a series takes %d bytes, want 1,000 to 1,400", each)
	}
}
