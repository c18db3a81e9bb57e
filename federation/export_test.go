//go:build integration

package federation

import (
	"context"
	"crypto"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/federationtest"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
)

var (
	reviews = mesh.ServiceName{Namespace: "shop", Name: "reviews"}
	west    = &mesh.Trust{Self: "west", Federation: federationtest.Federation, Members: []mesh.Member{{Name: "west", Incarnation: 1, Namespaces: []string{"shop"}}}}
)

// stand changes who stands behind reviews.
func stand(v catalog.View, healthy ...uint32) catalog.View {
	b := &mesh.Backends{Service: reviews, Accounts: []string{"shop/reader"}}
	for i, h := range healthy {
		b.Slots = append(b.Slots, mesh.SlotPods{Slot: mesh.Slot{Index: uint32(i), Healthy: h, Total: 1}})
	}
	v.Backends = v.Backends.With(map[mesh.ServiceName]*mesh.Backends{reviews: b})
	return v
}

func exporting() catalog.View {
	service := &mesh.Service{Name: reviews, Export: &mesh.Export{}, Ports: []mesh.Port{{Number: 80, TargetPort: 8080, Protocol: mesh.HTTP}}}
	return catalog.View{Trust: west, Services: immutable.From(map[mesh.ServiceName]*mesh.Service{reviews: service})}
}

// TestExporter counts signatures: one a change, none for a wake-up without one, one for a leaf that was renewed.
func TestExporter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := federationtest.New(t)
		var signer atomic.Pointer[catalog.Signer]
		renew := func() {
			leaf := ca.Leaf("west", mesh.PathCatalog)
			signer.Store(&catalog.Signer{Key: leaf.PrivateKey.(crypto.Signer), Chain: leaf.Certificate})
		}
		renew()
		trust := west
		publisher, err := streams.NewPublisher(streams.PublisherConfig{
			Dir: t.TempDir(), Trust: func() *mesh.Trust { return trust }, Verifier: func() *anchor.Verifier { return ca.Verifier("west") },
			Signer:   func() (catalog.Signer, error) { return *signer.Load(), nil },
			Document: func() streams.DocumentVersion { return streams.DocumentVersion{} }, ChainAfter: func(streams.DocumentVersion, [][32]byte) []*documentpb.Signed { return nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := publisher.Load(); err != nil {
			t.Fatal(err)
		}
		v, ready := exporting(), false
		x := &exporter{view: func() (catalog.View, bool) { return v, ready }, publish: publisher.Publish, moved: func() {}, log: slog.New(slog.DiscardHandler)}
		changes, ctx := make(chan struct{}), t.Context()
		ctx, cancel := context.WithCancel(ctx)
		ended := make(chan error)
		go func() { ended <- x.run(ctx, changes, nil, publisher.Known()) }()
		want := func(reason string, signed, encoded int) {
			t.Helper()
			changes <- struct{}{}
			synctest.Wait()
			if got := publisher.Work().Add(x.spent()); got.Signed != signed || got.Encoded != encoded {
				t.Errorf("%s: %+v, want %d signed and %d encoded", reason, got, signed, encoded)
			}
		}
		want("the state is not complete", 0, 0)
		ready = true
		want("the first state", 1, 1)
		want("nothing changed", 1, 1)
		v = stand(v, 1, 1)
		want("two pods", 2, 2)
		v = stand(v, 1, 1)
		want("the same two, told again", 2, 2)
		v = stand(v)
		want("no pods", 3, 3)
		if s := x.exports().Services(); len(s) != 1 || !s[0].Served || len(s[0].Identities) != 1 {
			t.Errorf("without pods it announces %+v, want that it was served, and by whom", s)
		}
		renew()
		time.Sleep(resignEvery)
		synctest.Wait()
		want("another leaf, within a minute", 4, 3)

		trust, v.Trust = nil, nil
		want("alone", 4, 3)
		trust, v.Trust = west, west
		want("a member again", 5, 4)
		if s := x.exports().Services(); s[0].Served {
			t.Error("a membership that has ended is remembered")
		}
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// TestExporterGoesOn: what cannot be published now is published with the next change.
func TestExporterGoesOn(t *testing.T) {
	failing, published := true, 0
	x := &exporter{log: slog.New(slog.DiscardHandler), moved: func() {}, view: func() (catalog.View, bool) { return exporting(), true }, publish: func(e catalog.Exports) error {
		if failing {
			return errors.New("disk full")
		}
		published = len(e.Services())
		return nil
	}}
	known := x.step(immutable.Map[mesh.ServiceName, catalog.Known]{})
	failing = false
	x.step(known)
	if published != 1 {
		t.Errorf("%d services published, want 1", published)
	}
}
