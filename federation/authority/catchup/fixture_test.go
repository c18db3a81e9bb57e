package catchup

import (
	"crypto"
	"crypto/x509"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

const federation = mesh.FederationName("fed.test")

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// root is one with its key.
type root struct {
	*ca.Issuer
	entry document.Root
}

func newRoot(t testing.TB) root {
	t.Helper()
	key, err := ca.NewKey()
	must(t, err)
	issuer, err := ca.NewRoot(federation, key, time.Now())
	must(t, err)
	r, err := document.NewRoot(issuer.Certificate, documentpb.Root_ACTIVE)
	must(t, err)
	return root{issuer, r}
}

// intermediate certifies a key of a cluster.
func (r root) intermediate(t testing.TB, c mesh.ClusterName, key crypto.Signer) *ca.Issuer {
	t.Helper()
	cert, err := r.NewIntermediate(mesh.TrustDomainOf(c, federation), key.Public(), time.Now())
	must(t, err)
	return &ca.Issuer{Certificate: cert, Signer: key}
}

// leaf is one of a path below an intermediate, with that one.
func leaf(t testing.TB, by *ca.Issuer, path string, life time.Duration) []*x509.Certificate {
	t.Helper()
	key, err := ca.NewKey()
	must(t, err)
	request, err := ca.SystemLeaf(mesh.TrustDomain(by.Certificate.PermittedURIDomains[0]), path, key.Public())
	must(t, err)
	request.Life = life
	cert, err := by.NewLeaf(request, time.Now())
	must(t, err)
	return []*x509.Certificate{cert, by.Certificate}
}

// federated is a believer at east, the authority, where west is a member. Roots are those it remembers.
type federated struct {
	*Believer
	key   crypto.Signer // of west's intermediate
	first *document.Sealed
	now   *document.Sealed
}

func newFederated(t testing.TB, signs root, roots ...document.Root) *federated {
	t.Helper()
	key, err := ca.NewKey()
	must(t, err)
	hash, err := ca.KeyHash(key.Public())
	must(t, err)
	signer := document.Key{Root: signs.entry, Signer: signs.Signer}
	member := func(name mesh.ClusterName) document.Member {
		return document.Member{Member: mesh.Member{Name: name}, IntermediateKey: hash}
	}
	first, err := document.Found(federation, signer, member("east"), time.Now())
	must(t, err)
	second, err := document.Admit(first, signer, member("west"), time.Now())
	must(t, err)
	f := &federated{key: key, first: first, now: second}
	trust := second.Trust("east", nil)
	f.Believer = &Believer{
		Trust: func() *mesh.Trust { return trust }, Document: func() *document.Sealed { return f.now },
		Roots: func() []document.Root { return append([]document.Root{signs.entry}, roots...) },
	}
	return f
}
