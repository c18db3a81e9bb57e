package xdsserver

import (
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

const (
	// maxKeys limits the hosts and addresses of one stream. An agent has more than 1,024 only with a connection open to each.
	maxKeys = 1 << 15
	// maxInherited limits the hosts that a new sidecar gets from the other replicas of its workload.
	maxInherited = 256
	// maxRetained limits the members that a returning sidecar reports. A federation has at most 1,000.
	maxRetained = 1 << 10
)

// demand tracks which hosts the client of one stream has requested. It is owned by the stream.
type demand struct {
	// inherit returns the hosts that a sidecar without any starts with.
	inherit func() []mesh.Host

	// started is set by the first request, which shows whether the client can load hosts on demand.
	started bool
	// current is nil for a client that cannot.
	current *build.Demand
	// requested are new keys that are not in current yet, with the time since when they are held; see Server.release.
	requested map[string]time.Time
	// outdated is set if the client's state must be selected again.
	outdated bool
	// hosts is the result of usedHosts for hostsOf.
	hosts   []mesh.Host
	hostsOf *build.Demand
	// heldReserve is nil unless the client keeps a reserve.
	heldReserve *xds.State
}

// usedHosts returns the keys that the client has subscribed to, sorted. Those of an edge proxy are hosts.
func (d *demand) usedHosts() []mesh.Host {
	if d.hostsOf != d.current {
		d.hosts, d.hostsOf = nil, d.current
		for key, used := range d.current.Keys {
			if used {
				d.hosts = append(d.hosts, mesh.Host(key))
			}
		}
		slices.Sort(d.hosts)
	}
	return d.hosts
}

// request takes the keys out of a request. The session sees only the wildcard, because the state has exactly the requested keys.
func (d *demand) request(req xds.Request) (xds.Request, error) {
	first := !d.started
	d.started, d.outdated = true, d.outdated || first
	if req.TypeURL == xds.ListenerType && d.current != nil {
		d.retain(req.InitialVersions)
	}
	if req.TypeURL != xds.OnDemandType || !first && (d.current == nil || len(req.Subscribe)+len(req.Unsubscribe) == 0) {
		return req, nil
	}
	var next build.Demand
	if first {
		next, d.heldReserve = d.initial(req.InitialVersions), heldReserve(req)
	} else {
		next = *d.current
		next.Keys = maps.Clone(next.Keys)
	}
	for _, key := range req.Unsubscribe {
		delete(next.Keys, key)
		delete(d.requested, key)
	}
	for _, key := range req.Subscribe {
		if _, has := next.Keys[key]; has {
			next.Keys[key] = true
		} else if _, waits := d.requested[key]; isKey(key) && !waits {
			if d.requested == nil {
				d.requested = map[string]time.Time{}
			}
			d.requested[key] = time.Time{}
		}
	}
	if len(next.Keys)+len(d.requested) > maxKeys {
		return req, status.Errorf(codes.ResourceExhausted, "more than %d hosts requested", maxKeys)
	}
	d.current, d.outdated = &next, true
	if req.Subscribe, req.Unsubscribe = nil, nil; first {
		req.Subscribe = []string{xds.Wildcard}
	}
	return req, nil
}

// initial is the demand of a client that has these resources. It keeps them until it unsubscribes.
func (d *demand) initial(versions map[string]string) build.Demand {
	out := build.Demand{Keys: map[string]bool{}}
	_, out.Guarded = versions[xds.OnDemandIndex]
	for key := range versions {
		if isKey(key) && len(out.Keys) < maxKeys/2 {
			out.Keys[key] = false
		}
	}
	if len(versions) == 0 {
		for _, host := range d.inherit() {
			out.Keys[string(host)] = false
		}
	}
	return out
}

// retain notes the members that a returning client has listeners for, because these may still carry connections.
func (d *demand) retain(listeners map[string]string) {
	next := *d.current
	next.Retained = nil
	for name := range listeners {
		if member, ok := strings.CutPrefix(name, translate.EgressName("")); ok && len(next.Retained) < maxRetained {
			next.Retained = append(next.Retained, mesh.ClusterName(member))
		}
	}
	if next.Retained != nil {
		d.current, d.outdated = &next, true
	}
}

func isKey(name string) bool {
	return name != "" && name != xds.Wildcard && name != xds.OnDemandIndex && !hostload.IsReserveKey(name) && len(name) <= mesh.MaxObjectName
}

// takeOutdated is stream.Source.Outdated.
func (d *demand) takeOutdated() bool {
	was := d.outdated
	d.outdated = false
	return was
}

// selected notes what the client is being sent. A headless Service stays until the agent drops it, even if it is no longer
// preloaded: unlike the removal of a listener, that of a filter chain is not announced.
func (d *demand) selected(s build.Selection) {
	if d.current == nil || s.Incomplete() {
		return
	}
	next := *d.current
	headless, all := s.Headless()
	next.Guarded, next.AllHeadless = next.Guarded || s.OnDemand(), all && next.Keys[hostload.HeadlessKey]
	for _, host := range headless {
		if _, held := next.Keys[string(host)]; held {
			continue
		}
		if len(next.Keys) == len(d.current.Keys) {
			next.Keys = maps.Clone(next.Keys)
		}
		next.Keys[string(host)] = false
	}
	if next.Guarded != d.current.Guarded || next.AllHeadless != d.current.AllHeadless || len(next.Keys) != len(d.current.Keys) {
		d.current = new(next)
	}
}

// observed ends the guard of a sidecar that no longer loads hosts on demand, once it has them all. Until then a connection to a
// missing listener would pass through without mTLS.
func (d *demand) observed(s build.Selection, types []xds.TypeStatus) {
	// An agent subscribes to the headless Services in use before it acknowledges that it loads on demand.
	reported := func(t xds.TypeStatus) bool { return t.TypeURL == xds.OnDemandType && t.Synced }
	if s.OnDemand() && !s.TakesAll() && d.current.AllHeadless && slices.ContainsFunc(types, reported) {
		d.current, d.outdated = new(*d.current), true
		d.current.AllHeadless = false
	}
	if d.current == nil || !d.current.Guarded || s.OnDemand() || s.Incomplete() || len(types) <= len(xds.Types) {
		return
	}
	if !slices.ContainsFunc(types, func(t xds.TypeStatus) bool { return !t.Settled && t.TypeURL != xds.EndpointType }) {
		d.current, d.outdated = &build.Demand{Keys: d.current.Keys, AllHeadless: d.current.AllHeadless}, true
	}
}

// replicaSet identifies the replicas of a workload, as metrics do.
func (s *Server) replicaSet(id mesh.ProxyID) string {
	w := s.cfg.Snapshot().Workloads.At(id.Workload())
	if w == nil {
		w = &mesh.Workload{Name: id.Workload()}
	}
	return id.Namespace + "/" + traffic.Of("", w).Workload
}

// inherit returns the hosts that the replicas of a proxy's workload use, or used within Config.KeepGone. Those that more replicas
// use come first.
func (s *Server) inherit(p *proxy) []mesh.Host {
	s.mu.Lock()
	users := map[mesh.Host]int{}
	for _, sibling := range s.proxies {
		if sibling.replicaSet == p.replicaSet {
			for _, host := range sibling.used {
				users[host]++
			}
		}
	}
	for _, host := range s.siblings[p.replicaSet] {
		users[host]++
	}
	s.mu.Unlock()
	return mostUsed(users)
}

// mostUsed returns at most maxInherited hosts, those with more users first.
func mostUsed(users map[mesh.Host]int) []mesh.Host {
	hosts := slices.Sorted(maps.Keys(users))
	slices.SortStableFunc(hosts, func(a, b mesh.Host) int { return users[b] - users[a] })
	return hosts[:min(len(hosts), maxInherited)]
}

// recordHosts keeps the hosts of a proxy's newest stream. others are in use although the selection lacks them.
func (s *Server) recordHosts(id mesh.ProxyID, p *proxy, stream uint64, selection build.Selection, others []mesh.Host) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.latest != stream {
		return
	}
	used, onDemand, hosts := selection.Used(), selection.OnDemand(), selection.Loaded()
	if len(others) > 0 {
		used = slices.Compact(slices.Sorted(slices.Values(slices.Concat(used, others))))
	}
	if s.changed != nil && (onDemand != p.record.onDemand || !slices.Equal(used, p.used) || !slices.Equal(hosts, p.record.hosts)) {
		s.touch(id, true)
	}
	p.used, p.record.onDemand, p.record.hosts = used, onDemand, hosts
	s.recount(id, p)
}

// Lacks reports whether a connected sidecar loads hosts on demand and has not loaded this one.
func (s *Server) Lacks(id mesh.ProxyID, host mesh.Host) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.proxies[id]
	if p == nil {
		return false
	}
	r := p.current()
	return r.connected && r.onDemand && !slices.Contains(r.hosts, host)
}
