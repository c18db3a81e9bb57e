package ondemand

import (
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/xds"
)

func TestDeletedHostIsDroppedSooner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		const deleted, recreated, neverExisted = 0, 1, 2
		f.resolve(deleted)
		f.resolve(recreated)
		f.LoadHost(hostAt(neverExisted))
		f.Subscriptions(false)
		for i := range 3 {
			f.put(xds.OnDemandType, hostAt(i), &workloadpb.OnDemand{})
		}
		f.Observe(f.state, connected)
		f.describe(hostAt(recreated), recreated)
		go func() { _ = f.Run(t.Context()) }()

		time.Sleep(9 * time.Minute)
		synctest.Wait()
		f.expect("after 9 minutes", nil, nil)
		time.Sleep(3 * time.Minute)
		synctest.Wait()
		f.expect("after 12 minutes", nil, []string{hostAt(deleted)})
	})
}
