package inspection

import (
	"testing"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

func TestOpenConnectionsAreServedUnlessTheyMayBeDenied(t *testing.T) {
	for why, c := range map[string]struct {
		series       traffic.Series
		opened, want uint64
	}{
		"an idle connection":                 {traffic.Series{Reporter: traffic.Destination, Protocol: mesh.TCP}, 0, 2},
		"a stream":                           {traffic.Series{Reporter: traffic.Destination, Protocol: mesh.GRPC}, 0, 2},
		"a client that has never got a byte": {traffic.Series{Protocol: mesh.TCP}, 2, 0},
	} {
		if served, _ := outcome(&telemetry.Row{Series: c.series, Counts: traffic.Counts{Opened: c.opened}, PeakOpen: 2}); served != c.want {
			t.Errorf("%s: %d served, want %d", why, served, c.want)
		}
	}
}
