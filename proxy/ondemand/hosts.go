package ondemand

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

const (
	// idleLimit is how long a key without a host, or an edge proxy's import, stays without a DNS query or a connection.
	idleLimit = time.Hour
	// deletedLimit replaces idleLimit for a host that no longer exists.
	deletedLimit = 10 * time.Minute
	// maxHosts limits the used hosts, and maxMisses the names and addresses that have none. Beyond that the least recently used
	// are dropped, unless they have a connection.
	maxHosts  = 1024
	maxMisses = 256
	// maxLoading limits the keys that are subscribed to and not loaded; others wait their turn. Routes are sent only after all
	// new clusters, so without a pause none would come. It also keeps the requests to a frozen control plane within gRPC's buffer.
	maxLoading = 256
	// maxPending limits those together with the keys that wait.
	maxPending = 1024
)

// entry is one key: a host or an address that the workload uses, or that the control plane has described.
type entry struct {
	key    string
	answer *answer // nil until the control plane has described the key
	// wanted is set if the workload has used the key, and sent if the present stream has subscribed to it.
	wanted, sent bool
	// loaded is set if Envoy has acknowledged everything that answer names.
	loaded bool
	// connected is set once a connection to the key has been seen.
	connected bool
	// existed is set once an answer has had a host.
	existed bool
	// sought is set if the reserve has been searched for the key since the last stream began.
	sought bool
	used   time.Time
	since  time.Time // when the present load began
}

// answer is a decoded workloadpb.OnDemand.
type answer struct {
	host              string // empty if the sidecar sees none
	listeners, routes []string
}

// aliases returns the keys that an answer makes unnecessary: its host, and the addresses of its listeners.
func (a *answer) aliases() []string {
	if a.host == "" {
		return nil
	}
	out := []string{a.host}
	for _, name := range a.listeners {
		address, _, _ := strings.Cut(name, "_")
		out = append(out, address)
	}
	return slices.Compact(out)
}

// listens reports whether Envoy gets a listener for a destination.
func (a *answer) listens(to netip.AddrPort) bool {
	return slices.Contains(a.listeners, fmt.Sprintf("%s_%d", to.Addr(), to.Port()))
}

// hostSet is the keys of one sidecar.
type hostSet struct {
	state xds.State // as of the last update
	// active is set while the control plane serves this sidecar on demand. ranges are the addresses that can belong to a host.
	active   bool
	ranges   []netip.Prefix
	headless headless
	chained  chained

	entries map[string]*entry
	aliases map[string][]*entry // see answer.aliases
	pending map[*entry]bool     // the entries that are not loaded
	unsent  map[*entry]bool     // those that are wanted and not sent
	dropped []string            // keys to unsubscribe from
	// fresh counts the keys that were first used since the last eviction.
	fresh int
}

func newHostSet() hostSet {
	return hostSet{entries: map[string]*entry{}, aliases: map[string][]*entry{}, pending: map[*entry]bool{}, unsent: map[*entry]bool{}}
}

func (s *hostSet) entry(key string, now time.Time) *entry {
	e := s.entries[key]
	if e == nil {
		e = &entry{key: key, used: now, since: now}
		s.entries[key], s.pending[e] = e, true
	}
	return e
}

// update takes the control plane's resources. removes is set if they announce that listeners will be removed.
func (s *hostSet) update(state xds.State, now time.Time) (removes bool, err error) {
	changed, removed := xds.Diff(s.state, state, xds.OnDemandType)
	s.state = state
	for _, key := range removed {
		if key == xds.OnDemandIndex {
			s.active, s.ranges = false, nil
		} else if key == hostload.HeadlessKey {
			s.headless = headless{}
		} else if e := s.entries[key]; e != nil && e.answer != nil {
			removes = removes || e.answer.host != ""
			s.describe(e, nil, now)
		}
	}
	for _, key := range slices.DeleteFunc(changed, hostload.IsReserveKey) {
		r, _ := state.Get(xds.OnDemandType, key)
		var m workloadpb.OnDemand
		if bad := r.Body.UnmarshalTo(&m); bad != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", key, bad))
		} else if key == xds.OnDemandIndex {
			removes = removes || !s.active // the sidecar has had every host
			err = errors.Join(err, s.setIndex(m.GetIndex()))
		} else if key == hostload.HeadlessKey {
			removes = removes || s.headless.byHost == nil // the sidecar has had every headless Service
			s.headless, bad = decodeHeadless(m.Headless)
			err = errors.Join(err, bad)
		} else if key != hostload.ShortNamesKey && key != hostload.Resource {
			s.describe(s.entry(key, now), &answer{host: m.Host, listeners: m.Listeners, routes: m.Routes}, now)
		}
	}
	return removes && s.active, err
}

func (s *hostSet) setIndex(index *workloadpb.OnDemandIndex) error {
	s.active, s.ranges = true, nil
	for _, text := range index.GetRanges() {
		r, err := netip.ParsePrefix(text)
		if err != nil {
			return fmt.Errorf("index: %w", err)
		}
		s.ranges = append(s.ranges, r)
	}
	return nil
}

// describe replaces an entry's answer.
func (s *hostSet) describe(e *entry, a *answer, now time.Time) {
	if e.answer != nil {
		for _, alias := range e.answer.aliases() {
			if s.aliases[alias] = slices.DeleteFunc(s.aliases[alias], func(o *entry) bool { return o == e }); len(s.aliases[alias]) == 0 {
				delete(s.aliases, alias)
			}
		}
	}
	if e.loaded || e.answer == nil {
		e.since = now
	}
	e.answer, e.loaded, s.pending[e] = a, false, true
	if a == nil {
		s.forget(e)
		return
	}
	e.existed = e.existed || a.host != ""
	for _, alias := range a.aliases() {
		s.aliases[alias] = append(s.aliases[alias], e)
	}
}

// forget deletes an entry that neither the workload nor the control plane needs.
func (s *hostSet) forget(e *entry) {
	if !e.wanted && e.answer == nil {
		delete(s.entries, e.key)
		delete(s.pending, e)
	}
}

// confirm notes that Envoy has acknowledged the listeners and routes of a state, except those that were withheld.
func (s *hostSet) confirm(state xds.State, withheld map[string]bool) {
	lacks := func(typeURL string, names []string) bool {
		return slices.ContainsFunc(names, func(name string) bool {
			_, ok := state.Get(typeURL, name)
			_, waits := withheld[name]
			return !ok || waits
		})
	}
	for e := range s.pending {
		if s.headless.byHost[e.key] != nil {
			e.loaded = s.hasChains(state, e.key)
		} else if a := e.answer; a != nil {
			e.loaded = !lacks(xds.ListenerType, a.listeners) && !lacks(xds.RouteType, a.routes)
		}
		if e.loaded {
			delete(s.pending, e)
		}
	}
}

// use marks a host as used, or an address if host is empty. The entry is nil if there is nothing to load.
func (s *hostSet) use(host string, address netip.Addr, now time.Time) (*entry, error) {
	if e := s.useHeadless(address, now); e != nil {
		return e, nil
	}
	if !s.active || host == "" && !s.covers(address) {
		return nil, nil
	}
	key := host
	if host == "" {
		key = address.String()
	}
	if s.entries[key] == nil && len(s.aliases[key]) == 0 && !s.makeRoom(now) {
		return nil, errTooMany
	}
	return s.touch(key, now), nil
}

// makeRoom reports whether another key may wait. At the limit, it drops those that the reserve lacks: their loads have failed.
func (s *hostSet) makeRoom(now time.Time) bool {
	if len(s.unsent) < maxPending-maxLoading {
		return true
	}
	for e := range s.unsent {
		if e.sought && e.answer == nil && !e.connected {
			s.release(e, now)
		}
	}
	return len(s.unsent) < maxPending-maxLoading
}

func (s *hostSet) covers(address netip.Addr) bool {
	return slices.ContainsFunc(s.ranges, func(r netip.Prefix) bool { return r.Contains(address) })
}

// connected marks the peer of a socket as used. No limit applies, because dropping the host would close the connection.
func (s *hostSet) connected(address netip.Addr, now time.Time) {
	if e := s.useHeadless(address, now); e != nil {
		e.connected = true
	}
	key := address.String()
	if s.covers(address) && (s.entries[key] != nil || len(s.aliases[key]) > 0 || s.hasListener(key)) {
		s.touch(key, now).connected = true
	}
}

// hasListener reports whether the agent has a listener at an address.
func (s *hostSet) hasListener(address string) bool {
	for r := range s.state.All(xds.ListenerType) {
		if rest, ok := strings.CutPrefix(r.Name, address); ok && strings.HasPrefix(rest, "_") {
			return true
		}
	}
	return false
}

func (s *hostSet) touch(key string, now time.Time) *entry {
	e := s.entries[key]
	if others := s.aliases[key]; len(others) > 0 && (e == nil || e.answer == nil) {
		e = others[0]
	}
	if e == nil {
		e = s.entry(key, now)
	}
	if e.used = now; !e.wanted {
		e.wanted, s.unsent[e] = true, true
		s.fresh++
	}
	return e
}

// release stops wanting an entry. The control plane may keep it, because a Sidecar preloads it.
func (s *hostSet) release(e *entry, now time.Time) {
	if e.sent || e.answer != nil {
		s.dropped = append(s.dropped, e.key)
	}
	e.wanted, e.sent, e.used = false, false, now
	delete(s.unsent, e)
	s.forget(e)
}

// expire releases the idle entries that have no host. A host stays, because its next use may come while the control plane is down.
func (s *hostSet) expire(now time.Time) {
	for _, e := range s.entries {
		if e.answer != nil && e.answer.host != "" || s.headless.byHost[e.key] != nil {
			continue
		}
		deleted := e.existed && e.answer != nil && e.answer.host == ""
		if idle := now.Sub(e.used); idle >= idleLimit || deleted && idle >= deletedLimit {
			s.release(e, now)
		}
	}
}

// crowded reports whether evict is due. It is due once for many new keys, because it needs a list of all connections.
func (s *hostSet) crowded() bool { return s.fresh >= maxMisses/4 && len(s.entries) > maxMisses }

// evict releases the least recently used entries beyond the limits. It spares those that were used at now.
func (s *hostSet) evict(now time.Time) {
	s.fresh = 0
	hosts, misses := 0, 0
	for _, e := range slices.SortedFunc(maps.Values(s.entries), func(a, b *entry) int { return b.used.Compare(a.used) }) {
		if !e.wanted || e.answer == nil {
			continue
		}
		n, limit := &hosts, maxHosts
		if e.answer.host == "" {
			n, limit = &misses, maxMisses
		}
		if *n++; *n > limit && e.used.Before(now) {
			s.release(e, now)
		}
	}
}

// subscriptions returns the changes that the control plane has not been sent. After a restart of the stream it knows none.
func (s *hostSet) subscriptions(restart bool) (add, drop []string) {
	if restart {
		for _, e := range s.entries {
			e.sent, e.sought = false, false
			if e.wanted {
				s.unsent[e] = true
			}
		}
	}
	if drop, s.dropped = s.dropped, nil; len(s.unsent) == 0 {
		return nil, drop
	}
	loading := 0
	for e := range s.pending {
		if e.sent {
			loading++
		}
	}
	// A key with a connection must not wait, or the control plane would remove its listener.
	for _, e := range slices.SortedFunc(maps.Keys(s.unsent), func(a, b *entry) int { return a.since.Compare(b.since) }) {
		if e.answer == nil && loading >= maxLoading && !e.connected {
			continue
		}
		if !e.loaded {
			loading++
		}
		e.sent, add = true, append(add, e.key)
		delete(s.unsent, e)
	}
	return add, drop
}

// count returns the number of distinct hosts that are loaded.
func (s *hostSet) count() int {
	hosts := map[string]bool{}
	for _, e := range s.entries {
		if e.loaded && e.answer != nil && e.answer.host != "" {
			hosts[e.answer.host] = true
		}
	}
	return len(hosts)
}
