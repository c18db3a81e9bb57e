package proxyserver

import (
	"bytes"
	"context"
	"crypto/x509"
	"slices"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"isthmus.dev/isthmus/trust/crosscert"
	"isthmus.dev/isthmus/trust/identity"
)

// corporateChain implements proxies.StreamsConfig.Chain. Current is empty unless a corporate CA is in the chain.
func (s *Server) corporateChain(ctx context.Context) (current, outdated string) {
	p, ok := peer.FromContext(ctx)
	issuer := s.authority().Issuer()
	if !ok || issuer == nil {
		return "", ""
	}
	if slices.ContainsFunc(issuer.Chain, crosscert.Foreign) {
		for _, c := range issuer.Chain[1:] {
			current += string(c.Signature)
		}
	}
	info, _ := p.AuthInfo.(credentials.TLSInfo)
	if presented := info.State.PeerCertificates; chainDiffers(presented, issuer.Chain) {
		outdated = identity.Serial(presented[0])
	}
	return current, outdated
}

// chainDiffers reports whether a renewal would change the corporate part of a presented chain. Current starts with the
// intermediate CA. A certificate under another root does not count, because the rotation renews it, and with SPIRE only
// later. Neither does a bridge certificate alone, which does no harm.
func chainDiffers(presented, current []*x509.Certificate) bool {
	i := slices.IndexFunc(presented, func(c *x509.Certificate) bool {
		return len(current) > 0 && bytes.Equal(c.RawSubject, current[0].RawSubject) && bytes.Equal(c.RawIssuer, current[0].RawIssuer)
	})
	if i < 0 {
		return false
	}
	has, wants := presented[i+1:], current[1:]
	return slices.ContainsFunc(slices.Concat(has, wants), crosscert.Foreign) && !slices.EqualFunc(has, wants, (*x509.Certificate).Equal)
}
