package sourcelimit

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

const (
	// window is the time that a client has for its TLS handshake. An older connection has authenticated or been closed
	// by the sidecar behind the gateway.
	window = 5 * time.Second
	// maxBurst is a third of what a sidecar accepts, so handshakes from one source cannot fill the sidecar either.
	maxBurst = 5000
	// maxLimited keeps the steering program far below the kernel's 4,096 instructions.
	maxLimited = 512
)

// connection is one that Envoy has accepted.
type connection struct {
	inode         uint32
	local, remote netip.AddrPort
}

// source returns what counts as one client: an IPv4 address, or the first address of an IPv6 /64 network, because a host can
// use any address of its network (RFC 8981).
func (c connection) source() netip.Addr {
	if c.remote.Addr().Is6() {
		return netip.PrefixFrom(c.remote.Addr(), 64).Masked().Addr()
	}
	return c.remote.Addr()
}

// shares decides which sources hold too much. A whole cluster may be behind one NAT address, so the share is generous:
// a source is limited while it holds more connections than remain free, or more than burst that are younger than window.
type shares struct {
	capacity, burst int
	since           map[connection]time.Time // when each open connection was first seen
}

func newShares(capacity int) *shares {
	return &shares{capacity: capacity, burst: min(capacity/4, maxBurst)}
}

// update takes all open connections and returns the sources to limit, the largest first. If a flood has filled most of
// the gateway since the last update, surplus lists the new connections that limited sources opened beyond their burst.
func (s *shares) update(now time.Time, open []connection) (limited []netip.Addr, surplus []connection) {
	type usage struct {
		held, young int
		fresh       []connection
	}
	sources, since := map[netip.Addr]*usage{}, make(map[connection]time.Time, len(open))
	for _, c := range open {
		u := sources[c.source()]
		if u == nil {
			u = &usage{}
			sources[c.source()] = u
		}
		first, known := s.since[c]
		if !known {
			first, u.fresh = now, append(u.fresh, c)
		}
		since[c] = first
		u.held++
		if now.Sub(first) < window {
			u.young++
		}
	}
	s.since = since
	free := s.capacity - len(open)
	for source, u := range sources {
		if u.young > s.burst || u.held > max(free, s.burst) {
			limited = append(limited, source)
			if over := min(u.young-s.burst-1, len(u.fresh)); over > 0 && free < s.capacity/4 {
				surplus = append(surplus, u.fresh[:over]...)
			}
		}
	}
	slices.SortFunc(limited, func(a, b netip.Addr) int { return cmp.Or(sources[b].held-sources[a].held, a.Compare(b)) })
	return limited[:min(len(limited), maxLimited)], surplus
}
