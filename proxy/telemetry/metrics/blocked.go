package metrics

import (
	"maps"
	"net/netip"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/mesh/traffic"
)

// A proxy names at most maxBlocked addresses at a time. One loses its place after blockedIdle without a connection.
const (
	maxBlocked  = 20
	blockedIdle = 10 * time.Minute
)

// Blocked has the last use of each blocked address that a proxy names. Applications choose those freely, so they need a limit.
type Blocked map[mesh.Host]time.Time

// Limit counts the connections to further addresses under [traffic.BlackHole] itself. So it does for an unknown port of a
// virtual IP, which is closed without REGISTRY_ONLY too.
func (b Blocked) Limit(now time.Time, moved []Moved) {
	maps.DeleteFunc(b, func(_ mesh.Host, used time.Time) bool { return now.Sub(used) > blockedIdle })
	for i := range moved {
		s := &moved[i].Series
		if s.Backend != traffic.BlackHole {
			continue
		}
		to, _ := netip.ParseAddrPort(traffic.DisplayName(s.Service))
		wrongPort := mesh.Virtual.Contains(ipstack.Stored(to.Addr()))
		if _, named := b[s.Service]; !wrongPort && (named || len(b) < maxBlocked) {
			b[s.Service] = now
		} else {
			s.Service, s.Backend = traffic.BlackHole, ""
		}
	}
}
