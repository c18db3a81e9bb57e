package gossip

import (
	"time"

	"github.com/hashicorp/memberlist"

	"isthmus.dev/isthmus/mesh"
)

// mostTold is how many members of a large federation learn of a shutdown. Each costs a TLS handshake.
const mostTold = 128

// sendGoodbye gives this cluster's metadata to members in a full exchange, because ages cannot carry it. Those with a
// stream or a link come first.
func (l *List) sendGoodbye(list *memberlist.Memberlist, t *transport) {
	var near, far []mesh.ClusterName
	l.mu.Lock()
	for name, s := range l.sights {
		if s.stream == up || l.links[name] > 0 {
			near = append(near, name)
		} else if s.gossip == up {
			far = append(far, name)
		}
	}
	l.mu.Unlock()
	for _, name := range append(near, far...)[:min(len(near)+len(far), mostTold)] {
		t.work.Go(func() { _, _ = list.Join([]string{joinAddress(name)}) }) // a member that misses it shows this cluster as dead
	}
}

// takeGoodbye reads the full exchange of a large federation, in which a member lists only itself.
func (l *List) takeGoodbye(n *memberlist.Node) {
	name := mesh.ClusterName(n.Name)
	if said, ok := l.heard(name, n.Meta); ok && said.Leaving {
		l.note(name, func(s *sight) {
			if l.large {
				s.said.Leaving, s.left = true, time.Now().Add(goodbyeWithin)
			}
		})
	}
}

// restarted reports whether there is news from after the member's goodbye. Network delay makes old news seem a little
// newer at each hop, so it must be nearer to now than to the goodbye.
func (s *sight) restarted(now time.Time) bool {
	return s.said.Leaving && s.news.Sub(s.left) > now.Sub(s.news)
}
