package catalog_test

import (
	"bytes"
	"crypto"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/federationtest"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

type export struct {
	healthy uint32
	to      []mesh.ClusterName
}

// exporter publishes the catalogues of cluster west.
type exporter struct {
	tb       testing.TB
	ca       *federationtest.CA
	from     catalog.Exporter
	signer   catalog.Signer
	sequence uint64
}

func newExporter(tb testing.TB) *exporter {
	ca := federationtest.New(tb)
	member := &mesh.Member{
		Name: "west", Incarnation: 1, Namespaces: []string{"*"},
		Gateways: []mesh.Gateway{{Address: netip.MustParseAddrPort("192.0.2.2:15443")}},
	}
	from := catalog.Exporter{Federation: federationtest.Federation, Member: member, Verifier: ca.Verifier("west")}
	x := &exporter{tb: tb, ca: ca, from: from}
	x.renew()
	return x
}

func (x *exporter) renew() {
	leaf := x.ca.Leaf("west", mesh.PathCatalog)
	key, ok := leaf.PrivateKey.(crypto.Signer)
	if !ok {
		x.tb.Fatal("the key cannot sign")
	}
	x.signer = catalog.Signer{Key: key, Chain: leaf.Certificate}
}

func (x *exporter) publish(exports map[string]export) *catalog.Edition {
	services, backends := map[mesh.ServiceName]*mesh.Service{}, map[mesh.ServiceName]*mesh.Backends{}
	for n, e := range exports {
		name := mesh.ServiceName{Namespace: "shop", Name: n}
		ports := []mesh.Port{{Name: "http", Number: 8080, Protocol: mesh.HTTP}}
		services[name] = &mesh.Service{Name: name, Ports: ports, Export: &mesh.Export{To: e.to}}
		backends[name] = &mesh.Backends{Service: name, Slots: []mesh.SlotPods{{Slot: mesh.Slot{Healthy: e.healthy, Total: 9}}}}
	}
	view := catalog.View{
		Trust:    &mesh.Trust{Self: "west", Members: []mesh.Member{*x.from.Member}},
		Services: immutable.From(services), Backends: immutable.From(backends),
	}
	x.sequence++
	version := mesh.CatalogueVersion{Incarnation: 1, Revision: 1, Sequence: x.sequence}
	draft := catalog.Draft{Cluster: "west", Federation: federationtest.Federation, Version: version}
	h := must(catalog.Sign(draft, catalog.From(view), x.signer))(x.tb)
	return must(catalog.NewEdition(h.Wire(), catalog.VersionToWire(version), x.signer.Key))(x.tb)
}

func must[T any](v T, err error) func(testing.TB) T {
	return func(tb testing.TB) T {
		tb.Helper()
		if err != nil {
			tb.Fatal(err)
		}
		return v
	}
}

// check compares what a subscriber holds, and the bytes that it was sent, with the exports.
func check(t *testing.T, peer mesh.ClusterName, exports map[string]export, held *catalog.Holding, sent proto.Message) {
	t.Helper()
	raw, visible := must(proto.Marshal(sent))(t), 0
	for name, e := range exports {
		got := held.Catalogue.Services[mesh.ServiceName{Namespace: "shop", Name: name}]
		if mesh.Admits(e.to, peer) {
			visible++
			if got == nil || got.Slots[0].Healthy != e.healthy {
				t.Fatalf("%s holds %s as %+v, want %d healthy pods", peer, name, got, e.healthy)
			}
		} else if _, whole := sent.(*cataloguepb.Snapshot); whole && bytes.Contains(raw, []byte(name)) {
			t.Fatalf("the snapshot for %s names %s, which is exported to %v", peer, name, e.to)
		}
	}
	if len(held.Names()) != visible {
		t.Fatalf("%s holds %v, want %d services", peer, held.Names(), visible)
	}
}

func TestSubscribersFollowRandomChanges(t *testing.T) {
	x, random := newExporter(t), rand.New(rand.NewPCG(1, 2))
	audiences := [][]mesh.ClusterName{nil, nil, {"east"}, {"north"}, {"east", "north"}}
	type subscriber struct {
		name mesh.ClusterName
		at   *catalog.Edition
		held *catalog.Holding
	}
	subscribers := []*subscriber{{name: "east"}, {name: "east"}, {name: "north"}, {name: "south"}}
	exports := map[string]export{}
	for round := range 150 {
		for range random.IntN(4) {
			name := fmt.Sprintf("service-%02d", random.IntN(8))
			exports[name] = export{random.Uint32N(9), audiences[random.IntN(len(audiences))]}
			if random.IntN(3) == 0 {
				delete(exports, name)
			}
		}
		if round%20 == 0 {
			x.renew()
		}
		exports["never-disclosed"] = export{uint32(round % 9), []mesh.ClusterName{"elsewhere"}}
		e := x.publish(exports)
		for _, s := range subscribers {
			switch {
			case s.at == nil || random.IntN(10) == 0:
				snapshot := must(e.Snapshot(s.name))(t)
				s.at, s.held = e, must(catalog.Verify(snapshot, x.from, s.held))(t)
				check(t, s.name, exports, s.held, snapshot)
			case random.IntN(4) > 0: // otherwise it misses this version
				delta := must(e.Delta(s.at, s.name))(t)
				if bytes.Contains(must(proto.Marshal(delta))(t), []byte("never-disclosed")) || len(delta.WholeHash) == 0 {
					t.Fatalf("the delta for %s is %v", s.name, delta)
				}
				s.at, s.held = e, must(catalog.Apply(delta, x.from, s.held))(t)
				check(t, s.name, exports, s.held, delta)
			}
		}
	}
}

func TestPartialDeltaDoesNotGrowWithCatalogue(t *testing.T) {
	var sizes []int
	for _, n := range []int{10, 10_000} {
		x, exports := newExporter(t), map[string]export{}
		for i := range n {
			exports[fmt.Sprintf("service-%05d", i)] = export{healthy: 1}
		}
		before := x.publish(exports)
		exports["service-00005"] = export{healthy: 2}
		delta := must(x.publish(exports).Delta(before, "east"))(t)
		held := must(catalog.Verify(must(before.Snapshot("east"))(t), x.from, nil))(t)
		check(t, "east", exports, must(catalog.Apply(delta, x.from, held))(t), delta)
		sizes = append(sizes, proto.Size(delta))
	}
	// The length of a signature varies by a few bytes.
	if sizes[1] > sizes[0]+8 || sizes[1] > 400 {
		t.Errorf("one change takes %d bytes among 10 services and %d among 10,000, want the same, and at most 400", sizes[0], sizes[1])
	}
}

func TestPartialDeltaFromAnotherCatalogueIsMismatch(t *testing.T) {
	x := newExporter(t)
	first := x.publish(map[string]export{"a": {healthy: 1}, "b": {healthy: 1}})
	second := x.publish(map[string]export{"a": {healthy: 2}, "b": {healthy: 1}})
	third := x.publish(map[string]export{"a": {healthy: 2}, "b": {healthy: 2}})
	held := must(catalog.Verify(must(first.Snapshot("east"))(t), x.from, nil))(t)
	if _, err := catalog.Apply(must(third.Delta(second, "east"))(t), x.from, held); !errors.Is(err, catalog.ErrMismatch) {
		t.Errorf("Apply after a missed delta: %v, want ErrMismatch", err)
	}
}

// FuzzPartialManifest checks that no partial manifest but the exporter's own leads to a catalogue.
func FuzzPartialManifest(f *testing.F) {
	x := newExporter(f)
	first := x.publish(map[string]export{"a": {healthy: 1}, "b": {healthy: 1}})
	delta := must(x.publish(map[string]export{"b": {healthy: 2}, "c": {healthy: 1}}).Delta(first, "east"))(f)
	held := must(catalog.Verify(must(first.Snapshot("east"))(f), x.from, nil))(f)
	want := must(catalog.Apply(delta, x.from, held))(f)
	f.Add(delta.Manifest.Payload)
	f.Add(delta.Manifest.Payload[:len(delta.Manifest.Payload)/2])
	f.Fuzz(func(t *testing.T, payload []byte) {
		d := proto.CloneOf(delta)
		d.Manifest.Payload = payload
		got, err := catalog.Apply(d, x.from, held)
		if err == nil && (!got.SameServices(want) || !slices.Equal(got.Manifest.Payload, want.Manifest.Payload)) {
			t.Errorf("Apply accepted %x, which gives %v", payload, got.Names())
		}
	})
}
