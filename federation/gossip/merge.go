package gossip

import (
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"isthmus.dev/isthmus/internal/untrusted"
	"isthmus.dev/isthmus/mesh"
)

// searchFor is how long after its start or its move a cluster looks for members that have moved too.
const searchFor = 5 * time.Minute

// informant returns a reachable member for a full exchange, if another member may have moved at the same time as this cluster.
// Members that do not know this cluster's new address cannot send it gossip. l.mu is held.
func (l *List) informant(shuffled []mesh.ClusterName) (mesh.ClusterName, bool) {
	missing := func(c mesh.ClusterName) bool { return l.sights[c].stream != up && l.sights[c].gossip != up }
	i := slices.IndexFunc(shuffled, func(c mesh.ClusterName) bool { return l.sights[c].gossip == up })
	if i < 0 || time.Since(l.moved) > searchFor || !slices.ContainsFunc(shuffled, missing) {
		return "", false
	}
	return shuffled[i], true
}

// merge reads the gateways of unreachable members from a full exchange. The library ignores the metadata of a node that the
// sender considers dead, and a sender that cannot dial a member's new address does consider it dead.
type merge struct{ list *List }

func (m merge) NotifyMerge(nodes []*memberlist.Node) error {
	defer untrusted.Guard(m.list.config.Log, "gossip full exchange", "", nil)
	if len(nodes) == 1 {
		m.list.takeGoodbye(nodes[0])
	}
	read := map[mesh.ClusterName]bool{} // one signature check per member
	for _, n := range nodes {
		c := mesh.ClusterName(n.Name)
		m.list.mu.Lock()
		s := m.list.sights[c]
		unreachable := s != nil && (s.stream == down || s.stream == unknown && s.gossip != up && !m.list.large)
		m.list.mu.Unlock()
		if !unreachable || read[c] {
			continue
		}
		read[c] = true
		if said, ok := m.list.heard(c, n.Meta); ok {
			m.list.note(c, func(s *sight) {
				if said.Term > s.said.Term || said.Term == s.said.Term && said.Seq >= s.said.Seq {
					s.said.Term, s.said.Seq, s.said.Gateways = said.Term, said.Seq, said.Gateways
				}
			})
		}
	}
	return nil
}
