package membership_test

import (
	"context"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/peer/joinpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/rotation"
)

// follow gives a member the documents that it lacks, and has it look at its intermediate.
func (f *federation) follow(m *membership.Membership) {
	f.t.Helper()
	for _, wire := range f.east.Roster().ChainAfter(m.Roster().Current().Version, 1<<30) {
		must(f.t, m.Roster().Append(wire))
	}
	f.renew(m)
}

func (f *federation) renew(m *membership.Membership) {
	f.t.Helper()
	must(f.t, m.RenewNow(f.t.Context(), func(ctx context.Context, csr []byte) ([][]byte, error) {
		r, err := f.client(m).Renew(ctx, &joinpb.RenewRequest{Csr: csr})
		return r.GetChain(), err
	}))
}

// meet has every two clusters verify each other, as they are now.
func (f *federation) meet(when string, all ...*membership.Membership) {
	f.t.Helper()
	for _, from := range all {
		for _, to := range all {
			c, err := from.Certificate(mesh.PathFederation)
			must(f.t, err)
			if _, err := to.Verifier().VerifyDER(c.Certificate, anchor.Client); err != nil {
				a, _ := from.Self()
				b, _ := to.Self()
				f.t.Errorf("%s: %s is refused by %s: %v", when, a, b, err)
			}
		}
	}
}

func keysOfRoots(t *testing.T, dir string) int {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "trust", "root*.key"))
	must(t, err)
	return len(names)
}

// TestRotate: in each phase everybody verifies everybody, whoever has followed and whoever has not, and open tokens are good.
// West's clock is as far ahead as clocks may be.
func TestRotate(t *testing.T) {
	f := &federation{t: t, clock: new(atomic.Int64)}
	dir := t.TempDir()
	f.east = f.open(dir)
	_, err := f.east.Found(membership.FoundRequest{Cluster: "east", Federation: "fed.test", Gateways: []string{"192.0.2.1:15443"}})
	must(t, err)
	f.serve()
	f.ahead = ca.Backdate - 10*time.Second
	west := f.join("west", t.TempDir())
	f.ahead = 0
	north := f.join("north", t.TempDir())
	token, _, err := f.east.CreateToken(join.Grant{Cluster: "c4"})
	must(t, err)
	f.follow(west) // it has to hear of north
	first := west.Issuing()

	begun, err := f.east.Authority().Rotate(rotation.Rotation{Canaries: []mesh.ClusterName{"west"}})
	must(t, err)
	if _, err := f.east.Authority().Rotate(rotation.Rotation{}); hint.CodeOf(err) != rotation.CodeRunning {
		t.Errorf("a second rotation: %v", err)
	}
	var seen []string
	for {
		d := f.east.Roster().Current()
		if d.Rotation == nil {
			break
		}
		when := d.Order().Phase().String()
		seen = append(seen, when)
		f.meet(when+", nobody has followed", f.east, west, north)
		f.follow(west)
		f.meet(when+", west has followed", f.east, west, north)
		f.follow(f.east)
		f.follow(north)
		f.meet(when+", all have followed", f.east, west, north)
		for _, m := range []*membership.Membership{west, north} {
			self, _ := m.Self()
			root, epoch := d.Order().Issuer(self)
			if got := m.Issuing(); got.Root != root || got.Epoch != epoch {
				t.Errorf("%s: %s issues under %v, want %s in epoch %d", when, self, got, root, epoch)
			}
		}
		if d.Order().Phase() == rotation.Soak {
			c4 := f.open(t.TempDir())
			_, err := c4.Join(t.Context(), membership.JoinRequest{Token: token, Dial: f.dial, Gateways: []string{"192.0.2.4:15443"}})
			must(t, err)
			f.follow(west)
			f.follow(north)
			f.meet("joined with a token from before", f.east, west, north, c4)
			d = f.east.Roster().Current()
		}
		must(t, f.east.Authority().Advance(d, nil))
	}
	if want := []string{"distribute", "switch", "switch", "soak", "retire"}; !slices.Equal(seen, want) {
		t.Errorf("phases %q, want %q", seen, want)
	}
	if got := west.Issuing(); got.Root != begun.To || got.Epoch != first.Epoch+1 {
		t.Errorf("west issues under %v, want the new root in the next epoch", got)
	}
	if n := keysOfRoots(t, dir); n != 1 {
		t.Errorf("%d keys of roots are left, want the new one alone", n)
	}
	again := f.open(dir) // what is above the intermediate survives a restart
	f.meet("after a restart", again, west)
	_, err = again.Authority().Rotate(rotation.Rotation{})
	must(t, err)
}

// TestAbortRotation: before and after the new root has signed.
func TestAbortRotation(t *testing.T) {
	for _, phase := range []rotation.Phase{rotation.Distribute, rotation.Switch, rotation.Soak} {
		f := found(t)
		west, asleep := f.join("west", t.TempDir()), f.join("north", t.TempDir()) // north never hears of the new root
		f.follow(west)
		old := west.Issuing().Root
		_, err := f.east.Authority().Rotate(rotation.Rotation{})
		must(t, err)
		for d := f.east.Roster().Current(); d.Order().Phase() != phase; d = f.east.Roster().Current() {
			must(t, f.east.Authority().Advance(d, nil))
		}
		f.follow(f.east)
		f.follow(west)
		must(t, f.east.Authority().Abort())
		f.meet("aborted in phase "+phase.String(), f.east, west, asleep)
		f.follow(f.east)
		f.follow(west)
		f.meet("followed back from phase "+phase.String(), f.east, west, asleep)
		if d := f.east.Roster().Current(); d.Rotation != nil {
			must(t, f.east.Authority().Advance(d, nil))
			f.follow(west)
		}
		f.meet("back from phase "+phase.String(), f.east, west, asleep)
		if d := f.east.Roster().Current(); d.Rotation != nil || d.Order().Signer() != old || west.Issuing().Root != old {
			t.Errorf("aborted in phase %s: root %s signs, want the old one", phase, d.Order().Signer())
		}
	}
}

// TestRenewedAhead: an intermediate that is renewed for its age may be by the new root before the document is there that says
// so.
func TestRenewedAhead(t *testing.T) {
	f := found(t)
	west, north := f.join("west", t.TempDir()), f.join("north", t.TempDir())
	f.follow(west)
	begun, err := f.east.Authority().Rotate(rotation.Rotation{})
	must(t, err)
	f.follow(west)
	must(t, f.east.Authority().Advance(f.east.Roster().Current(), nil))
	f.clock.Add(int64(ca.IntermediateRenewAfter + time.Hour))
	f.renew(west)
	if got := west.Issuing(); got.Root != begun.To || got.Epoch != 1 {
		t.Errorf("west issues under %v, want the new root in epoch 1", got)
	}
	f.meet("west is ahead of its document", f.east, west, north)
}

// TestForced: nothing new rests on a root that may be in other hands, and what it signed goes on until it is retired.
func TestForced(t *testing.T) {
	f := found(t)
	west := f.join("west", t.TempDir())
	token, _, err := f.east.CreateToken(join.Grant{Cluster: "c4"})
	must(t, err)
	_, err = f.east.Authority().Rotate(rotation.Rotation{Forced: true, Deadline: time.Now().Add(time.Hour)})
	must(t, err)
	must(t, f.east.Authority().Advance(f.east.Roster().Current(), nil)) // to the next keys
	f.follow(west)
	must(t, f.east.Authority().Advance(f.east.Roster().Current(), nil))
	f.follow(f.east)
	f.meet("west still has a certificate by the tainted root", f.east, west)
	if _, err := f.open(t.TempDir()).Join(t.Context(), membership.JoinRequest{Token: token, Dial: f.dial}); hint.CodeOf(err) != join.CodePin {
		t.Errorf("a token that pins the tainted root alone: %v, want %s", err, join.CodePin)
	}
	f.join("c5", t.TempDir())
	if err := f.east.Authority().Abort(); hint.CodeOf(err) != rotation.CodeTooLate {
		t.Errorf("back to a tainted root: %v", err)
	}
	for f.east.Roster().Current().Rotation != nil {
		if closed := f.east.Trust().Closed; closed != 0 && f.east.Roster().Current().Order().Phase() != rotation.Retire {
			t.Errorf("connections are to end in phase %s", f.east.Roster().Current().Order().Phase())
		}
		must(t, f.east.Authority().Advance(f.east.Roster().Current(), nil))
	}
	if got := f.east.Trust().Closed; got != 1 {
		t.Errorf("connections from before epoch %d are to end, want 1", got)
	}
}

// TestLeftoverKey: a key that never got into a document is gone after the next start.
func TestLeftoverKey(t *testing.T) {
	dir := t.TempDir()
	m, err := membership.Open(membership.Config{Dir: dir})
	must(t, err)
	_, err = m.Found(membership.FoundRequest{Cluster: "east", Federation: "fed.test"})
	must(t, err)
	key, err := os.ReadFile(filepath.Join(dir, "trust", "intermediate.key"))
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "trust", "root-0123.key"), key, 0o600))
	if _, err := membership.Open(membership.Config{Dir: dir}); err != nil || keysOfRoots(t, dir) != 1 {
		t.Errorf("%v, %d keys of roots; want the one that signs", err, keysOfRoots(t, dir))
	}
}

// TestOtherAuthority: east has switched to a root of its own while west, which never heard of it, became the authority. What
// east shows goes on being taken, and it finds back.
func TestOtherAuthority(t *testing.T) {
	f := &federation{t: t, clock: new(atomic.Int64)}
	dir := t.TempDir()
	f.east = f.open(dir)
	_, err := f.east.Found(membership.FoundRequest{Cluster: "east", Federation: "fed.test", Gateways: []string{"192.0.2.1:15443"}})
	must(t, err)
	f.serve()
	west := f.join("west", t.TempDir())
	fork := f.east.Roster().Current()
	key, err := os.ReadFile(filepath.Join(dir, "trust", "root.key"))
	must(t, err)
	_, err = f.east.Authority().Rotate(rotation.Rotation{})
	must(t, err)
	must(t, f.east.Authority().Advance(f.east.Roster().Current(), nil))
	must(t, f.east.RenewNow(t.Context(), nil))

	block, _ := pem.Decode(key)
	signer, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	must(t, err)
	restored, err := document.Restore(fork, document.Key{Root: fork.Roots[0], Signer: signer.(crypto.Signer)}, "west", time.Now())
	must(t, err)
	must(t, west.Roster().Append(restored.Wire()))
	must(t, f.east.Roster().Append(restored.Wire()))
	if f.east.IsAuthority() || f.east.Issuing().Root != (mesh.RootID{}) {
		t.Errorf("east is the authority still, or issues under %v", f.east.Issuing())
	}
	f.meet("another authority, which knows nothing of the new root", f.east, west)
	f.meet("after a restart", f.open(dir), west)
}
