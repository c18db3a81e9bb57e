//go:build integration

package federation

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rotation"
)

// guarded is a federation whose members hold the recovery file, and its passphrase.
func guarded(t *testing.T, names ...mesh.ClusterName) ([]*cluster, string) {
	t.Helper()
	all := federation(t, names...)
	made, err := all[0].core.Membership().Authority().RenewRecovery("")
	if err != nil {
		t.Fatal(err)
	}
	keep(all)
	return all, made.Passphrase
}

// keep waits until everybody holds the recovery file that the document of the first one names.
func keep(all []*cluster) {
	all[0].t.Helper()
	for _, c := range all {
		c.until("the recovery file", func() bool {
			d := all[0].core.Membership().Roster().Current()
			return c.core.Membership().RecoveryHeld() == d.Notes.Recovery
		})
	}
}

func (c *cluster) restore(r RestoreRequest) (*Restored, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 20*time.Second)
	defer cancel()
	return c.core.Restore(ctx, r)
}

// pause begins a rotation that stays in a phase, and waits until everybody knows. Retire and rollback have no pause: a proxy of
// the last cluster holds them up, which release ends.
func pause(t *testing.T, all []*cluster, phase rotation.Phase) (begun *rotation.Rotation, release func()) {
	t.Helper()
	until := func(phase rotation.Phase) {
		t.Helper()
		for _, c := range all {
			c.until("phase "+phase.String(), func() bool { return c.core.Membership().Roster().Current().Order().Phase() == phase })
		}
	}
	last := all[len(all)-1]
	proxies := func(p rotation.Proxies) {
		last.mu.Lock()
		last.proxies = p
		last.mu.Unlock()
		last.changed.Ring()
	}
	r := rotation.Rotation{PauseAfter: phase}
	if phase == rotation.Retire || phase == rotation.Rollback {
		r.PauseAfter = rotation.Soak
	}
	if phase == rotation.Canary {
		r.Canaries = []mesh.ClusterName{"north"}
	}
	begun, err := all[0].core.Rotate(r)
	if err != nil {
		t.Fatal(err)
	}
	until(r.PauseAfter)
	switch phase {
	case rotation.Retire:
		proxies(rotation.Proxies{Total: 1, Reissued: 1, Drained: 1})
		err = all[0].core.Resume(time.Time{})
	case rotation.Rollback:
		proxies(rotation.Proxies{Total: 1, Acked: 1, Reissued: 1})
		err = all[0].core.Abort()
	}
	if err != nil {
		t.Fatal(err)
	}
	until(phase)
	keep(all)
	return begun, func() { proxies(rotation.Proxies{}) }
}

// TestRestore: the authority is lost with all it had, in each phase of a rotation. Another member takes its place, ends the
// rotation without it, and admits a new member.
func TestRestore(t *testing.T) {
	for _, phase := range []rotation.Phase{rotation.Idle, rotation.Distribute, rotation.Canary, rotation.Switch, rotation.Soak, rotation.Retire, rotation.Rollback} {
		t.Run(phase.String(), func(t *testing.T) {
			t.Parallel()
			all, passphrase := guarded(t, "east", "west", "north")
			east, west, north := all[0], all[1], all[2]
			var begun *rotation.Rotation
			release := func() {}
			if phase != rotation.Idle {
				begun, release = pause(t, all, phase)
			}
			if _, err := west.restore(RestoreRequest{Passphrase: passphrase}); hint.CodeOf(err) != "authority_alive" {
				t.Fatalf("restored while the authority lives: %v", err)
			}
			before := west.core.Membership().Roster().Current()
			east.stop()
			west.until("that east is gone", func() bool {
				return !slices.ContainsFunc(west.core.subscriber.Status(), func(p streams.PeerStatus) bool { return p.Cluster == "east" && p.Connected })
			})
			if err := os.RemoveAll(east.dir); err != nil {
				t.Fatal(err)
			}
			if _, err := west.restore(RestoreRequest{Passphrase: "guess"}); hint.CodeOf(err) != "wrong_passphrase" {
				t.Errorf("a wrong passphrase: %v", err)
			}
			if now := west.core.Membership().Roster().Current(); now != before || len(rootKeys(t, west)) > 0 {
				t.Errorf("failures have changed something: document %s, keys %v", now.Version, rootKeys(t, west))
			}
			start := time.Now()
			got, err := west.restore(RestoreRequest{Passphrase: passphrase})
			if err != nil {
				t.Fatal(err)
			}
			if got.Document.Version.Term != 2 || got.Document.Authority().Name != "west" || got.Document.Order().Phase() != phase || len(got.Heard) != 1 || got.Unheard[0] != "east" {
				t.Errorf("restored %s in phase %s, heard %v, not %v", got.Document.Version, got.Document.Order().Phase(), got.Heard, got.Unheard)
			}
			release()
			if begun != nil {
				goOn(t, west, north, begun, phase)
			}
			admit(t, west, north)
			if phase == rotation.Idle {
				t.Logf("figure: the authority restored elsewhere, and a new cluster joined: %v", time.Since(start).Round(time.Millisecond))
			}
		})
	}
}

// goOn ends a rotation at a restored authority, which cannot undo it: nobody knows how far the old one was.
func goOn(t *testing.T, west, north *cluster, begun *rotation.Rotation, phase rotation.Phase) {
	t.Helper()
	want := begun.To
	if phase == rotation.Rollback {
		want = begun.From
	} else if err := west.core.Abort(); phase != rotation.Retire && hint.CodeOf(err) != "members_unheard" {
		t.Errorf("undone while east was not heard: %v", err)
	}
	if phase != rotation.Retire { // there nobody waits for who is away, and it may have ended already
		// What east had issued may be in use until it is left behind.
		if err := west.core.Resume(time.Now().Add(time.Second)); err != nil {
			t.Fatal(err)
		}
	}
	over(t, []*cluster{west, north}, begun.ID)
	if root := north.core.Membership().Issuing().Root; root != want {
		t.Errorf("north issues under root %s, want %s", root, want)
	}
}

// admit has a new cluster join at a restored authority.
func admit(t *testing.T, authority, member *cluster) {
	t.Helper()
	token, _, err := authority.core.Membership().CreateToken(join.Grant{Cluster: "c4", Namespaces: []string{"shop"}})
	if err != nil {
		t.Fatal(err)
	}
	c4 := start(t)
	c4.until("its first state", func() bool { return c4.synced[mesh.SourceTrust] && c4.synced[mesh.SourceRemote] })
	if _, err := c4.core.Membership().Join(t.Context(), membership.JoinRequest{Token: token, Gateways: []string{c4.gateway}}); err != nil {
		t.Fatal(err)
	}
	member.until("the new member", func() bool { _, ok := member.trust.Member("c4"); return ok })
	keep([]*cluster{authority, member, c4})
}

// TestRestoredBehind: a file from before a rotation restores the authority, but not the new root. The rotation waits until the
// old authority is heard, and can then only be undone.
func TestRestoredBehind(t *testing.T) {
	all, passphrase := guarded(t, "east", "west", "north")
	east, west := all[0], all[1]
	file, err := os.ReadFile(filepath.Join(west.dir, "trust", membership.RecoveryFile))
	if err != nil {
		t.Fatal(err)
	}
	begun, _ := pause(t, all, rotation.Distribute)
	east.stop()
	if _, err := west.restore(RestoreRequest{File: file, Passphrase: passphrase, ForwardOnly: true}); hint.CodeOf(err) != "recovery_too_old" {
		t.Errorf("restored to go forward to a root whose key is lost: %v", err)
	}
	if _, err := west.restore(RestoreRequest{File: file, Passphrase: passphrase}); err != nil {
		t.Fatal(err)
	}
	if err := west.core.Resume(time.Time{}); err != nil {
		t.Fatal(err)
	}
	if gate := west.core.Gate(time.Now()); gate.Open || gate.Waiting[len(gate.Waiting)-1].Reason != rotation.Recovery {
		t.Errorf("gate %+v, want it to wait for a key that is lost", gate)
	}
	if err := west.core.Abort(); hint.CodeOf(err) != "members_unheard" {
		t.Errorf("undone while east was not heard: %v", err)
	}
	east = startIn(t, east.dir, east.gateway)
	east.until("its end as the authority", func() bool { return len(rootKeys(t, east)) == 0 })
	west.until("everybody's report", func() bool { return west.core.authority.Undoable(time.Now()) == nil })
	if err := west.core.Abort(); err != nil {
		t.Fatal(err)
	}
	if d := west.core.Membership().Roster().Current(); d.Rotation != nil || d.Order().Signer() != begun.From {
		t.Errorf("root %s signs, want the old one", d.Order().Signer())
	}
	if _, err := east.restore(RestoreRequest{Passphrase: passphrase}); hint.CodeOf(err) != "authority_alive" {
		t.Errorf("the old authority takes over again while the new one lives: %v", err)
	}
}

func rootKeys(t *testing.T, c *cluster) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(c.dir, "trust", "root*.key"))
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// TestRestoredTwice: two members restore the authority at once, cut from each other, and the old one goes on as well. When
// they meet, all follow one of them, and the others give up what only the authority may have.
func TestRestoredTwice(t *testing.T) {
	all, passphrase := guarded(t, "east", "west", "north")
	east, west, north := all[0], all[1], all[2]
	began, _ := pause(t, all, rotation.Distribute)
	for _, c := range all {
		c.stop()
	}
	lone := func(c *cluster, act func(*cluster)) {
		t.Helper()
		one := startIn(t, c.dir, c.gateway)
		act(one)
		one.stop()
	}
	restore := func(c *cluster) {
		t.Helper()
		if _, err := c.core.Restore(shortly(t), RestoreRequest{Passphrase: passphrase}); hint.CodeOf(err) != "timeout" {
			t.Errorf("restored though nobody was asked: %v", err)
		}
		if _, err := c.restore(RestoreRequest{Passphrase: passphrase, ForwardOnly: true}); err != nil {
			t.Fatal(err)
		}
	}
	lone(west, restore)
	lone(north, restore)
	lone(east, func(c *cluster) {
		if _, _, err := c.core.Membership().CreateToken(join.Grant{Cluster: "c4", Namespaces: []string{"shop"}}); err != nil {
			t.Fatal(err)
		}
		if err := c.core.Abort(); err != nil {
			t.Fatal(err)
		}
	})
	east, west, north = startIn(t, east.dir, east.gateway), startIn(t, west.dir, west.gateway), startIn(t, north.dir, north.gateway)
	all = []*cluster{west, north, east}
	origin := func(c *cluster) [32]byte { return c.core.Membership().Roster().Origin() }
	for _, c := range all {
		c.until("one truth", func() bool {
			return c.trust != nil && c.trust.Term == 2 && origin(west) == origin(north) && origin(west) == origin(east)
		})
	}
	if west.core.Membership().Authority() == nil {
		all[0], all[1] = north, west
	}
	for _, c := range all[1:] {
		c.until("the end of its keys", func() bool { return len(rootKeys(t, c)) == 0 })
		c.until("the end of its tokens", func() bool {
			return !slices.ContainsFunc(c.core.Membership().Tokens().List(), func(token join.Info) bool { return token.State == "open" })
		})
	}
	if dropped, err := east.core.Dropped(); err != nil || len(dropped) == 0 || !contains(dropped[0].Change, "root CA rotation ended") {
		t.Errorf("east keeps %+v aside (%v), want the end of the rotation", dropped, err)
	}
	if alarms := east.core.Alarms(); len(alarms) != 1 || !contains(alarms[0].Message, "root CA rotation ended") {
		t.Errorf("east's alarms: %+v, want that about what was dropped", alarms)
	}
	if err := all[0].core.Abort(); hint.CodeOf(err) != "members_unheard" && hint.CodeOf(err) != rotation.CodeTooLate {
		t.Errorf("undone though it was restored to go forward only: %v", err)
	}
	if err := all[0].core.Resume(time.Time{}); err != nil {
		t.Fatal(err)
	}
	over(t, all, began.ID)
	for _, c := range all {
		c.until("the same audit log", func() bool { return c.core.Audit().Head() == all[0].core.Audit().Head() })
		if _, err := c.core.Audit().Verify(); err != nil {
			t.Error(err)
		}
	}
}

// shortly is less than it takes to find out that somebody cannot be asked, and more than it takes to ask.
func shortly(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// TestNotHeld: no rotation begins, or goes on, after which nobody could replace the authority. A backup is enough.
func TestNotHeld(t *testing.T) {
	t.Run("a federation of one", func(t *testing.T) {
		east := federation(t, "east")[0]
		refused(t, east, "a backup")
		put(t, east)
		turn(t, east)
		refused(t, east, "another backup")
	})
	t.Run("a passphrase of a person's", func(t *testing.T) {
		all := federation(t, "east", "west")
		if _, err := all[0].core.Membership().Authority().RenewRecovery("correct horse"); err != nil {
			t.Fatal(err)
		}
		refused(t, all[0], "a backup")
		backup := put(t, all[0])
		turn(t, all...)
		if held := all[1].core.Membership().RecoveryHeld(); held == all[0].core.Membership().RecoveryHeld() {
			t.Error("a member was given a file that can be guessed")
		}
		all[0].stop()
		// The time includes scrypt for a user's passphrase, which is slow with the race detector.
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		if _, err := all[1].core.Restore(ctx, RestoreRequest{File: backup.File, Passphrase: "correct horse"}); err != nil {
			t.Errorf("the backup from before the rotation does not restore what came of it: %v", err)
		}
	})
}

func refused(t *testing.T, c *cluster, without string) {
	t.Helper()
	before := c.core.Membership().Roster().Current()
	if _, err := c.core.Rotate(rotation.Rotation{}); hint.CodeOf(err) != membership.CodeNotHeld || c.core.Membership().Roster().Current() != before {
		t.Errorf("rotated without %s: %v", without, err)
	}
}

// put makes a backup and puts it away.
func put(t *testing.T, c *cluster) *membership.Backup {
	t.Helper()
	b, err := c.core.Backup()
	if err == nil {
		err = c.core.PutAway(b.Hash[:])
	}
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func turn(t *testing.T, all ...*cluster) {
	t.Helper()
	begun, err := all[0].core.Rotate(rotation.Rotation{})
	if err == nil {
		err = all[0].core.AwaitHolder(t.Context(), begun)
	}
	if err != nil {
		t.Fatal(err)
	}
	over(t, all, begun.ID)
}
