package trustlink

import (
	"crypto/tls"

	"isthmus.dev/isthmus/mesh/limits"
)

// Limits returns the expiry of the bundle endpoint's certificate, if the operator supplied one.
func (s *Service) Limits() []limits.Reading {
	serving := s.endpoint.Serving()
	pair, err := tls.X509KeyPair([]byte(serving.Certificate), []byte(serving.Key))
	if err != nil { // the profile https_spiffe has none
		return nil
	}
	return []limits.Reading{limits.BundleCertificate.Chain(serving.Address, pair.Leaf)}
}
