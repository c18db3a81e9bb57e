package observe

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

func TestTallyForgetsServicesThatCameAndWent(t *testing.T) {
	tally := NewTally(start)
	for minute := range 100 {
		now, name := start.Add(time.Duration(minute)*time.Minute), fmt.Sprint("preview-", minute)
		called(tally, now, "east", name, 200, 1)
		tally.Add(now, &traffic.Series{
			Reporter: traffic.Source, Source: traffic.Party{Cluster: "west"}, Destination: traffic.Party{Cluster: "east"},
			Service: shop(name).ClusterSetHost(), Protocol: mesh.HTTP, Code: 200,
		}, &traffic.Counts{Attempts: 1})
	}
	if len(tally.served) != 10 || len(tally.used) != 10 {
		t.Errorf("the tally has %d served and %d used services, want those of the last 10 minutes", len(tally.served), len(tally.used))
	}
}

func TestViewerMissesNoRequestAfterIdleTime(t *testing.T) {
	for name, busy := range map[string]bool{"the service was idle": false, "only one caller was idle": true} {
		t.Run(name, func(t *testing.T) {
			exporter, tally, reader, got := west(), NewTally(start), &Reader{}, map[string]uint64{}
			want := map[string]uint64{"east reviews 200": 12}
			for step := range 40 {
				now := start.Add(time.Duration(step) * 30 * time.Second)
				switch step {
				case 1:
					called(tally, now, "east", "reviews", 200, 9)
				case 38:
					called(tally, now, "east", "reviews", 200, 3)
				}
				other := "payroll"
				if busy {
					other = "reviews"
				}
				called(tally, now, "west", other, 200, 1)
				told := read(t, reader, now, digest(exporter, tally, now, "east"), peerOf(exporter, "east"))
				if told.Dropped > 0 {
					t.Errorf("step %d: the viewer dropped %d counts", step, told.Dropped)
				}
				if n := rows(told)["east reviews 200"]; n > 0 {
					got["east reviews 200"] += n
				}
			}
			if !maps.Equal(got, want) {
				t.Errorf("the viewer counted %v, want %v", got, want)
			}
		})
	}
}
