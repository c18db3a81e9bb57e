package proxyserver

import "isthmus.dev/isthmus/internal/crosscert"

// corporateChain identifies the certificates above the intermediate CA. It is empty unless a corporate CA issued some of
// them, because mesh traffic needs no renewal when only the bridge certificate goes away.
func (s *Server) corporateChain() (id string) {
	issuer := s.authority().Issuer()
	if issuer == nil || len(issuer.Chain) < 2 || !crosscert.Foreign(issuer.Chain[len(issuer.Chain)-1]) {
		return ""
	}
	for _, c := range issuer.Chain[1:] {
		id += string(c.Signature)
	}
	return id
}
