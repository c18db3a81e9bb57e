//go:build integration

package streams

import (
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/mesh"
)

func TestSubscriberGetsOnlyServicesThatItMayCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFederation(t)
		a, b := f.node(east), f.node(west)
		a.start()
		b.start()
		limited := func(to ...mesh.ClusterName) *mesh.ExportedService {
			s := service("ledger", 1)
			s.To = to
			return s
		}
		b.publish(limited("north"), service("reviews", 1))
		settle(time.Second)
		a.want("the snapshot", west, true, "reviews=1")

		b.publish(limited(east, "north"), service("reviews", 1))
		settle(time.Second)
		a.want("listed as a consumer", west, true, "ledger=1", "reviews=1")

		b.publish(limited("north"), service("reviews", 2))
		settle(time.Second)
		a.want("no longer listed", west, true, "reviews=2")

		a.stop()
		b.publish(limited("north"), service("reviews", 1))
		a.start()
		a.want("from disk", west, false, "reviews=2")
		settle(10 * time.Second)
		a.want("after a restart", west, true, "reviews=1")
		if got := b.publisher.Subscribers()[east]; got != b.publisher.Current() {
			t.Errorf("east acknowledged version %v, want %v", got, b.publisher.Current())
		}
	})
}
