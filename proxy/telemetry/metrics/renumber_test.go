package metrics

import (
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh/traffic"
)

func TestSpeakerForgetsSeriesThatCameAndWent(t *testing.T) {
	speaker, defined := NewSpeaker(nil), 0
	for minute := range 60 {
		batch := &Batch{Moved: []Moved{call(traffic.Destination, 0), call(traffic.Source, minute)}}
		r := speaker.Report(time.Unix(int64(60*minute), 0), batch)
		if r.Forget {
			defined = 0
		}
		defined += len(r.Series)
		if defined > 6 || defined != len(speaker.numbers) || int(r.Counts[1].Series) != defined-1 {
			t.Fatalf("minute %d: the control plane has %d series and the agent %d, want the same, at most 6: %v",
				minute, defined, len(speaker.numbers), r)
		}
	}
}
