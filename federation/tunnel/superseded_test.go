package tunnel

import (
	"crypto/tls"
	"crypto/x509"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/federationtest"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
)

func TestOpenConnectionIsJudgedByItsIssuingKeyOnly(t *testing.T) {
	chain := func() []*x509.Certificate {
		c, err := anchor.ParseChain(federationtest.New(t).Leaf(west, mesh.PathFederation).Certificate)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	old, current := chain(), chain()
	key, err := ca.KeyHash(current[1].PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	// The root CA is another one by now, and every certificate has expired.
	v, err := anchor.NewVerifier(federationtest.New(t).Anchor(west), func() time.Time { return time.Now().AddDate(1, 0, 0) })
	if err != nil {
		t.Fatal(err)
	}
	v = v.Believing(map[mesh.TrustDomain][][32]byte{mesh.TrustDomainOf(west, federationtest.Federation): {key}})
	trust := &mesh.Trust{Members: []mesh.Member{{Name: west}}}
	s := &Server{config: Config{Trust: func() *mesh.Trust { return trust }, Verifier: func() *anchor.Verifier { return v }}}
	for name, c := range map[string]struct {
		chain []*x509.Certificate
		stays bool
	}{
		"the current key":                      {current, true},
		"the current key in a longer chain":    {[]*x509.Certificate{current[0], current[1], old[1]}, true},
		"the old key":                          {old, false},
		"the old key, with the current CA too": {[]*x509.Certificate{old[0], current[1], old[1]}, false},
	} {
		if err := s.unwelcome(tls.ConnectionState{PeerCertificates: c.chain}); (err == nil) != c.stays {
			t.Errorf("%s: got %v, want it to stay: %v", name, err, c.stays)
		}
	}
}
