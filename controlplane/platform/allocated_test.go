package platform

import (
	"errors"
	"net/netip"
	"reflect"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

// TestAllocated: an address counts when it is written; slots wait for nobody, and cost one write a namespace that changed.
func TestAllocated(t *testing.T) {
	kept := &memory{files: map[string][]byte{}}
	open := func() *Allocated {
		t.Helper()
		a, err := OpenAllocated("/state", kept)
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	all := func(a *Allocated) mesh.Allocated { out, _, _ := a.LoadAllocated(t.Context()); return out }
	a := open()
	place := func(namespace string, slots ...mesh.SlotPods) {
		t.Helper()
		piece := mesh.Allocated{Slots: map[mesh.ServiceName]mesh.Placement{{Namespace: namespace, Name: "reviews"}: {Slots: slots}}}
		if _, err := a.CommitAllocated(t.Context(), 0, piece); err != nil {
			t.Fatal(err)
		}
	}
	written := func(why string, want int) {
		t.Helper()
		kept.writes = 0
		if err := a.write(t.Context()); err != nil || kept.writes != want || !reflect.DeepEqual(all(open()), all(a)) {
			t.Errorf("%s: %d writes, %v; want %d. A successor has %v of %v", why, kept.writes, err, want, all(open()), all(a))
		}
	}
	address := mesh.Allocated{VIPs: map[mesh.Host]netip.Addr{"reviews.shop.svc.clusterset.local": netip.MustParseAddr("240.240.0.1")}}

	kept.broken = errors.New("away")
	for generation := range uint32(100) {
		place("shop", mesh.SlotPods{Slot: mesh.Slot{Generation: generation}})
	}
	place("bank", mesh.SlotPods{})
	if _, err := a.CommitAllocated(t.Context(), 0, address); err == nil || len(all(a).VIPs) > 0 || a.write(t.Context()) == nil {
		t.Errorf("without the keeper an address is given: %v, %v", all(a).VIPs, err)
	}
	kept.broken = nil
	written("the keeper is back", 2)
	if _, err := a.CommitAllocated(t.Context(), 0, address); err != nil || len(all(open()).VIPs) != 1 {
		t.Errorf("an address is not written at once: %v", err)
	}
	written("no slot has changed", 0)
	place("bank")
	if written("the last service of a namespace is gone", 1); len(kept.files) != 2 {
		t.Errorf("%d files, want the addresses and one namespace", len(kept.files))
	}
}
