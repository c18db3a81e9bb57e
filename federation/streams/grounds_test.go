//go:build integration

package streams

import (
	"context"
	"crypto"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/federationtest"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
)

// After the change, the verifier rejects everything. A catalogue is thus withdrawn if and only if it is verified again.
func TestOnlyAffectedCataloguesAreVerifiedAgain(t *testing.T) {
	type keys = map[mesh.TrustDomain][][32]byte
	for _, test := range []struct {
		change string
		apply  func(*mesh.Trust, keys)
		again  bool
	}{
		{"another member joins", func(t *mesh.Trust, _ keys) { t.Members = append(t.Members, member(third, 3)) }, false},
		{"the member moves", func(t *mesh.Trust, _ keys) { t.Members[1].Gateways = nil }, false},
		{"its grant", func(t *mesh.Trust, _ keys) { t.Members[1].Namespaces = nil }, true},
		{"its incarnation", func(t *mesh.Trust, _ keys) { t.Members[1].Incarnation++ }, true},
		{"its key", func(_ *mesh.Trust, k keys) { k[mesh.TrustDomainOf(west, federationtest.Federation)] = [][32]byte{{1}} }, true},
		{"the roots", func(t *mesh.Trust, _ keys) { t.Roots = []mesh.RootID{{1}} }, true},
		{"its certificate expires", func(*mesh.Trust, keys) { time.Sleep(365 * 24 * time.Hour) }, true},
	} {
		t.Run(test.change, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFederation(t)
				trust, verifier, trusted := f.trust(east)(), f.verifier(), keys{}
				s, err := NewSubscriber(SubscriberConfig{
					Dir: t.TempDir(), Trust: func() *mesh.Trust { return trust }, Verifier: func() *anchor.Verifier { return verifier },
					Keys: func() keys { return trusted }, Document: func() DocumentVersion { return DocumentVersion{} },
					Dial:      func(context.Context, mesh.ClusterName) (net.Conn, error) { return nil, net.ErrClosed },
					Send:      func(context.Context, ...mesh.Update) error { return nil },
					Documents: func(mesh.ClusterName, []*documentpb.Signed) error { return nil },
				})
				if err != nil {
					t.Fatal(err)
				}
				leaf := f.ca.Leaf(west, mesh.PathCatalog)
				version := mesh.CatalogueVersion{Incarnation: 2, Revision: 1, Sequence: 1}
				signed, err := catalog.Sign(catalog.Draft{Cluster: west, Federation: federationtest.Federation, Version: version},
					exporting(west, service("reviews", 1)), catalog.Signer{Key: leaf.PrivateKey.(crypto.Signer), Chain: leaf.Certificate})
				if err == nil {
					err = s.disk.write(string(west), signed, false)
				}
				if err == nil {
					err = s.LoadAll(t.Context())
				}
				if err != nil || s.Held(west) == nil {
					t.Fatalf("no catalogue was loaded: %v", err)
				}
				trust, verifier, trusted = f.trust(east)(), f.ca.Verifier(east), keys{}
				test.apply(trust, trusted)
				if again := s.subscription(west).verifyAgain(t.Context()) == nil; again != test.again {
					t.Errorf("verified again: %v, want %v", again, test.again)
				}
			})
		})
	}
}
