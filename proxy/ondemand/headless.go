package ondemand

import (
	"encoding/json"
	"net/netip"
	"time"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
	"isthmus.dev/isthmus/xds/xdsname"
)

// A headless Service has filter chains instead of listeners, and is subscribed to by its host, because its addresses come and go.
// It loads on demand even if other hosts do not.

// headless is a decoded hostload.Headless. The zero value means that the control plane sends none.
type headless struct {
	byHost    hostload.Headless
	byAddress map[netip.Addr][]hostPort
}

type hostPort struct {
	host string
	port uint16
}

func decodeHeadless(data []byte) (h headless, err error) {
	if len(data) == 0 { // a stored configuration can have every headless Service instead
		return h, nil
	}
	err = json.Unmarshal(data, &h.byHost)
	h.byAddress = make(map[netip.Addr][]hostPort, len(h.byHost))
	for host := range h.byHost.Hosts() {
		for at := range h.byHost.Endpoints(host) {
			h.byAddress[at.Addr()] = append(h.byAddress[at.Addr()], hostPort{host, at.Port()})
		}
	}
	return h, err
}

// hostAt returns the host of an endpoint, or "".
func (h headless) hostAt(to netip.AddrPort) string {
	for _, e := range h.byAddress[to.Addr()] {
		if e.port == to.Port() {
			return e.host
		}
	}
	return ""
}

// hasChains reports whether a state has the filter chains of a headless Service, which are named after it.
func (s *hostSet) hasChains(state xds.State, host string) bool {
	if r, _ := state.Get(xds.ListenerType, xds.LoadedListener); r.Version != s.chained.version {
		l := &listenerv3.Listener{}
		_ = r.Body.UnmarshalTo(l) // a missing listener has no chains
		s.chained = chained{r.Version, map[string]bool{}}
		for _, chain := range l.FilterChains {
			s.chained.hosts[xdsname.HostOf(chain.Name)] = true
		}
	}
	return s.chained.hosts[host]
}

// chained has the hosts of the filter chains in one version of xds.LoadedListener.
type chained struct {
	version string
	hosts   map[string]bool
}

// useHeadless marks the headless Services at an address as used, and returns the entry of one, or nil. Any of them loads all
// ports of the address.
func (s *hostSet) useHeadless(address netip.Addr, now time.Time) (used *entry) {
	for _, at := range s.headless.byAddress[address] {
		known := s.entries[at.host] != nil
		e := s.touch(at.host, now)
		if !known && s.hasChains(s.state, at.host) { // it is preloaded, and may never be described
			e.loaded = true
			delete(s.pending, e)
		}
		if used == nil || e.loaded {
			used = e
		}
	}
	return used
}
