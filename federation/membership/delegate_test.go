package membership_test

import (
	"testing"

	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/ca"
)

// TestDelegates: a cluster that has SPIRE sign below its intermediate knows the intermediate's key before it enters, and stays one
// that delegates when the intermediate is renewed and when the root is another.
func TestDelegates(t *testing.T) {
	f := found(t)
	if _, err := f.east.NextKey(); hint.CodeOf(err) != join.CodeMember {
		t.Errorf("a member was given the key of a next membership: %v", err)
	}
	west := f.open(t.TempDir())
	key, err := west.NextKey()
	must(t, err)
	token, _, err := f.east.CreateToken(join.Grant{Cluster: "west"})
	must(t, err)
	_, err = west.Join(t.Context(), membership.JoinRequest{Token: token, Gateways: []string{"192.0.2.2:15443"}, Dial: f.dial, Delegates: true})
	must(t, err)
	delegates := func(when string) {
		t.Helper()
		d := west.Delegation()
		if d == nil || !ca.Delegates(d.Issuer.Certificate) {
			t.Fatalf("%s west does not delegate", when)
		}
		issuer, roots := d.Issuer, d.Roots
		have, _ := ca.KeyHash(issuer.Signer.Public())
		if want, _ := ca.KeyHash(key.Public()); have != want {
			t.Errorf("%s the intermediate has another key", when)
		}
		issuing, _ := west.Under(issuer.Certificate)
		if root := roots[len(roots)-1]; issuing != west.Issuing() || string(issuer.Certificate.SubjectKeyId) != string(root.SubjectKeyId) {
			t.Errorf("%s it rests on %+v, and not on the newest of %d roots", when, issuing, len(roots))
		}
	}
	delegates("after the join")
	if f.east.Delegation() != nil {
		t.Error("the authority delegates, too")
	}
	f.clock.Add(int64(ca.IntermediateRenewAfter + 2*ca.Backdate))
	before := west.Delegation().Issuer.Certificate
	f.follow(west)
	if west.Delegation().Issuer.Certificate.Equal(before) {
		t.Error("the intermediate was not renewed")
	}
	delegates("after a renewal")
	_, err = f.rejoin(west)
	must(t, err)
	key = west.Issuer().Signer
	delegates("after it joined again")

	founder := f.open(t.TempDir())
	key, err = founder.NextKey()
	must(t, err)
	_, err = founder.Found(membership.FoundRequest{Cluster: "south", Federation: "fed.test", Gateways: []string{"192.0.2.3:15443"}, Delegates: true})
	must(t, err)
	west = founder
	delegates("after founding")
}
