package mirror

import (
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestFollowerHasTheLeadersDefaults(t *testing.T) {
	p := newPair(t)
	for _, upgraded := range []bool{false, true, false} {
		if err := p.follower.Apply(t.Context(), nil, true); err != nil || !p.follower.Snapshot().Upgraded || !p.follower.Snapshot().Lax {
			t.Fatalf("under a leader of an earlier release, the follower lacks that release's defaults; error: %v", err)
		}
		p.sent = nil
		p.lead(mesh.SetUpgraded{Upgraded: upgraded}, mesh.SetLax{Lax: upgraded})
		p.sync()
		if got := p.follower.Snapshot().Upgraded; got != upgraded || p.follower.Snapshot().Lax != upgraded {
			t.Errorf("the follower has Upgraded %t, and the leader %t", got, upgraded)
		}
	}
}
