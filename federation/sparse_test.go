//go:build integration

package federation

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/test/kit/fedbench"
	"isthmus.dev/isthmus/trust/rotation"
)

// TestSparseFederation checks what once relied on a stream between every two members. The steps share one federation.
func TestSparseFederation(t *testing.T) {
	simulate(t, 18, func(s *simulation) {
		time.Sleep(time.Minute + 10*time.Second) // longer than any check waits before it warns
		s.wantHealthy("the start")
		a, b := s.unconnected()
		s.listingTravels(a, b)
		s.commandsReach(a, b)
		s.outageIsNoticed(a, b)
		s.fetchIsRelayed(a, b)
		s.rotationKeepsCatalogues()
		s.authorityIsReplaced(a)
	})
}

func (m *simMember) streamOf(other *simMember) streams.PeerStatus {
	all := m.core.Streams()
	return all[slices.IndexFunc(all, func(s streams.PeerStatus) bool { return s.Cluster == other.name })]
}

func (m *simMember) catalogueOf(other *simMember) *mesh.Catalogue {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.remote[other.name]
}

// unconnected returns two members without a stream in either direction.
func (s *simulation) unconnected() (a, b *simMember) {
	for _, a := range s.members[fedbench.Hubs:] {
		for _, b := range s.members[fedbench.Hubs:] {
			if a != b && a.streamOf(b).Idle && b.streamOf(a).Idle {
				return a, b
			}
		}
	}
	s.t.Fatal("every two members have a stream")
	return nil, nil
}

// within fails unless a condition holds within a fake time.
func (s *simulation) within(limit time.Duration, what string, holds func() bool) {
	s.t.Helper()
	for end := time.Now().Add(limit); !holds(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("not within %v: %s", limit, what)
		}
	}
}

func (s *simulation) wantHealthy(after string) {
	s.t.Helper()
	for _, m := range s.running() {
		for _, check := range m.core.Checks() {
			if check.Status != health.OK {
				s.t.Errorf("after %s, %s reports %+v", after, m.name, check)
			}
		}
		if missing := m.core.publisher.Missing(); len(missing) > 0 {
			s.t.Errorf("after %s, %s has no acknowledgement from %v", after, m.name, missing)
		}
	}
}

// listingTravels checks that a new service of b reaches a, and that a change of its endpoints costs a nothing.
func (s *simulation) listingTravels(a, b *simMember) {
	before := a.catalogueOf(b).Version
	s.propagate(b, s.importers(b))
	time.Sleep(10 * time.Second)
	if c := a.catalogueOf(b); c.Version != before || c.Reachable || c.Lost || c.Stale {
		s.t.Errorf("after an endpoint change, %s holds %+v of the idle member %s, want version %v and no flag", a.name, c, b.name, before)
	}
	count := fedbench.Services(b.index) + 1
	b.export(count)
	s.within(10*time.Second, "every member lists a new service", func() bool {
		return !slices.ContainsFunc(s.members, func(m *simMember) bool { return m != b && len(m.catalogueOf(b).Services) != count })
	})
}

// commandsReach checks that commands on a cover b, and that their streams close again.
func (s *simulation) commandsReach(a, b *simMember) {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	if answers := a.core.AskRules(ctx); len(answers) != len(s.members)-1 || !answers[b.name].Unused {
		s.t.Errorf("AskRules returned %+v, want every member, and %s as unused", answers, b.name)
	}
	acknowledged, _ := a.core.DrainAcknowledged(mesh.ServiceName{}, false)
	if !acknowledged[b.name] || a.core.PreviewDrain(ctx, mesh.ServiceName{})[b.name] == nil {
		s.t.Errorf("a drain of %s waits for %s, which does not use it", a.name, b.name)
	}
	if _, missing := a.core.Trace(ctx, [16]byte{1}, nil); len(missing) > 0 {
		s.t.Errorf("a trace lacks the parts of %v", missing)
	}
	a.core.Look(ctx)
	s.within(5*time.Second, "a health summary from every member", func() bool {
		told := a.core.Telling()
		return !slices.ContainsFunc(s.members, func(m *simMember) bool { return m != a && told[m.name].Pulse == nil })
	})
	s.within(2*time.Minute, "the stream of the commands closes", func() bool { return a.streamOf(b).Idle })
	if _, listed := a.core.Telling()[b.name]; listed {
		s.t.Errorf("%s keeps an ageing health summary of %s", a.name, b.name)
	}
}

func (s *simulation) outageIsNoticed(a, b *simMember) {
	b.crash()
	s.within(2*time.Minute, "an idle member that is down is lost", func() bool { return a.catalogueOf(b).Lost })
	b.start()
	s.within(30*time.Second, "it is found again", func() bool { return !a.catalogueOf(b).Lost })
	s.converge("the restart")
	time.Sleep(15 * time.Second)
	s.wantHealthy("the restart of a member")
}

// fetchIsRelayed checks that a lists the services of b although the two cannot connect, and does not count on them.
func (s *simulation) fetchIsRelayed(a, b *simMember) {
	heal := s.network.Partition([]string{a.gateway.String()}, []string{b.gateway.String()})
	count := fedbench.Services(b.index) + 2
	b.export(count)
	s.within(time.Minute, "a relayed fetch", func() bool {
		c := a.catalogueOf(b)
		return len(c.Services) == count && c.Lost && a.streamOf(b).Unreachable
	})
	heal()
	s.within(time.Minute, "a direct fetch", func() bool { return !a.catalogueOf(b).Lost })
}

// rotationKeepsCatalogues checks that the old root CA stays until the idle members' catalogues are signed under the new one.
func (s *simulation) rotationKeepsCatalogues() {
	authority := s.members[0].core
	begun, err := s.authority().Authority().Rotate(rotation.Rotation{})
	s.check(err)
	s.within(time.Minute, "the end of the rotation", func() bool {
		for _, m := range s.members {
			for _, other := range s.members {
				if m != other && m.catalogueOf(other) == nil {
					s.t.Fatalf("during a rotation, %s has dropped the catalogue of %s", m.name, other.name)
				}
			}
		}
		course := authority.Course()
		return course != nil && course.ID == begun.ID && course.Over
	})
	s.converge("the rotation")
}

// authorityIsReplaced transfers the role, moves a member while the new authority is down, and restores the authority elsewhere.
func (s *simulation) authorityIsReplaced(mover *simMember) {
	first, second, third := s.members[0], s.members[1], s.members[2]
	made, err := s.authority().Authority().RenewRecovery("")
	s.check(err)
	moved, err := first.core.Transfer().TransferAuthority(s.t.Context(), &adminrpc.TransferAuthorityRequest{Cluster: string(second.name)})
	s.check(err)
	if len(moved.GetDisconnected())+len(moved.GetPending()) > 0 {
		s.t.Errorf("a transfer reports healthy members as disconnected or pending: %v", moved)
	}
	s.within(time.Minute, "every member streams from the new authority", func() bool { return len(second.core.Reports()) == len(s.members) })
	time.Sleep(5 * time.Second)
	second.crash()

	mover.crash()
	mover.gateway = netip.MustParseAddrPort("10.200.0.1:15443")
	mover.open()
	s.check(mover.core.Move(s.t.Context(), []string{mover.gateway.String()}))
	mover.start()
	s.within(time.Minute, "every member knows the new address", func() bool {
		return !slices.ContainsFunc(s.running(), func(m *simMember) bool {
			entry, _ := m.trust().Member(mover.name)
			return m != mover && entry.Gateways[0].Address != mover.gateway
		})
	})

	ctx, cancel := context.WithTimeout(s.t.Context(), 10*time.Second)
	defer cancel()
	_, err = third.core.Restore(ctx, RestoreRequest{Passphrase: made.Passphrase})
	s.check(err)
	s.within(time.Minute, "every member follows the restored authority", func() bool { return len(third.core.Reports()) == len(s.running()) })
}
