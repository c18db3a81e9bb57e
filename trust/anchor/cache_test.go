package anchor_test

import (
	"crypto/x509"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
)

// TestAcceptedChainIsNotAcceptedForever: having accepted a chain once changes no later result.
func TestAcceptedChainIsNotAcceptedForever(t *testing.T) {
	const td = mesh.TrustDomain("west.fed.test")
	start := time.Now()
	key, err := ca.NewKey()
	must(t, err)
	root, err := ca.NewRoot("fed.test", key, start)
	must(t, err)
	intermediate, err := root.NewIntermediate(td, key.Public(), start)
	must(t, err)
	leaf, err := (&ca.Issuer{Certificate: intermediate, Signer: key}).NewLeaf(ca.Leaf{
		ID: mesh.WorkloadID(td, "shop", "reviews"), Key: key.Public(), Usage: ca.UsageBoth, Life: 3 * time.Hour,
	}, start)
	must(t, err)
	shortRoot := *root.Certificate
	shortRoot.NotAfter = start.Add(time.Hour)

	for name, c := range map[string]struct {
		root  *x509.Certificate
		later time.Duration
		chain []*x509.Certificate
		keys  map[mesh.TrustDomain][][32]byte
	}{
		"expired leaf":            {root: root.Certificate, later: 4 * time.Hour},
		"expired anchor":          {root: &shortRoot, later: 2 * time.Hour},
		"clock set back":          {root: root.Certificate, later: -24 * time.Hour},
		"no intermediate":         {root: root.Certificate, chain: []*x509.Certificate{leaf}},
		"superseded intermediate": {root: root.Certificate, keys: map[mesh.TrustDomain][][32]byte{td: {{1}}}},
	} {
		t.Run(name, func(t *testing.T) {
			pem, err := anchor.Make([]*x509.Certificate{c.root}, []mesh.TrustDomain{td}, start)
			must(t, err)
			now, chain := start, []*x509.Certificate{leaf, intermediate}
			v, err := anchor.NewVerifier(pem, func() time.Time { return now })
			must(t, err)
			for range 2 {
				if peer, err := v.Verify(chain, anchor.Client); err != nil || peer.Certificate != leaf {
					t.Fatalf("the valid chain gives %v, %v", peer.ID, err)
				}
			}
			if now = start.Add(c.later); c.chain != nil {
				chain = c.chain
			}
			if c.keys != nil {
				v = v.Believing(c.keys)
			}
			if _, err := v.Verify(chain, anchor.Client); err == nil {
				t.Error("the chain is still accepted")
			}
		})
	}
}
