package hubtunnel

import (
	"net"
	"net/netip"
	"sync"

	"isthmus.dev/isthmus/mesh"
)

// shares divides the connections that a hub carries. A member's gateway sees only loopback as their source, so the limit per
// source is applied here. As in package sourcelimit, nobody may hold more connections than remain free.
type shares struct {
	bySource bool

	mu   sync.Mutex // guards the following
	free int
	held map[holder]int
}

// holder is a member, or one source of that member's connections.
type holder struct {
	member mesh.ClusterName
	source netip.Prefix
}

func newShares(capacity int, bySource bool) *shares {
	return &shares{bySource: bySource, free: capacity, held: map[holder]int{}}
}

// take admits a client's connection to a member. A source gets half of what the member can still get.
func (s *shares) take(name mesh.ClusterName, from net.Addr) (release func(), ok bool) {
	ip := from.(*net.TCPAddr).AddrPort().Addr().Unmap()
	network, _ := ip.Prefix(min(ip.BitLen(), 64)) // a host can use any address of its IPv6 network
	member, source := holder{member: name}, holder{name, network}
	s.mu.Lock()
	defer s.mu.Unlock()
	if room := (s.free - s.held[member]) / 2; room <= 0 || s.bySource && s.held[source] >= room {
		return nil, false
	}
	s.add(1, member, source)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.add(-1, member, source)
	}, true
}

func (s *shares) add(n int, holders ...holder) {
	s.free -= n
	for _, h := range holders {
		if s.held[h] += n; s.held[h] == 0 {
			delete(s.held, h)
		}
	}
}

// any reports whether a connection is open.
func (s *shares) any() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.held) > 0
}
