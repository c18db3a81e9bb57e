package checks

import (
	"errors"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

func TestWarningsListTheMembersThatTheyAreAbout(t *testing.T) {
	now, held := time.Unix(1_800_000_000, 0), streams.DocumentVersion{Term: 1, Seq: 2}
	peers := contacts([]streams.PeerStatus{
		{Cluster: "east", Connected: true, LastSeen: now, Document: held},
		{Cluster: "north", Connected: true, LastSeen: now, Findings: []mesh.Finding{{}}, Differs: now.Add(-time.Hour)},
		{Cluster: "west", LastSeen: now.Add(-time.Hour), Document: held},
	})
	var refusals Refusals
	refusals.Note("west", errors.New("invalid signature"))
	for _, tt := range []struct {
		check health.Check
		want  []mesh.ClusterName
	}{
		{checkStreams(peers), []mesh.ClusterName{"north", "west"}},
		{checkFresh(peers, nil, now), []mesh.ClusterName{"west"}},
		{withLag(new(Refusals).check(held), held, peers, now), []mesh.ClusterName{"north"}},
		{withLag(refusals.check(held), held, peers, now), []mesh.ClusterName{"west"}},
	} {
		if !slices.Equal(tt.check.Members, tt.want) {
			t.Errorf("%+v: want the members %v", tt.check, tt.want)
		}
	}
}
