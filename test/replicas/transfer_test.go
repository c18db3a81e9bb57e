//go:build e2e

package replicas

import (
	"fmt"
	"testing"
)

// TestTransferSurvivesLeaderKills moves the authority away from three replicas and back, and kills their leader after
// each transfer.
func TestTransferSurvivesLeaderKills(t *testing.T) {
	f := newFederation(t)
	for i, pair := range [][2]*cluster{{f.east, f.west}, {f.west, f.east}} {
		from, to := pair[0], pair[1]
		from.eventually(func() error { return from.try(new(any), "trust", "authority", "transfer", to.name, "--yes") })
		leader := f.east.set.Leader()
		leader.Kill()
		leader.Start()
		f.east.set.AwaitServing()
		to.eventually(func() error { return to.try(new(any), "cluster", "token", "create", "north") })
		if err := from.try(new(any), "cluster", "token", "create", "south"); err == nil {
			t.Errorf("%s still creates tokens", from.name)
		}
		if got := to.trust().Term; got != uint64(i+2) {
			t.Errorf("%s is in term %d, want %d", to.name, got, i+2)
		}
		f.checkConsistent(fmt.Sprint("after-", i))
	}
}
