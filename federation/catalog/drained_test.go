package catalog

import "testing"

// Importers of 0.3.0 read only each service's Draining. Later ones also learn of a drained cluster that exports nothing.
func TestDrainReachesImportersOfEveryRelease(t *testing.T) {
	w := newWorld(t)
	for _, services := range []int{0, 3} {
		view := exporting(services, 2)
		exports, sequence := From(view), uint64(0)
		var held *Holding
		for _, drained := range []bool{false, true, false} {
			next := view
			next.Drained = drained
			exports, view = exports.Step(view, next), next
			if held.Announces(exports) {
				t.Fatalf("%d services: drained=%t would not be published", services, drained)
			}
			sequence++
			signed, err := Sign(w.draft(1, sequence), exports, w.signer)
			if err != nil {
				t.Fatal(err)
			}
			if held, err = Verify(signed.Wire(), w.from, held); err != nil {
				t.Fatal(err)
			}
			if got := held.Catalogue; got.Drained != drained || !got.StandIns || len(got.Services) != services || !held.Announces(From(view)) {
				t.Errorf("%d services, drained=%t: an importer gets %+v", services, drained, got)
			}
			for name, service := range held.Catalogue.Services {
				if service.Draining != drained {
					t.Errorf("drained=%t: %s has Draining=%t", drained, name, service.Draining)
				}
			}
		}
	}
}
