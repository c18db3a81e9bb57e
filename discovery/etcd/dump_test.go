//go:build integration

package etcd

import (
	"net/netip"
	"path/filepath"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

func TestLoadKeepsAgesAndAddressesAndRaisesGenerations(t *testing.T) {
	ctx, must := t.Context(), func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	from, to := NewStore(serve(t, filepath.Join(t.TempDir(), "a")).Client()), NewStore(serve(t, filepath.Join(t.TempDir(), "b")).Client())
	from.pageSize = 2
	for _, name := range []string{"oldest", "middle", "a-newest", "oldest"} {
		must(put(ctx, from, object(name), []byte(`"`+name+`"`), config.AnyVersion))
	}
	service, vip := mesh.ServiceName{Namespace: "shop", Name: "reviews"}, netip.MustParseAddr("240.240.1.1")
	must(from.CommitAllocated(ctx, 0, mesh.Allocated{
		VIPs:  map[mesh.Host]netip.Addr{"h": vip},
		Slots: map[mesh.ServiceName]mesh.Placement{service: {Slots: []mesh.SlotPods{{Slot: mesh.Slot{Generation: 7}, Pods: []mesh.WorkloadName{{Namespace: "shop", Name: "p"}}}}}},
	}))
	dump, count, err := from.Dump(ctx)
	if err != nil || count != 3 {
		t.Fatalf("dumped %d objects, want 3: %v", count, err)
	}
	// An earlier load was killed halfway.
	must(to.beginLoad(ctx, "earlier"))
	must(put(ctx, to, object("a-newest"), []byte("{}"), 0))
	if loaded, err := to.Load(ctx, dump, "id", 100); err != nil || !loaded {
		t.Fatalf("loaded %v: %v", loaded, err)
	}
	var age int64
	for _, name := range []string{"oldest", "middle", "a-newest"} {
		got, err := to.Get(ctx, object(name))
		if err != nil || got.Created <= age || string(got.JSON) != `"`+name+`"` {
			t.Errorf("%s: %+v, %v; want it created after %d", name, got, err, age)
		}
		age = got.Created
	}
	a, _, err := to.LoadAllocated(ctx)
	if slots := a.Slots[service].Slots; err != nil || a.VIPs["h"] != vip || len(slots) != 1 || slots[0].Slot.Generation != 107 || slots[0].Pods[0].Name != "p" {
		t.Errorf("allocated %+v, %v; want the VIP, and pod p at generation 107", a, err)
	}
	must(put(ctx, to, object("later"), []byte("{}"), 0))
	if loaded, err := to.Load(ctx, dump, "id", 100); err != nil || loaded {
		t.Errorf("loaded into a registry with objects: %v, %v", loaded, err)
	}
	must(to.Get(ctx, object("later")))
}
