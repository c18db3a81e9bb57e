//go:build integration

package federation

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/gateways/addresses"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/rotation"
)

func simImportsNothing(int) []int { return nil }

// moveTo restarts a member at a new address.
func (s *simulation) moveTo(m *simMember, address string) {
	m.crash()
	m.gateway = netip.MustParseAddrPort(address)
	m.start()
	s.check(m.core.Move(s.t.Context(), addresses.Strings(m.gateways())))
}

// replaceAuthority crashes the authority, and restores it on another member.
func (s *simulation) replaceAuthority(successor *simMember) {
	s.lead.crash()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	_, err := successor.core.Restore(ctx, RestoreRequest{Passphrase: s.passphrase})
	s.check(err)
	s.lead = successor
}

// followed fails unless every running member has the authority's document within a fake time, and reports to it.
func (s *simulation) followed(limit time.Duration) {
	s.t.Helper()
	s.within(limit, "every member follows "+string(s.lead.name), func() bool {
		behind := slices.ContainsFunc(s.running(), func(m *simMember) bool { return s.oldDocument(m) != "" })
		return !behind && len(s.lead.core.Reports()) == len(s.running())
	})
}

func TestSpokesFollowTheOnlyHubToANewAddress(t *testing.T) {
	simulateShape(t, simShape{size: 7, hubs: true, sparseAbove: 1, exporters: simImportsNothing}, func(s *simulation) {
		s.evict(s.members[1]).crash()
		s.followed(time.Minute)
		s.moveTo(s.lead, "10.0.0.2:15443")
		s.followed(20 * time.Second)
	})
}

func TestMemberFollowsAfterMissedRotationAndMove(t *testing.T) {
	simulateShape(t, simShape{size: 3, exporters: simImportsNothing}, func(s *simulation) {
		offline := s.members[2]
		offline.crash()
		_, err := s.lead.core.Rotate(rotation.Rotation{Deadline: time.Now().Add(5 * time.Second)})
		s.check(err)
		s.within(time.Minute, "the end of the rotation", func() bool { return s.authority().Roster().Current().Rotation == nil })
		s.evict(s.members[1]).crash() // it was needed to hold the new root CA
		s.moveTo(s.lead, "10.0.0.2:15443")
		time.Sleep(followWithin + time.Second)
		named := func(c Check) bool {
			return c.ID == "followers" && c.Status == health.Warn && strings.Contains(c.Message, string(offline.name))
		}
		if checks := s.lead.core.Checks(); !slices.ContainsFunc(checks, named) {
			s.t.Errorf("no check names %s: %+v", offline.name, checks)
		}
		offline.start()
		s.followed(30 * time.Second)
		s.converge("the return")
		if checks := s.lead.core.Checks(); slices.ContainsFunc(checks, named) {
			s.t.Errorf("a check still names %s: %+v", offline.name, checks)
		}
		if core := s.lead.core; core.tunnel.Offer(s.t.Context(), core.dialer, offline.name) == nil {
			s.t.Error("a member that follows the authority accepts an unauthenticated offer")
		}
	})
}

func TestMoveThatARestoreDiscardsIsRepeated(t *testing.T) {
	simulateShape(t, simShape{size: 3, exporters: simImportsNothing}, func(s *simulation) {
		mover, others := s.lead, s.members[1:]
		for _, m := range others {
			m.crash()
		}
		s.moveTo(mover, "10.0.0.2:15443")
		mover.crash()
		for _, m := range others {
			m.start()
		}
		s.replaceAuthority(others[0])
		mover.start()
		s.converge("the return of the former authority")
	})
}

// The member's only route to the restored authority is the connection that the authority opens.
func TestMemberFollowsARestoredAuthorityThatItCannotDial(t *testing.T) {
	simulateShape(t, simShape{size: 7, hubs: true, sparseAbove: 1, exporters: simImportsNothing}, func(s *simulation) {
		hub := s.members[1]
		for _, spoke := range s.members[3:] {
			spoke.crash()
			spoke.barred = hub
			spoke.start()
		}
		time.Sleep(time.Minute)
		s.replaceAuthority(hub)
		s.followed(30 * time.Second)
		for range 60 { // the streams stay
			time.Sleep(time.Second)
			s.followed(0)
		}
	})
}

// simSpokeEviction returns how long an eviction takes to reach all spokes of two hubs, right after the second hub has replaced
// the first as the authority. The spokes import only from the first, and half of them can only dial out.
func simSpokeEviction(t *testing.T, size, sparseAbove int) (took time.Duration) {
	firstHub := func(member int) []int { return []int{0}[:min(member, 1)] }
	simulateShape(t, simShape{size: size, hubs: true, dialOut: true, sparseAbove: sparseAbove, exporters: firstHub}, func(s *simulation) {
		time.Sleep(20 * time.Second) // the spokes find out whom they cannot reach
		s.replaceAuthority(s.members[1])
		evicted := s.evict(s.members[size-1])
		others := slices.DeleteFunc(s.running(), func(m *simMember) bool { return m == evicted })
		took = slices.Max(s.await("an eviction", others, 100*time.Millisecond, s.oldDocument))
	})
	return took
}
