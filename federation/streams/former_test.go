//go:build integration

package streams

import (
	"testing"
	"testing/synctest"
	"time"
)

// The member has lost its state, and has not started again yet. federation.TestRejoinWithdrawsNoService covers a new key.
func TestCatalogueFromBeforeARejoinStaysUntil(t *testing.T) {
	for what, test := range map[string]struct {
		then      func(f *federation, importer *node)
		reachable bool
		want      []string
	}{
		"the rebuilt cluster exports something else": {reachable: true, want: []string{"ratings=1"}, then: func(f *federation, _ *node) {
			rebuilt := f.node(west)
			rebuilt.start()
			rebuilt.publish(service("ratings", 1))
		}},
		"the member is evicted": {then: func(f *federation, _ *node) { f.set(member(east, 1, "shop")) }},
		"its grant ends":        {then: func(f *federation, _ *node) { f.set(member(east, 1, "shop"), member(west, 3)) }},
		"the limit": {then: func(_ *federation, importer *node) {
			settle(keepFormerFor - time.Minute - time.Second)
			importer.want("just before the limit", west, false, "reviews=2")
			settle(5 * time.Second)
			importer.want("after the limit, without another document", west, false)
		}},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFederation(t)
				a, b := f.node(east), f.node(west)
				a.start()
				b.start()
				b.publish(service("reviews", 2))
				settle(time.Second)
				b.stop()
				f.set(member(east, 1, "shop"), member(west, 3, "shop"))
				a.subscriber.TrustChanged()
				settle(time.Minute)
				a.want("a minute after the rejoin", west, false, "reviews=2")
				if a.subscriber.SignerKey(west) != nil {
					t.Error("the previous key still verifies the member's gossip")
				}
				test.then(f, a)
				a.subscriber.TrustChanged()
				settle(10 * time.Second)
				a.want(what, west, test.reachable, test.want...)
			})
		})
	}
}
