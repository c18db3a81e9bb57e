package translate_test

import (
	"testing"

	"isthmus.dev/isthmus/controlplane/allocate"
	. "isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

func TestRuntimeKeysStopAndResumeRecording(t *testing.T) {
	parallel(t)
	l := newLab(t)
	l.counts = &counts{all: map[traffic.Series]*traffic.Counts{}}
	west, east := l.cluster("west", l.podIP(1)), l.cluster("east")
	east.Remote["west"] = exported(west)
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.ClusterSetHost()})
	l.server(west, 0)
	l.gateway(west)
	at := l.client(east)[RouteName(reviews.ClusterSetHost(), 8080)]
	// Each key is 0 for a different number of requests, so the totals show which key stopped which measure.
	for _, step := range []struct {
		proxy, key string
		requests   int
	}{
		{"client", traffic.RecordKey(traffic.Source, traffic.Requests), 1},
		{"client", traffic.RecordKey(traffic.Source, traffic.Attempts), 2},
		{"west-0", traffic.RecordKey(traffic.Destination, traffic.Requests), 4},
	} {
		l.wake(step.proxy, step.key, 0)
		l.load(at, "GET", step.requests)
		l.wake(step.proxy, step.key, 100)
	}
	l.load(at, "GET", 8)
	until(t, "what is recorded of 15 requests", map[string]traffic.Counts{"source": {Requests: 14, Attempts: 13}, "destination": {Requests: 11}}, func() map[string]traffic.Counts {
		return l.counts.sums(func(s *traffic.Series) string {
			if s.Protocol != mesh.HTTP {
				return ""
			}
			return s.Reporter.String()
		})
	})
}
