//go:build integration

package federation

import (
	"crypto"
	"crypto/tls"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/peer/joinpb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/rotation"
)

// rotated rotates the root of all[0] to the end, followed by those of all that run. Nobody waits for others.
func rotated(t *testing.T, forced bool, all ...*cluster) {
	t.Helper()
	m := all[0].core.Membership()
	r := rotation.Rotation{Forced: forced}
	if forced {
		r.Deadline = time.Now().Add(time.Hour)
	}
	begun, err := m.Authority().Rotate(r)
	if err != nil {
		t.Fatal(err)
	}
	for d := m.Roster().Current(); ; d = m.Roster().Current() {
		for _, c := range all {
			c.until(fmt.Sprintf("document %s", d.Version), func() bool {
				at := c.core.Membership().Roster().Current()
				if at.Version.Compare(d.Version) < 0 {
					return false
				}
				self, _ := c.core.Membership().Self()
				signer, _ := at.Order().Issuer(self)
				return c.core.Membership().Issuing().Root == signer
			})
		}
		if d.Rotation == nil {
			break
		}
		if err := m.Authority().Advance(d, nextKeysOf(t, all)); err != nil {
			t.Fatal(err)
		}
	}
	if got := m.Roster().Current().Order().Signer(); got != begun.To {
		t.Fatalf("root %s signs, want %s", got, begun.To)
	}
}

// nextKeysOf is what these would report.
func nextKeysOf(t *testing.T, all []*cluster) map[mesh.ClusterName][32]byte {
	t.Helper()
	keys := map[mesh.ClusterName][32]byte{}
	for _, c := range all {
		self, _ := c.core.Membership().Self()
		key, err := c.core.Membership().NextIntermediateKey()
		if err != nil {
			t.Fatal(err)
		}
		if key != [32]byte{} {
			keys[self] = key
		}
	}
	return keys
}

// wake starts a control plane again that was stopped.
func (c *cluster) wake() *cluster {
	c.t.Helper()
	again := startIn(c.t, c.dir, c.gateway)
	again.export(stand(exporting(), 1))
	return again
}

// connected reports whether any catalogue stream is up.
func (c *cluster) connected() bool {
	return slices.ContainsFunc(c.core.Streams(), func(p streams.PeerStatus) bool { return p.Connected })
}

// together waits until each has the catalogues of all others.
func together(all ...*cluster) {
	for _, c := range all {
		c.until("the catalogues of the others", func() bool {
			n := 0
			for _, catalogue := range c.remote {
				if catalogue != nil && catalogue.Reachable && len(catalogue.Services) > 0 {
					n++
				}
			}
			return n == len(all)-1
		})
	}
}

// TestSleeper: a member that was away while the root was rotated, once or often, is back by itself.
func TestSleeper(t *testing.T) {
	all := federation(t, "east", "west", "north")
	east, west, north := all[0], all[1], all[2]
	for _, rounds := range []int{1, 2, 10} {
		west.stop()
		for range rounds {
			rotated(t, false, east, north)
		}
		began := time.Now()
		west = west.wake()
		together(east, west, north)
		took := time.Since(began)
		t.Logf("figure: a cluster that slept through %d rotations is back: %v", rounds, took.Round(time.Millisecond))
		issuing, signer := west.core.Membership().Issuing(), east.core.Membership().Roster().Current().Order().Signer()
		if issuing.Root != signer || issuing.Root == (mesh.RootID{}) {
			t.Errorf("%d rotations: west issues under root %s, want %s", rounds, issuing.Root, signer)
		}
		if check := west.check("certificate"); check.Status != health.OK {
			t.Errorf("%d rotations: %+v", rounds, check)
		}
	}
}

// TestCutOff: the same for one that ran on behind a network that was down, which is no reason to ask anybody for anything.
func TestCutOff(t *testing.T) {
	east, west := start(t), start(t)
	doors := []*door{newDoor(t, east.gateway), newDoor(t, west.gateway)}
	if _, err := east.core.Membership().Found(membership.FoundRequest{Cluster: "east", Federation: "fed.test", Gateways: []string{doors[0].address()}}); err != nil {
		t.Fatal(err)
	}
	token, _, err := east.core.Membership().CreateToken(join.Grant{Cluster: "west", Namespaces: []string{"shop"}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := west.core.Membership().Join(t.Context(), membership.JoinRequest{Token: token, Gateways: []string{doors[1].address()}}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []*cluster{east, west} {
		c.export(stand(exporting(), 1))
	}
	together(east, west)
	for _, d := range doors {
		d.set(true)
	}
	rotated(t, false, east)
	west.until("the end of its stream", func() bool { return !west.connected() })
	if check := west.check("certificate"); check.Status != health.OK {
		t.Errorf("a network that is down is taken for a certificate that is refused: %+v", check)
	}
	began := time.Now()
	for _, d := range doors {
		d.set(false)
	}
	together(east, west)
	t.Logf("back in %v", time.Since(began).Round(time.Millisecond))
}

// TestSleeperWithoutAuthority: any member has the documents; the authority alone renews, as soon as it is there.
func TestSleeperWithoutAuthority(t *testing.T) {
	all := federation(t, "east", "west", "north")
	east, west, north := all[0], all[1], all[2]
	west.stop()
	rotated(t, false, east, north)
	last := east.core.Membership().Roster().Current()
	east.stop()
	west = west.wake()
	west.until("the documents", func() bool { return west.core.Membership().Roster().Current().Hash == last.Hash })
	if issuing := west.core.Membership().Issuing(); issuing.Root != (mesh.RootID{}) {
		t.Errorf("west issues under %+v without the authority", issuing)
	}
	if check := west.check("certificate"); check.Status != health.Warn || !contains(check.Hint, "east") {
		t.Errorf("check = %+v, want a warning that names the authority", check)
	}
	began := time.Now()
	east = east.wake()
	together(east, west, north)
	t.Logf("back %v after the authority", time.Since(began).Round(time.Millisecond))
}

// TestAsleepTogether: two that slept take each other, and yet find out that the others went on.
func TestAsleepTogether(t *testing.T) {
	all := federation(t, "east", "west", "north")
	east, west, north := all[0], all[1], all[2]
	west.stop()
	north.stop()
	rotated(t, false, east)
	east.stop()
	west, north = west.wake(), north.wake()
	together(west, north)
	together(east.wake(), west, north)
}

// TestHalfAsleep: one that fell asleep in the middle of a rotation knows the new root, but has nothing by it: it takes the
// others' certificates, and they do not take its own.
func TestHalfAsleep(t *testing.T) {
	all := federation(t, "east", "west")
	east, west := all[0], all[1]
	if _, err := east.core.Membership().Authority().Rotate(rotation.Rotation{PauseAfter: rotation.Distribute}); err != nil {
		t.Fatal(err)
	}
	west.until("both roots", func() bool { return len(west.core.Membership().Roster().Current().Roots) == 2 })
	west.stop()
	authority := east.core.Membership()
	for d := authority.Roster().Current(); d.Rotation != nil; d = authority.Roster().Current() {
		if err := authority.Authority().Advance(d, nil); err != nil {
			t.Fatal(err)
		}
	}
	together(east, west.wake())
}

// TestHalfAsleepForced: one that fell asleep after it had told its next key does not know those of the others. As long as the old
// root is there it finds out, and is back with the new key.
func TestHalfAsleepForced(t *testing.T) {
	all := federation(t, "east", "west", "north")
	east, west, north := all[0], all[1], all[2]
	authority := east.core.Membership()
	// The authority leads the rotation, too. A proxy that never follows has it stay where the old root is there: without that there is no
	// way back.
	east.mu.Lock()
	east.proxies = rotation.Proxies{Total: 1}
	east.mu.Unlock()
	east.changed.Ring()
	east.until("its proxy in its report", func() bool {
		own := east.core.Reports()["east"].Report
		return own != nil && own.Proxies.Total == 1
	})
	if _, err := authority.Authority().Rotate(rotation.Rotation{Forced: true, Deadline: time.Now().Add(time.Hour)}); err != nil {
		t.Fatal(err)
	}
	both := func(c *cluster) {
		c.until("both roots", func() bool { return len(c.core.Membership().Roster().Current().Roots) == 2 })
	}
	both(west)
	both(north)
	keys := nextKeysOf(t, all)
	west.stop()
	for d := authority.Roster().Current(); d.Order().Phase() != rotation.Switch; d = authority.Roster().Current() {
		if err := authority.Authority().Advance(d, keys); err != nil {
			t.Fatal(err)
		}
	}
	to := authority.Roster().Current().Rotation.To
	for _, c := range []*cluster{east, north} {
		c.until("the new root", func() bool { return c.core.Membership().Issuing().Root == to })
	}
	west = west.wake()
	together(east, west, north)
	west.until("the new root", func() bool { return west.core.Membership().Issuing().Root == to })
	if got, err := ca.KeyHash(west.core.Membership().Issuer().Signer.Public()); err != nil || got != keys["west"] {
		t.Errorf("west is back with another key than the one it has told: %v", err)
	}
}

// cutOff waits until a cluster knows that it has no way back, and returns what it says.
func (c *cluster) cutOff() (check Check) {
	c.t.Helper()
	c.until("that it has no way back", func() bool {
		check = c.check("certificate")
		return check.Status == health.Fail
	})
	return check
}

// TestTainted: nobody is let in by a root that may be in other hands. The member says so, and a token brings it back.
func TestTainted(t *testing.T) {
	all := federation(t, "east", "west", "north")
	east, west, north := all[0], all[1], all[2]
	west.stop()
	rotated(t, true, east, north)
	west = west.wake()
	before := west.core.Membership().Roster().Current().Version
	if check := west.cutOff(); !contains(check.Hint, "authority cluster (east): isthmus cluster token create west --rejoin") {
		t.Errorf("check = %+v, want the command that helps", check)
	}
	if now := west.core.Membership().Roster().Current().Version; now != before {
		t.Errorf("it has got document %s", now)
	}
	token, _, err := east.core.Membership().CreateToken(join.Grant{Cluster: "west", Rejoin: true})
	if err != nil {
		t.Fatal(err)
	}
	was, _ := east.core.Membership().Roster().Current().Member("west")
	result, err := west.core.Membership().Join(t.Context(), membership.JoinRequest{Token: token})
	if err != nil || !result.Rejoined {
		t.Fatalf("%+v, %v", result, err)
	}
	together(east, west, north)
	now, _ := east.core.Membership().Roster().Current().Member("west")
	if now.Incarnation != was.Incarnation || len(now.Gateways) != 1 || now.Gateways[0] != was.Gateways[0] {
		t.Errorf("it came back as %+v, was %+v", now, was)
	}
	east.stop()
	north.stop()
	west.until("the end of its streams", func() bool { return !west.connected() })
	if check := west.check("certificate"); check.Status != health.OK {
		t.Errorf("it was back, and now that nobody answers: %+v", check)
	}
}

// TestThrownOut: who is no member any more gets nothing, and no token for its name.
func TestThrownOut(t *testing.T) {
	all := federation(t, "east", "west")
	east, west := all[0], all[1]
	west.stop()
	if _, err := east.core.Membership().Authority().Leave(t.Context(), "west"); err != nil {
		t.Fatal(err)
	}
	rotated(t, false, east)
	west = west.wake()
	before := west.core.Membership().Roster().Current().Version
	west.cutOff()
	if now := west.core.Membership().Roster().Current().Version; now != before {
		t.Errorf("it has got document %s", now)
	}
}

// TestStolenLeaf: a certificate of a control plane that somebody has taken before a rotation is good for documents, and they are
// no secret. It is good for nothing else, and not for long.
func TestStolenLeaf(t *testing.T) {
	all := federation(t, "east", "west")
	east, west := all[0], all[1]
	stolen, err := west.core.Membership().Certificate(mesh.PathFederation)
	if err != nil {
		t.Fatal(err)
	}
	rotated(t, false, east, west)
	trust := west.core.Membership()
	thief := &tunnel.Dialer{Trust: trust.Trust, Verifier: trust.Verifier, Certificate: func() (*tls.Certificate, error) { return stolen, nil }}
	for _, protocol := range []string{mesh.ALPNSync, mesh.ALPNGossip} {
		conn, err := thief.Dial(t.Context(), "east", protocol)
		if err == nil {
			_, err = conn.Read(make([]byte, 1)) // in TLS 1.3 the server's refusal comes after the client's handshake
			conn.Close()
		}
		if err == nil {
			t.Errorf("%s: let in", protocol)
		}
	}
	client := func() peerrpc.CatchUpClient {
		conn, err := thief.DialAnyone(t.Context(), "east")
		if err != nil {
			t.Fatal(err)
		}
		c, err := tunnel.Client(conn)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return peerrpc.NewCatchUpClient(c)
	}
	own, err := ca.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	for why, key := range map[string]crypto.Signer{"a key of its own": own, "the key of the leaf": stolen.PrivateKey.(crypto.Signer)} {
		csr, err := ca.RequestFor(key)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := client().Renew(t.Context(), &joinpb.RenewRequest{Csr: csr}); status.Code(err) != codes.PermissionDenied {
			t.Errorf("an intermediate for %s: %v", why, err)
		}
	}
	got, last := 0, error(nil)
	for range 30 {
		stream, err := client().Missed(t.Context(), &joinpb.MissedRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		if last = err; err != nil {
			break
		}
		got++
	}
	if got == 0 || status.Code(last) != codes.ResourceExhausted {
		t.Errorf("%d answers, then %v; want a few, then an end", got, last)
	}
	// The member itself does not notice.
	csr, err := ca.RequestFor(trust.Issuer().Signer)
	if err == nil {
		_, err = west.core.client.Renew(t.Context(), csr)
	}
	if err != nil {
		t.Errorf("the member's own renewal: %v", err)
	}
}
