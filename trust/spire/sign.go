package spire

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/identity"
)

var _ identity.Signer = (*Authority)(nil)

// Sign implements identity.Signer. Every failure is one that passes: whoever asks may ask again.
func (a *Authority) Sign(ctx context.Context, l ca.Leaf, request []byte) ([]*x509.Certificate, identity.Basis, error) {
	s, place := a.server.Load(), a.config.Place()
	if s == nil || place == nil {
		return nil, identity.Basis{}, status.Error(codes.Unavailable, "this cluster's SPIRE server is not configured yet")
	}
	chain, err := s.sign(ctx, place, l, request, a.config.Now())
	if err != nil {
		return nil, identity.Basis{}, status.Error(codes.Unavailable, err.Error())
	}
	basis, above := a.config.Under(chain[len(chain)-1])
	return append(chain, above...), basis, nil
}

// sign has a certificate signed, and verifies that it is what was asked for and what every member will take. The chain ends
// with this cluster's intermediate.
func (s *server) sign(ctx context.Context, p *Place, l ca.Leaf, request []byte, now time.Time) ([]*x509.Certificate, error) {
	ders, err := s.mint(ctx, request, l.Life)
	if err != nil {
		return nil, fmt.Errorf("the SPIRE server at %s did not sign a certificate for %s: %w", s.path, l.ID, err)
	}
	chain, err := anchor.ParseChain(ders)
	if err == nil {
		err = p.check(chain, l, now)
	}
	if err != nil {
		return nil, fmt.Errorf("the SPIRE server at %s returned an invalid certificate for %s: %w", s.path, l.ID, err)
	}
	return chain, nil
}

// errElsewhere is that SPIRE signs below something else than this cluster's present intermediate.
var errElsewhere = errors.New("its chain does not end with this cluster's intermediate CA")

// check verifies a chain by the same means as the members do.
func (p *Place) check(chain []*x509.Certificate, l ca.Leaf, now time.Time) error {
	anchors, err := anchor.Make(p.Roots, []mesh.TrustDomain{p.TrustDomain}, now)
	if err != nil {
		return err
	}
	v, err := anchor.NewVerifier(anchors, func() time.Time { return now })
	if err != nil {
		return err
	}
	own, err := ca.KeyHash(p.Issuer.Signer.Public())
	if err != nil {
		return err
	}
	if len(chain) == 0 {
		return errors.New("the response has no certificate")
	}
	if last, err := ca.KeyHash(chain[len(chain)-1].PublicKey); err != nil || last != own {
		return errElsewhere
	}
	v = v.Believing(map[mesh.TrustDomain][][32]byte{p.TrustDomain: {own}})
	for _, usage := range []anchor.Usage{anchor.Client, anchor.Server} {
		peer, err := v.Verify(chain, usage)
		if err != nil {
			return err
		}
		if peer.ID != l.ID {
			return fmt.Errorf("it is for %s", peer.ID)
		}
	}
	leaf := chain[0]
	if want, err := x509.MarshalPKIXPublicKey(l.Key); err != nil || !bytes.Equal(leaf.RawSubjectPublicKeyInfo, want) {
		return errors.New("it does not match the requested key")
	}
	if !l.Named(leaf) {
		return fmt.Errorf("its subject is %q", leaf.Subject)
	}
	return nil
}
