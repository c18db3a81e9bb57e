//go:build integration

package meshtest_test

import (
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/test/kit/meshtest"
)

func TestRepeatedEvictionReplacesOnlyAPassphraseThatWasNotShown(t *testing.T) {
	t.Parallel()
	east := meshtest.Start(t, meshtest.Clusters("east", "west")).Cluster("east")
	evict := func(shown bool) *adminpb.EvictClusterResponse {
		return rpc(t, east.Federation().EvictCluster, &adminpb.EvictClusterRequest{Cluster: "west", ShowFirst: true, Shown: shown})
	}
	lost, second := evict(false), evict(false)
	if !lost.GetUnfinished() || second.GetRecoveryPassphrase() == "" || second.GetRecoveryPassphrase() == lost.GetRecoveryPassphrase() {
		t.Fatalf("the responses are %v and %v, want a new passphrase in each", lost, second)
	}
	for _, shown := range []bool{true, false} {
		if r := evict(shown); r.GetUnfinished() || r.GetRecoveryPassphrase() != "" || r.GetBurntUntilUnix() != lost.GetBurntUntilUnix() {
			t.Errorf("after the passphrase was shown, the response is %v", r)
		}
	}
}
