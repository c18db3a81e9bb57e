// Package catchup brings a member back that slept through rotations of the root.
//
// The certificate of such a member is by a root that nobody trusts any more, and it knows none of the roots of today: the
// others refuse it and it refuses them, so the documents that would help never reach it. Here every member gives them to
// whoever can show that it is the member it says: by a root that has ended, but was never tainted, and by the key of its
// intermediate, which is still that of the present document. The one who asks trusts nobody: documents are chained by hash
// and signed, each by a root of the one before. Once it has them it knows the present roots, and has its intermediate renewed
// by the authority, whom it can verify then. Nothing else can be had with such a certificate.
//
// A member whose intermediate expired while the authority was away returns in the same way.
//
//	believe.go  who is let in
//	server.go   what is given
//	client.go   how it is asked for
//	pace.go     how often
//
// If the others have moved meanwhile, they dial the member and offer the documents. It cannot authenticate them, so it accepts at
// most four such connections, and only while it has lost the authority cluster. Anyone can then learn the versions and hashes of its
// documents, but cannot forge one.
//
// Trusting old root CAs until every member returns would defeat the rotation. A long-lived recovery certificate would be one more key
// to steal, and giving a rejected peer the reason would inform an attacker.
package catchup

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"
	"time"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
)

// Believer knows members by certificates that nothing else takes any more. Its methods may be called from any goroutine.
type Believer struct {
	// Trust is the present trust section, Document the present document; nil while in no federation.
	Trust    func() *mesh.Trust
	Document func() *document.Sealed
	// Roots vouch for members: of all documents kept, without those that have ended and were tainted in any of them.
	Roots func() []document.Root
	Now   func() time.Time // nil: time.Now

	mu sync.Mutex // guards what follows
	// by has a verifier a root, made when it is asked for, with what both were made from.
	by    map[mesh.RootID]*anchor.Verifier
	trust *mesh.Trust
	of    *document.Sealed
}

// Verify tells which member a chain is of, leaf first. The leaf has to be that of a control plane, valid now, and by the
// intermediate whose key the present document names. That one has to be by a root itself: a bridge, which a root now tainted
// may have had from one before it, leads nowhere here. The intermediate may have expired: an ordinary leaf ends with it,
// so only the holder of its key can have one that is valid now.
func (b *Believer) Verify(chain []*x509.Certificate) (mesh.ClusterName, error) {
	trust, d := b.Trust(), b.Document()
	if trust == nil || d == nil {
		return "", errors.New("this cluster has not joined a federation")
	}
	if len(chain) < 2 {
		return "", errors.New("the certificate chain has no intermediate CA")
	}
	intermediate := *chain[1]
	intermediate.NotAfter = chain[0].NotAfter // signatures cover the encoded certificate, not this field
	chain = []*x509.Certificate{chain[0], &intermediate}
	v, err := b.verifier(trust, d, chain[1])
	if err != nil {
		return "", err
	}
	p, err := v.Verify(chain, anchor.Client)
	if err != nil {
		return "", err
	}
	if err := anchor.Path(mesh.PathFederation)(p); err != nil {
		return "", err
	}
	c, ok := p.ID.Cluster(trust.Federation)
	if !ok || c == trust.Self {
		return "", fmt.Errorf("%s is not another member", p.ID)
	}
	return c, nil
}

// verifier gives the one for the root above an intermediate.
func (b *Believer) verifier(trust *mesh.Trust, d *document.Sealed, intermediate *x509.Certificate) (*anchor.Verifier, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.trust != trust || b.of != d {
		b.by, b.trust, b.of = map[mesh.RootID]*anchor.Verifier{}, trust, d
	}
	for _, root := range b.Roots() {
		if !bytes.Equal(root.Certificate.RawSubject, intermediate.RawIssuer) {
			continue
		}
		if b.by[root.ID] == nil {
			v, err := believing(trust, d, root, b.Now)
			if err != nil {
				return nil, err
			}
			b.by[root.ID] = v
		}
		return b.by[root.ID], nil
	}
	return nil, errors.New("its intermediate CA is not signed by a known, uncompromised root CA")
}

// believing makes the verifier of one root for the members of today and the keys they have today.
func believing(trust *mesh.Trust, d *document.Sealed, root document.Root, now func() time.Time) (*anchor.Verifier, error) {
	if now == nil {
		now = time.Now
	}
	var hosts []mesh.TrustDomain
	for _, m := range trust.Members {
		hosts = append(hosts, mesh.TrustDomainOf(m.Name, d.Federation))
	}
	pem, err := anchor.Make([]*x509.Certificate{root.Certificate}, hosts, now())
	if err != nil {
		return nil, err
	}
	v, err := anchor.NewVerifier(pem, now)
	if err != nil {
		return nil, err
	}
	return v.Believing(d.Keys()), nil
}
