package addresses

import (
	"slices"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

// carry makes a new document with the member shop, at port 7 of west.
func (f *fixture) carry() {
	shop := mesh.Member{
		Name: "shop", Gateways: f.gateways("192.0.2.2:7"), Via: []mesh.Tunnel{{Hub: "west", Port: 7, HubGateways: f.gateways(westAt)}},
	}
	f.set(func() {
		doc := *f.doc
		doc.Seq++
		doc.Members = append(slices.Clone(doc.Members), shop)
		f.doc = &doc
	})
	f.changed.Ring()
}

func TestMemberFollowsAHubWhoseMoveTheDocumentLacks(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.carry()
		f.expect("as the document lists it", "shop", "192.0.2.2:7")
		f.listen("west", first)
		f.announce(first)
		f.expect("the hub has moved", "shop", "198.51.100.1:7")
		f.restart()
		f.expect("after a leader change", "shop", "198.51.100.1:7")
		if shop, _ := f.book.Trust().Member("shop"); join(shop.Via[0].HubGateways) != first {
			t.Errorf("its gateway dials %v, want %s", shop.Via[0].HubGateways, first)
		}
		if shop, _ := f.table.document().Member("shop"); join(shop.Gateways) != "192.0.2.2:7" || join(shop.Via[0].HubGateways) != westAt {
			t.Errorf("the document was changed: %+v", shop)
		}
	})
}

func TestMemberKeepsItsAddressAtABlockedHub(t *testing.T) {
	simulate(t, func(_ *testing.T, f *fixture) {
		f.carry()
		f.list("west", "")
		f.listen("east", first)
		f.must(f.Set(f.t.Context(), []string{first}))
		f.expect("another member has moved", "shop", "192.0.2.2:7")
	})
}
