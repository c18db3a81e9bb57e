package backoff

import (
	"testing"
	"time"
)

func TestAlignedPauseEndsOnABeatAndIsNeverLonger(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ uptime, pause, want time.Duration }{
		{0, 250 * ms, 250 * ms},
		{251 * ms, 250 * ms, 249 * ms},
		{499 * ms, 250 * ms, ms},
		{1010 * ms, time.Second, 990 * ms},
		{1010 * ms, 200 * ms, 200 * ms},
	} {
		if got := aligned(c.uptime, c.pause); got != c.want {
			t.Errorf("aligned(%s, %s) = %s, want %s", c.uptime, c.pause, got, c.want)
		}
	}
}
