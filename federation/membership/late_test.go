package membership_test

import (
	"crypto/x509"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/authority/catchup"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/rotation"
)

// TestFortyDays: the leaves of a control plane end after 30 days, its intermediate after 90. Even then it has something to show
// to those who remember the root above it, however often that was replaced.
func TestFortyDays(t *testing.T) {
	f := found(t)
	dir := t.TempDir()
	f.join("west", dir)
	for range 2 {
		_, err := f.east.Authority().Rotate(rotation.Rotation{})
		must(t, err)
		for d := f.east.Roster().Current(); d.Rotation != nil; d = f.east.Roster().Current() {
			must(t, f.east.Authority().Advance(d, nil))
			must(t, f.east.RenewNow(t.Context(), nil))
		}
	}
	b := &catchup.Believer{
		Trust: f.east.Trust, Document: f.east.Roster().Current, Roots: f.east.Roster().Vouching,
		Now: func() time.Time { return time.Now().Add(time.Duration(f.clock.Load())) },
	}
	for _, test := range []struct {
		days int
		ok   bool
	}{{1, true}, {40, true}, {89, true}, {91, true}} {
		f.clock.Store(int64(time.Duration(test.days) * 24 * time.Hour))
		leaf, err := f.open(dir).Certificate(mesh.PathFederation)
		if err == nil {
			var chain []*x509.Certificate
			for _, der := range leaf.Certificate {
				c, err := x509.ParseCertificate(der)
				must(t, err)
				chain = append(chain, c)
			}
			_, err = b.Verify(chain)
		}
		if (err == nil) != test.ok {
			t.Errorf("after %d days of %v: %v, want success %v", test.days, ca.IntermediateLife, err, test.ok)
		}
	}
}
