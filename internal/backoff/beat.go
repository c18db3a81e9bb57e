package backoff

import "time"

// This file lets the agent's periodic tasks wake the process together. Waking an idle Go process costs more than most of them.

// Beat is the spacing of the moments that Aligned chooses. They count from the start of the process, so that the processes of a
// machine do not all wake at once.
const Beat = 250 * time.Millisecond

var started = time.Now()

// UntilBeat shortens a pause by less than a beat, so that it ends on one. A pause below a beat is unchanged.
func UntilBeat(pause time.Duration) time.Duration { return aligned(time.Since(started), pause) }

func aligned(uptime, pause time.Duration) time.Duration {
	if pause < Beat {
		return pause
	}
	return pause - (uptime.Abs()+pause)%Beat
}
