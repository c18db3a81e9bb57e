package identity_test

import (
	"context"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/identity"
)

func TestOutageExtendsTheTimeToRenew(t *testing.T) {
	const day = 24 * time.Hour
	c := newCluster(t, "unix")
	cert, _ := c.first(reviews)
	c.clock.Store(int64(life + 30*day))
	for outage, accepted := range map[time.Duration]bool{0: false, 22 * day: false, 24 * day: true} {
		issuer := identity.New(identity.Config{
			CA: func() *ca.Issuer { return c.ca }, Trust: func() *mesh.Trust { return c.trust }, Now: c.now,
			Verifier:   func() *anchor.Verifier { return c.verifier },
			Outage:     func() time.Duration { return outage },
			Registered: func(context.Context, identity.Record) error { return nil },
			Keep:       func(context.Context, identity.Issued) error { return nil },
		})
		_, err := issuer.Issue(t.Context(), &workloadpb.IssueRequest{Csr: csrOf(t, cert), Expired: cert.Certificate})
		if (err == nil) != accepted {
			t.Errorf("30 days late after an outage of %v: %v, want accepted: %v", outage, err, accepted)
		}
	}
}
