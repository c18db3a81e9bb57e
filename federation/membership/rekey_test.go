package membership_test

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/authority/catchup"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/rotation"
	"isthmus.dev/isthmus/trust/store"
)

// force begins a forced rotation.
func (f *federation) force() {
	f.t.Helper()
	_, err := f.east.Authority().Rotate(rotation.Rotation{Forced: true, Deadline: time.Now().Add(time.Hour)})
	must(f.t, err)
}

// advance begins the next phase, with what these report.
func (f *federation) advance(reporting ...*membership.Membership) {
	f.t.Helper()
	keys := map[mesh.ClusterName][32]byte{}
	for _, m := range reporting {
		self, _ := m.Self()
		key, err := m.NextIntermediateKey()
		must(f.t, err)
		if key != [32]byte{} {
			keys[self] = key
		}
	}
	must(f.t, f.east.Authority().Advance(f.east.Roster().Current(), keys))
}

func (f *federation) phase() rotation.Phase { return f.east.Roster().Current().Order().Phase() }

// intermediateKeys are the files that a cluster has with keys of its intermediate.
func intermediateKeys(t *testing.T, dir string) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "trust", "intermediate*.key"))
	must(t, err)
	return names
}

// stolen is what somebody has copied: the keys of the root and of intermediates.
type stolen struct {
	root  *ca.Issuer
	of    map[mesh.ClusterName]crypto.Signer
	shown map[mesh.ClusterName]*x509.Certificate
}

func steal(f *federation, dir string, all ...*membership.Membership) stolen {
	f.t.Helper()
	secrets, err := store.Open(filepath.Join(dir, "trust"))
	must(f.t, err)
	key, err := secrets.ReadKey("root.key")
	must(f.t, err)
	s := stolen{root: &ca.Issuer{Certificate: f.east.Roster().Current().Roots[0].Certificate, Signer: key}, of: map[mesh.ClusterName]crypto.Signer{}, shown: map[mesh.ClusterName]*x509.Certificate{}}
	for _, m := range all {
		self, _ := m.Self()
		s.of[self], s.shown[self] = m.Issuer().Signer, m.Issuer().Certificate
	}
	return s
}

// chains are all that the thief can make for a path of a cluster: below the intermediate that it had, and below another one that the
// stolen root has made for the stolen key; with the way from the new root to the old one, too.
func (s stolen) chains(t *testing.T, c mesh.ClusterName, path string, bridge *x509.Certificate) (out [][]*x509.Certificate) {
	t.Helper()
	td := mesh.TrustDomain(s.shown[c].PermittedURIDomains[0])
	again, err := s.root.NewIntermediate(td, s.of[c].Public(), time.Now())
	must(t, err)
	for _, intermediate := range []*x509.Certificate{s.shown[c], again} {
		key, err := ca.NewKey()
		must(t, err)
		request, err := ca.SystemLeaf(td, path, key.Public())
		must(t, err)
		leaf, err := (&ca.Issuer{Certificate: intermediate, Signer: s.of[c]}).NewLeaf(request, time.Now())
		must(t, err)
		out = append(out, []*x509.Certificate{leaf, intermediate}, []*x509.Certificate{leaf, intermediate, bridge}, []*x509.Certificate{leaf, intermediate, s.root.Certificate})
	}
	return out
}

// TestRekey: in a forced rotation everybody verifies everybody in each phase, whoever has followed, and a control plane may start
// again after each of its writes. Afterwards the old keys are worth nothing: not that of the authority's intermediate, not that of a
// member's, not even with the old root's.
func TestRekey(t *testing.T) {
	f := found(t)
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	f.east = f.open(dirs[0])
	_, err := f.east.Found(membership.FoundRequest{Cluster: "east", Federation: "fed.test", Gateways: []string{"192.0.2.1:15443"}})
	must(t, err)
	f.serve()
	west, north := f.join("west", dirs[1]), f.join("north", dirs[2])
	f.follow(west)
	thief := steal(f, dirs[0], f.east, west)
	own := west.Issuer()
	proxy, _ := issue(own, "west.fed.test", time.Now())

	f.force()
	bridge := f.east.Roster().Current().Roots[1].Bridge
	var seen []rotation.Phase
	for f.phase() != rotation.Idle {
		when := f.phase()
		seen = append(seen, when)
		f.meet(when.String()+", nobody has followed", f.east, west, north)
		for _, wire := range f.east.Roster().ChainAfter(west.Roster().Current().Version, 1<<30) {
			must(t, west.Roster().Append(wire))
		}
		_, err := west.NextIntermediateKey()
		must(t, err)
		west = f.open(dirs[1])
		f.meet(when.String()+", west has the document", f.east, west, north)
		f.renew(west)
		west = f.open(dirs[1])
		f.meet(when.String()+", west has followed", f.east, west, north)
		if _, err := west.Proxies().VerifyDER(proxy, anchor.Client); (err == nil) != (when != rotation.Retire) {
			t.Errorf("%s: a proxy of west with a certificate by its old key: %v", when, err)
		}
		f.renew(f.east)
		f.follow(north)
		f.meet(when.String()+", all have followed", f.east, west, north)
		f.advance(west, north)
	}
	if want := []rotation.Phase{rotation.Distribute, rotation.Keys, rotation.Switch, rotation.Soak, rotation.Retire}; !slices.Equal(seen, want) {
		t.Errorf("phases %v, want %v", seen, want)
	}
	f.follow(west)
	f.follow(north)
	for i, dir := range dirs {
		if names := intermediateKeys(t, dir); len(names) != 1 {
			t.Errorf("cluster %d is left with the keys %q", i, names)
		}
	}
	f.meet("afterwards", f.east, west, north)
	f.worthless(thief, bridge, f.east, west, north)
	_, err = f.rejoin(west)
	must(t, err)
	if names := intermediateKeys(t, dirs[1]); len(names) != 1 {
		t.Errorf("west has joined again and is left with the keys %q", names)
	}
	f.force() // and once more, from where that has led
	f.follow(west)
	f.follow(north)
	f.advance(west, north)
}

// worthless has everybody look at all that a thief can make.
func (f *federation) worthless(thief stolen, bridge *x509.Certificate, all ...*membership.Membership) {
	f.t.Helper()
	for c, key := range thief.of {
		if _, err := f.east.Authority().Renew(f.t.Context(), c, key.Public()); hint.CodeOf(err) != "other_key" {
			f.t.Errorf("the old key of %s is certified again: %v", c, err)
		}
		for _, chain := range thief.chains(f.t, c, mesh.PathFederation, bridge) {
			for _, m := range all {
				self, _ := m.Self()
				believer := catchup.Believer{Trust: m.Trust, Document: m.Roster().Current, Roots: m.Roster().Vouching}
				if _, err := believer.Verify(chain); err == nil {
					f.t.Errorf("%s lets who has the old key of %s catch up", self, c)
				}
				if _, err := m.Verifier().Verify(chain, anchor.Client); err == nil {
					f.t.Errorf("%s takes a certificate by the old key of %s", self, c)
				}
				if _, err := m.Proxies().Verify(chain, anchor.Client); err == nil {
					f.t.Errorf("%s takes a certificate by the old key of %s for one of its proxies", self, c)
				}
				v, err := anchor.NewVerifier(m.Trust().AnchorPEM, nil)
				must(f.t, err)
				if _, err := v.Verify(chain, anchor.Client); err == nil {
					f.t.Errorf("the Envoys of %s take a certificate by the old key of %s", self, c)
				}
			}
		}
	}
}

// TestRekeyUndone: as long as the new root has signed nothing all can be undone, and nothing is left of it.
func TestRekeyUndone(t *testing.T) {
	f := found(t)
	dir := t.TempDir()
	west := f.join("west", dir)
	key := west.Issuer().Signer.Public()
	for _, phase := range []rotation.Phase{rotation.Distribute, rotation.Keys} {
		f.force()
		f.follow(west)
		for f.phase() != phase {
			f.advance(west)
			f.follow(west)
		}
		_, err := west.NextIntermediateKey()
		must(t, err)
		if n := len(intermediateKeys(t, dir)); n != 2 {
			t.Errorf("%s: %d keys, want the next one beside that in use", phase, n)
		}
		must(t, f.east.Authority().Abort())
		f.meet("undone, and west has not heard of it", f.east, west)
		f.follow(west)
		f.meet("undone", f.east, west)
		d := f.east.Roster().Current()
		me, _ := d.Member("west")
		if hash, err := ca.KeyHash(key); err != nil || me.IntermediateKey != hash || me.NextKey != [32]byte{} || len(intermediateKeys(t, dir)) != 1 {
			t.Errorf("undone in phase %s: %+v, keys %q", phase, me, intermediateKeys(t, dir))
		}
	}
}

// TestRekeyMissed: who has no next key is a member until the old root goes, is told what to do, and comes back by a token.
func TestRekeyMissed(t *testing.T) {
	for _, early := range []bool{true, false} {
		f := found(t)
		dir := t.TempDir()
		west, north := f.join("west", dir), f.join("north", t.TempDir())
		f.force()
		f.follow(north)
		f.advance(north) // west is away
		f.advance(north)
		must(t, f.east.RenewNow(t.Context(), nil))
		f.follow(north)
		for _, wire := range f.east.Roster().ChainAfter(west.Roster().Current().Version, 1<<30) {
			must(t, west.Roster().Append(wire))
		}
		f.meet("west is back without a next key", f.east, west, north)
		if _, err := f.east.Authority().Renew(t.Context(), "west", west.Issuer().Signer.Public()); !contains(hint.Of(err), "token create west --rejoin") {
			t.Errorf("its old key: %v (hint %q)", err, hint.Of(err))
		}
		if early {
			_, err := f.rejoin(west)
			must(t, err)
			f.follow(north)
			f.meet("west has joined again", f.east, west, north)
		}
		for f.phase() != rotation.Idle {
			f.advance()
			f.follow(north)
			if early {
				f.follow(west)
				f.meet("and goes on with the others", f.east, west, north)
			}
		}
		if !early {
			c, err := west.Certificate(mesh.PathFederation)
			must(t, err)
			if _, err := f.east.Verifier().VerifyDER(c.Certificate, anchor.Client); err == nil {
				t.Error("its old key outlives the old root")
			}
			_, err = f.rejoin(west)
			must(t, err)
			f.follow(north)
		}
		f.follow(west)
		f.meet("at the end", f.east, west, north)
		if names := intermediateKeys(t, dir); len(names) != 1 {
			t.Errorf("west is left with the keys %q", names)
		}
	}
}

// TestRekeyJoined: who joins while a forced rotation is under way has a new key already.
func TestRekeyJoined(t *testing.T) {
	f := found(t)
	f.force()
	all, keys := []*membership.Membership{f.east}, map[*membership.Membership]crypto.Signer{}
	for _, name := range []mesh.ClusterName{"west", "north", "south", "c4", "c5"} {
		m := f.join(name, t.TempDir())
		all, keys[m] = append(all, m), m.Issuer().Signer
		for _, m := range all {
			f.follow(m)
		}
		f.meet(fmt.Sprintf("%s has joined in phase %s", name, f.phase()), all...)
		f.advance() // nobody reports
		for _, m := range all {
			f.follow(m)
		}
	}
	if f.phase() != rotation.Idle {
		t.Fatalf("it is in phase %s", f.phase())
	}
	f.meet("at the end", all...)
	for m, key := range keys {
		if m.Issuer().Signer != key {
			t.Error("a cluster was given another key again")
		}
	}
}

// TestRekeyRestored: a member without a next key that becomes the authority has nobody to join again with. It gives itself one.
func TestRekeyRestored(t *testing.T) {
	for _, phase := range []rotation.Phase{rotation.Switch, rotation.Idle} {
		f := found(t)
		dir := t.TempDir()
		west, north := f.join("west", dir), f.join("north", t.TempDir())
		made, err := f.east.Authority().RenewRecovery("")
		must(t, err)
		f.force()
		f.follow(north)
		f.advance(north)
		for f.phase() != phase {
			f.advance()
			f.follow(north)
		}
		for _, wire := range f.east.Roster().ChainAfter(west.Roster().Current().Version, 1<<30) {
			must(t, west.Roster().Append(wire))
		}
		must(t, west.TakeRecovery(f.east.SharedRecovery()))
		_, err = restore(west, made.Passphrase)
		must(t, err)
		must(t, west.RenewNow(t.Context(), nil))
		must(t, north.Roster().Append(west.Roster().Current().Wire()))
		west = f.open(dir)
		f.meet("west is the authority, restored in phase "+phase.String(), west, north)
		for d := west.Roster().Current(); d.Rotation != nil; d = west.Roster().Current() {
			must(t, west.Authority().Advance(d, nil))
			must(t, west.RenewNow(t.Context(), nil))
			must(t, north.Roster().Append(west.Roster().Current().Wire()))
		}
		f.meet("and at the end", west, north)
		if names := intermediateKeys(t, dir); len(names) != 1 {
			t.Errorf("west is left with the keys %q", names)
		}
	}
}

// TestRekeyDelegating: SPIRE gets the new key as soon as that is in use, and the cluster's proxies know both before.
func TestRekeyDelegating(t *testing.T) {
	f := found(t)
	west := f.open(t.TempDir())
	token, _, err := f.east.CreateToken(join.Grant{Cluster: "west"})
	must(t, err)
	_, err = west.Join(t.Context(), membership.JoinRequest{Token: token, Gateways: []string{"192.0.2.2:15443"}, Dial: f.dial, Delegates: true})
	must(t, err)
	f.force()
	f.follow(west)
	next, err := west.NextIntermediateKey()
	must(t, err)
	f.advance(west)
	f.follow(west)
	f.advance()
	for _, wire := range f.east.Roster().ChainAfter(west.Roster().Current().Version, 1<<30) {
		must(t, west.Roster().Append(wire))
	}
	before := west.Trust().AnchorPEM
	f.renew(west)
	used, err := ca.KeyHash(west.Delegation().Issuer.Signer.Public())
	must(t, err)
	if used != next || !ca.Delegates(west.Issuer().Certificate) {
		t.Error("SPIRE is to sign below another intermediate than the new one")
	}
	if !bytes.Equal(west.Trust().AnchorPEM, before) {
		t.Error("proxies are given other anchors when the new key comes into use")
	}
}
