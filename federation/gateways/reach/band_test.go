package reach

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

const ms = time.Millisecond

func durations(from, to time.Duration) *rapid.Generator[time.Duration] {
	return rapid.Map(rapid.Int64Range(int64(from), int64(to)), func(n int64) time.Duration { return time.Duration(n) })
}

// series feeds a band one sample every sampleEvery.
type series struct {
	band
	now time.Time
}

func (s *series) add(samples ...time.Duration) uint8 {
	for _, roundTrip := range samples {
		s.now = s.now.Add(sampleEvery)
		s.band = s.observe(s.now, roundTrip)
	}
	return s.number
}

func TestFirstBand(t *testing.T) {
	for _, c := range []struct {
		why     string
		samples []time.Duration
		want    uint8
	}{
		{"one near sample is proof", []time.Duration{ms / 10}, 1},
		{"a few milliseconds are one band", []time.Duration{9 * ms}, 1},
		{"two far samples may both be delayed", []time.Duration{90 * ms, 90 * ms}, 0},
		{"the least of three counts", []time.Duration{900 * ms, 30 * ms, 90 * ms}, 3},
		{"the last band has no end", []time.Duration{time.Hour, time.Hour, time.Hour}, lastBand},
	} {
		if got := new(series).add(c.samples...); got != c.want {
			t.Errorf("%s: %v give band %d, want %d", c.why, c.samples, got, c.want)
		}
	}
}

// Jitter of a fifth, and any delay of all but every tenth sample, leave a band as it is, also at its edge and after restarts.
func TestNoiseKeepsTheBand(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base := durations(ms/10, time.Second).Draw(t, "base")
		if rapid.Bool().Draw(t, "at an edge") {
			base = firstEdge << rapid.IntRange(0, lastBand-2).Draw(t, "edge") * 9 / 10
		}
		jitter, s := durations(base, base*6/5), &series{}
		want := s.add(rapid.SliceOfN(jitter, firstSamples, firstSamples).Draw(t, "first")...)
		for range 20 {
			for _, sample := range append(rapid.SliceOfN(durations(base, time.Minute), 0, 9).Draw(t, "delayed"), jitter.Draw(t, "clean")) {
				if got := s.add(sample); got != want {
					t.Fatalf("a sample of %v moves a round trip of %v from band %d to %d", sample, base, want, got)
				}
				if rapid.Bool().Draw(t, "restart") {
					s.band = band{number: s.number}
				}
			}
		}
	})
}

// Whatever came before, a lasting round trip ends in a band that covers it within the margin, and stays there.
func TestBandFollowsALastingChange(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, roundTrip := &series{}, durations(ms/10, time.Second).Draw(t, "round trip")
		s.add(rapid.SliceOf(durations(0, time.Second)).Draw(t, "history")...)
		for range 2 * (fartherAfter/sampleEvery + 1) {
			s.add(roundTrip)
		}
		got := s.number
		if got < bandOf(roundTrip*4/5) || got > bandOf(roundTrip*5/4) {
			t.Fatalf("a round trip of %v is in band %d", roundTrip, got)
		}
		if s.count != 0 || s.add(roundTrip) != got {
			t.Fatalf("a round trip of %v has not settled: %+v", roundTrip, s.band)
		}
	})
}

func TestBurstOfDelayedSamplesKeepsTheBand(t *testing.T) {
	b, now := band{number: 1}, time.Time{}
	for range 1000 { // a region with many members
		now = now.Add(100 * ms)
		if b = b.observe(now, time.Second); b.number != 1 {
			t.Fatalf("band %d after %v", b.number, now.Sub(time.Time{}))
		}
	}
}
