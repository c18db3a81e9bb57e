package identity_test

import (
	"context"
	"crypto/x509"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/identity"
)

// TestFormer: the roots have changed and this cluster has another intermediate, because it joined again in its place. Its
// proxies come with certificates by the one before, which it remembers.
func TestFormer(t *testing.T) {
	now := time.Now()
	intermediate := func() *ca.Issuer {
		rootKey, _ := newKey(t)
		root, err := ca.NewRoot("fed.test", rootKey, now)
		must(t, err)
		key, _ := newKey(t)
		cert, err := root.NewIntermediate(td, key.Public(), now)
		must(t, err)
		return &ca.Issuer{Certificate: cert, Chain: []*x509.Certificate{cert}, Signer: key}
	}
	present, former, strange := intermediate(), intermediate(), intermediate()
	own, err := anchor.MakeOwn([]*x509.Certificate{present.Certificate, former.Certificate}, now)
	must(t, err)
	tests := []struct {
		why        string
		by         *ca.Issuer
		remembered *x509.Certificate
		want       codes.Code
	}{
		{"by the present one", present, nil, codes.OK},
		{"by the one before", former, former.Certificate, codes.OK},
		{"by the one before, which is forgotten", former, nil, codes.PermissionDenied},
		{"by another", strange, former.Certificate, codes.Unauthenticated},
	}
	for _, test := range tests {
		for _, late := range []time.Duration{0, life} {
			at := func() time.Time { return now.Add(late) }
			v, err := anchor.NewVerifier(own, at)
			must(t, err)
			issuer := identity.New(identity.Config{
				CA: func() *ca.Issuer { return present }, Verifier: func() *anchor.Verifier { return v }, Now: at,
				Trust:      func() *mesh.Trust { return &mesh.Trust{Federation: "fed.test", Self: "west"} },
				Former:     func() *x509.Certificate { return test.remembered },
				Registered: func(context.Context, identity.Record) error { return nil },
				Keep:       func(context.Context, identity.Issued) error { return nil },
			})
			key, csr := newKey(t)
			leaf, err := test.by.NewLeaf(ca.Leaf{
				ID: mesh.WorkloadID(td, "shop", "reviews"), Key: key.Public(), CommonName: "reviews-1", Unit: "sidecar", Usage: ca.UsageBoth, Life: ca.WorkloadLeafLife,
			}, now)
			must(t, err)
			_, err = issuer.Issue(t.Context(), &workloadpb.IssueRequest{Csr: csr, Expired: [][]byte{leaf.Raw, test.by.Certificate.Raw}})
			if status.Code(err) != test.want {
				t.Errorf("%s, %v later: %v, want %v", test.why, late, err, test.want)
			}
		}
	}
}
