package identity

import (
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

// Signer signs certificates of proxies. It is somebody else than this control plane, who takes names from requests.
type Signer interface {
	// Sign signs l. The request is of l's key and names exactly l (ca.RequestNamed). The chain begins with the certificate
	// and ends below the root. An error of the kind codes.Unavailable lets the proxy ask again.
	Sign(ctx context.Context, l ca.Leaf, request []byte) ([]*x509.Certificate, Basis, error)
}

// errNames is that a signer needs names in the request that are not there.
var errNames = errors.New("the certificate request does not contain the expected names")

// sign makes a certificate with its chain.
func (i *Issuer) sign(ctx context.Context, a *authority, l ca.Leaf, request []byte, now time.Time) ([]*x509.Certificate, Basis, error) {
	if i.config.Signer != nil {
		if by := i.config.Signer(); by != nil {
			if !l.Names(request) {
				return nil, Basis{}, errNames
			}
			return by.Sign(ctx, l, request)
		}
	}
	leaf, err := a.ca.NewLeaf(l, now)
	return append([]*x509.Certificate{leaf}, a.ca.Chain...), a.basis, err
}

// namesOf are what the proxy is to put into its request.
func namesOf(l ca.Leaf) *workloadpb.Names {
	return &workloadpb.Names{SpiffeId: l.ID.String(), CommonName: l.CommonName, OrganizationalUnit: l.Unit, SerialNumber: l.Serial}
}

// RequestNamed makes a proxy's request with the names that an answer asked for. Only the holder of key can.
func RequestNamed(key crypto.Signer, n *workloadpb.Names) ([]byte, error) {
	id, err := mesh.ParseSPIFFEID(n.GetSpiffeId())
	if err != nil {
		return nil, fmt.Errorf("names requested by the control plane: %w", err)
	}
	return ca.RequestNamed(key, ca.Leaf{ID: id, CommonName: n.GetCommonName(), Unit: n.GetOrganizationalUnit(), Serial: n.GetSerialNumber()})
}

// below tells whether the first of chain was signed by issuer, or by one that was: there may be an authority in between.
func below(chain []*x509.Certificate, issuer *x509.Certificate) bool {
	leaf := chain[0]
	return leaf.CheckSignatureFrom(issuer) == nil || slices.ContainsFunc(chain[1:], func(c *x509.Certificate) bool {
		return leaf.CheckSignatureFrom(c) == nil && c.CheckSignatureFrom(issuer) == nil
	})
}
