package adminapi

import (
	"cmp"

	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/mesh"
)

// withStreams fills in round trips and document versions from the open streams. A large federation does not gossip them.
func (o *Federation) withStreams(heard map[mesh.ClusterName]gossip.Peer) map[mesh.ClusterName]gossip.Peer {
	for _, s := range o.Peers.Streams() {
		if p, ok := heard[s.Cluster]; ok && s.Connected {
			p.RoundTrip, p.Said.Seq = cmp.Or(p.RoundTrip, s.RoundTrip), cmp.Or(p.Said.Seq, s.Document.Seq)
			heard[s.Cluster] = p
		}
	}
	return heard
}
