package observe

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/terminal"
)

func TestSessionColumnsReplaceEmptyLatency(t *testing.T) {
	tcp := &adminpb.Calls{Number: 4, Interrupted: 1, Open: 7, SentPerSecond: 100, ReceivedPerSecond: 20}
	for want, calls := range map[string]*adminpb.Calls{
		"ATTEMPTS OPEN BYTES/S INTERRUPTED STATE": tcp,
		"0 7 120 1":              tcp,
		" 75":                    tcp,
		"P99 OPEN BYTES/S STATE": {Number: 1, Took: []uint64{1}, Open: 1},
		"P99 STATE":              {},
	} {
		var text strings.Builder
		statGrid([]statDoc{docOfStat("service", &adminpb.Stat{Calls: calls}, 60)}, false).Print(&terminal.Printer{Out: &text}, "")
		if got := strings.Join(strings.Fields(text.String()), " "); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
}
