//go:build integration

package federation

import (
	"fmt"
	"slices"

	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fedbench"
)

// simCentral is the number of members that have a gateway in every network. They come first, and are the hubs if there are any.
const simCentral = 2

// simShape is the network of a simulation, and its size. The zero values give a full network in the shape of package fedbench.
type simShape struct {
	size int
	// hubs drops every packet between two members that are not central.
	hubs bool
	// dialOut leaves every second member that is not central without a gateway.
	dialOut bool
	// sparseAbove is the argument of peering.Options.SparseAbove.
	sparseAbove int
	// exporters, if set, returns whom a member imports from. Each member then exports one service.
	exporters func(member int) []int
}

func (s simShape) String() string {
	return fmt.Sprintf("%d members, hubs %t, dial-out %t, sparse above %d", s.size, s.hubs, s.dialOut, s.sparseAbove)
}

func (s simShape) hasGateway(member int) bool {
	return !s.dialOut || member < simCentral || member%2 == 1
}

func (s simShape) reaches(from, to int) bool {
	return s.hasGateway(to) && (!s.hubs || from < simCentral || to < simCentral)
}

// audience returns to whom a member exports; nil is everybody. A spoke exports only to the hubs, as the manual advises.
func (s simShape) audience(member int) []mesh.ClusterName {
	if !s.hubs || member < simCentral {
		return nil
	}
	return []mesh.ClusterName{mesh.ClusterName(fedbench.Name(0)), mesh.ClusterName(fedbench.Name(1))}
}

// gateways returns the addresses that the member has for others.
func (m *simMember) gateways() []mesh.Gateway {
	if !m.sim.shape.hasGateway(m.index) {
		return nil
	}
	return []mesh.Gateway{{Address: m.gateway}}
}

// locates reports whether the member has the current addresses of another.
func (m *simMember) locates(other *simMember) bool {
	t := m.trust()
	if t == nil {
		return false
	}
	entry, listed := t.Member(other.name)
	return listed && slices.Equal(entry.Gateways, other.gateways())
}

// astray is simulation.behind for any network: it expects only what the member can reach, and that it follows the authority.
func (s *simulation) astray(m *simMember) string {
	want, held := s.authority().Roster().Current(), m.core.Membership().Roster().Current()
	listed, _ := want.Member(m.name)
	switch report := s.lead.core.Reports()[m.name].Report; {
	case held.Hash != want.Hash:
		return fmt.Sprintf("has document %s, not %s of %s", held.Version, want.Version, s.lead.name)
	case report == nil || report.Document != want.Version:
		return fmt.Sprintf("has not reported document %s to %s", want.Version, s.lead.name)
	case !slices.Equal(listed.Gateways, m.gateways()):
		return fmt.Sprintf("is listed at %v, not %v", listed.Gateways, m.gateways())
	case want.Rotation != nil:
		return fmt.Sprintf("is in phase %s of a rotation", want.Order().Phase())
	case m.core.Membership().Issuing().Root != want.Order().Signer():
		return "issues under an old root CA"
	}
	states := map[mesh.ClusterName]gossip.State{}
	for _, peer := range m.core.Members() {
		states[peer.Name] = peer.State
	}
	for _, other := range s.members {
		if other == m || other.halt == nil || m.light && other.light || !s.shape.reaches(m.index, other.index) {
			continue
		}
		if problem := m.lacks(other, slices.Contains(m.exporters, other.index)); problem != "" {
			return problem
		}
		if states[other.name] != gossip.Ready {
			return fmt.Sprintf("lists %s as %s", other.name, states[other.name])
		}
	}
	return ""
}
