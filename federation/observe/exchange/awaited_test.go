package exchange

import (
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/mesh"
)

type laggingSubscribers struct {
	Subscribers
	gone map[mesh.ClusterName]time.Time
}

func (laggingSubscribers) Missing() []mesh.ClusterName {
	return []mesh.ClusterName{"slow", "restarting", "never"}
}

func (laggingSubscribers) Reports() map[mesh.ClusterName]streams.Reported {
	return map[mesh.ClusterName]streams.Reported{"slow": {}}
}

func (s laggingSubscribers) Gone(member mesh.ClusterName) time.Time { return s.gone[member] }

func TestRotationAwaitsOnlyMembersThatCanGetTheCatalogue(t *testing.T) {
	start := time.Now()
	gone := map[mesh.ClusterName]time.Time{"restarting": start.Add(10 * time.Second)}
	r := &Reporter{config: ReporterConfig{Subscribers: laggingSubscribers{gone: gone}}, started: start}
	for _, step := range []struct {
		at    time.Duration
		want  []mesh.ClusterName
		until time.Time
	}{
		{20 * time.Second, []mesh.ClusterName{"slow", "restarting", "never"}, start.Add(30 * time.Second)},
		{30 * time.Second, []mesh.ClusterName{"slow", "restarting"}, start.Add(40 * time.Second)},
		{time.Hour, []mesh.ClusterName{"slow"}, time.Time{}},
	} {
		if got, until := r.awaited(start.Add(step.at)); !slices.Equal(got, step.want) || !until.Equal(step.until) {
			t.Errorf("after %v: %v until %v, want %v until %v", step.at, got, until, step.want, step.until)
		}
	}
}
