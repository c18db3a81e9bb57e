//go:build integration

package federation

import (
	"fmt"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/rotation"
)

// federation founds one and has the others join, each exporting a service.
func federation(t *testing.T, names ...mesh.ClusterName) []*cluster {
	t.Helper()
	var all []*cluster
	for i, name := range names {
		c := start(t)
		c.until("its first state", func() bool { return c.synced[mesh.SourceTrust] && c.synced[mesh.SourceRemote] })
		if all = append(all, c); i == 0 {
			if _, err := c.core.Membership().Found(membership.FoundRequest{Cluster: name, Federation: "fed.test", Gateways: []string{c.gateway}}); err != nil {
				t.Fatal(err)
			}
		} else {
			token, _, err := all[0].core.Membership().CreateToken(join.Grant{Cluster: name, Namespaces: []string{"shop"}})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := c.core.Membership().Join(t.Context(), membership.JoinRequest{Token: token, Gateways: []string{c.gateway}}); err != nil {
				t.Fatal(err)
			}
		}
		c.export(stand(exporting(), 1))
	}
	for _, c := range all {
		c.until("the catalogues of the others", func() bool { return len(c.remote) == len(names)-1 })
	}
	return all
}

// over waits until a rotation has ended, in the eyes of every cluster.
func over(t *testing.T, all []*cluster, id string) *Course {
	t.Helper()
	var course *Course
	all[0].until("the end of the rotation", func() bool {
		course = all[0].core.Course()
		return course != nil && course.ID == id && course.Over
	})
	last := all[0].core.Membership().Roster().Current()
	for _, c := range all {
		c.until("the last document", func() bool { return c.trust.Seq == last.Version.Seq })
	}
	return course
}

// TestRotation: three control planes go from root to root, and nobody loses a catalogue.
func TestRotation(t *testing.T) {
	all := federation(t, "east", "west", "north")
	for round := range 3 {
		before := all[0].core.Membership().Roster().Current()
		r := rotation.Rotation{}
		if round == 1 {
			r.Canaries = []mesh.ClusterName{"north"}
		}
		begun, err := all[0].core.Membership().Authority().Rotate(r)
		if err != nil {
			t.Fatal(err)
		}
		course := over(t, all, begun.ID)
		after := all[0].core.Membership().Roster().Current()
		if n := after.Version.Seq - before.Version.Seq; n != uint64(len(course.Phases)+1) || n > 6 {
			t.Errorf("%d documents for %+v, want one a phase and 6 at most", n, course.Phases)
		}
		for _, c := range all {
			self, _ := c.core.Membership().Self()
			if got := c.core.Membership().Issuing(); got.Root != begun.To || got.Epoch != uint64(round+1) {
				t.Errorf("%s issues under %+v, want root %s in epoch %d", self, got, begun.To, round+1)
			}
			if len(c.withdrawn) > 0 {
				t.Errorf("%s lost the catalogues of %s", self, c.withdrawn)
			}
			c.until("every stream", func() bool { return len(c.core.Reports()) >= 1 })
		}
	}
}

// TestRotationWaits: a proxy that has not acknowledged holds the phase up, is named, and lets go.
func TestRotationWaits(t *testing.T) {
	all := federation(t, "east", "west")
	west := all[1]
	behind := func(p rotation.Proxies) {
		west.mu.Lock()
		west.proxies = p
		west.mu.Unlock()
		west.changed.Ring()
	}
	behind(rotation.Proxies{Total: 2, Acked: 1, Reissued: 2, Drained: 1, Laggards: []rotation.Laggard{{Proxy: "shop/slow", Reason: rotation.NotAcked}}})
	begun, err := all[0].core.Membership().Authority().Rotate(rotation.Rotation{})
	if err != nil {
		t.Fatal(err)
	}
	var gate rotation.Gate
	all[0].until("a report", func() bool {
		gate = all[0].core.Gate(time.Now())
		return len(gate.Waiting) > 0 && gate.Waiting[0].Proxy == "shop/slow"
	})
	if gate.Name != "G1" || gate.Open || gate.Waiting[0].Cluster != "west" {
		t.Errorf("waiting for %+v", gate)
	}
	behind(rotation.Proxies{Total: 2, Acked: 2, Reissued: 1, Drained: 2, Laggards: []rotation.Laggard{{Proxy: "shop/slow", Reason: rotation.OldLeaf}}})
	for i, c := range all { // every key is another now, and gossip is signed by it
		c.until("what the other says of the document", func() bool {
			other := c.core.Members()
			return c.core.Membership().Issuing().Root == begun.To && len(other) == 1 && other[0].Said.Seq == all[1-i].core.Membership().Trust().Seq
		})
	}
	behind(rotation.Proxies{Total: 2, Acked: 2, Reissued: 2, Drained: 2})
	if course := over(t, all, begun.ID); course.Undone || fmt.Sprint(course.Phases[0].Phase) != "distribute" {
		t.Errorf("it went %+v", course)
	}
}

// TestVerify: every pair shakes hands, in the middle of a rotation too, and one that does not exist is no member.
func TestVerify(t *testing.T) {
	all := federation(t, "east", "west")
	if _, err := all[0].core.Membership().Authority().Rotate(rotation.Rotation{PauseAfter: rotation.Switch}); err != nil {
		t.Fatal(err)
	}
	all[0].until("the pause", func() bool {
		d := all[0].core.Membership().Roster().Current()
		return d.Order().Paused(all[0].core.Gate(time.Now()))
	})
	all[1].until("the authority's log", func() bool { return all[1].core.Audit().Head() == all[0].core.Audit().Head() })
	for _, c := range all {
		checks, pairs, err := c.core.Verify(t.Context(), nil)
		if err != nil || len(pairs) != 1 || pairs[0].Err != nil {
			t.Errorf("pairs %+v, %v", pairs, err)
		}
		if pairs := c.core.VerifyGateways(t.Context()); len(pairs) != 1 || pairs[0].Err != nil {
			t.Errorf("pairs by gateway: %+v", pairs)
		}
		for _, check := range checks {
			if check.Status != health.OK {
				t.Errorf("%+v", check)
			}
		}
	}
	if _, _, err := all[0].core.Verify(t.Context(), []mesh.ClusterName{"south"}); hint.CodeOf(err) != "not_a_member" {
		t.Errorf("south: %v", err)
	}
}
