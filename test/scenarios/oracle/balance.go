package oracle

import (
	"cmp"
	"fmt"
	"slices"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

// minShare is the percentage of a flow from which a series of calls must show it.
const minShare = 25

// balance returns what becomes of one backend's share of the calls, and adds the details to an expectation.
func (m model) balance(e *Expectation, rule scenario.Rule, b scenario.Backend) Verdict {
	open := func(why string) Verdict {
		e.Why = why
		return Open
	}
	c, why := m.candidates(rule, e.Route, b)
	if why != "" {
		e.Routed = false
		return open(why)
	}
	d, all := c.destination, slices.Concat(c.tiers...)
	e.Destination, e.Allowed = d, append(e.Allowed, names(all)...)
	tried := m.reach(c.tiers, d)
	mayStay := m.moving(c.tiers, d) && (c.mixed || slices.ContainsFunc(all, m.guarded))
	if mayStay {
		tried = m.welcoming(all, c.undrained, e.Path)
		e.Held = e.Held || len(tried) < len(all)
	}
	servers := scenario.Filter(tried, m.usable)
	broken := scenario.Filter(tried, func(p scenario.Pod) bool { return !m.sound(p) })
	e.Servers = append(e.Servers, names(servers)...)
	for _, p := range broken {
		e.Broken = append(e.Broken, m.obstacles(p)...)
	}
	verdict := m.admission(servers, e.Path)
	switch {
	case len(all) == 0:
		return Refused
	case !slices.ContainsFunc(all, m.usable):
		return Down
	case m.admission(all, e.Path) == Refused && !every(broken, m.unready):
		return Down
	case m.admission(all, e.Path) == Refused:
		return Refused
	case !slices.ContainsFunc(servers, m.sound):
		return open("the proxy may not know of a recovery")
	case !m.avoids(broken, e.Route, d):
		return open("calls may wait for a hung application, or get no retry")
	case m.ejectsHealthy(m.Service(b.Service), d, tried):
		return open("outlier detection may eject healthy pods")
	case verdict == Open:
		return open("only some servers deny the calls")
	case verdict == Refused:
		return Refused
	}
	hashes := m.flow.Kind.HTTP() && (d.Balancer == scenario.HashHeader || d.Balancer == scenario.HashQuery && m.flow.Kind != loadgen.CallGRPC)
	if hashes && len(e.Route.Backends) == 1 && len(broken) == 0 && !d.Outliers {
		e.Sticky = fmt.Sprint(d, e.Route.Backends, c.by, names(servers), m.Drained, m.Mesh(m.caller.cluster), mayStay)
	}
	if len(e.Route.Backends) > 1 && b.Weight >= minShare && !d.SpillOnLoad {
		e.Shares = append(e.Shares, names(servers))
	}
	if len(e.Route.Backends) == 1 && !spreads(d) && !d.SpillOnLoad && !mayStay && !m.flow.Doomed() {
		e.Shares = m.shares(c.tiers, d)
	}
	return Served
}

// candidates are the pods that a backend's calls may ever use.
type candidates struct {
	by          scenario.Name
	destination scenario.Destination
	// tiers has them by preference, and undrained as if no traffic moved voluntarily.
	tiers, undrained [][]scenario.Pod
	// mixed is set if they include the pods of a fallback.
	mixed bool
}

// candidates returns those of a backend, or the reason why the model does not know them.
func (m model) candidates(rule scenario.Rule, route scenario.Route, b scenario.Backend) (c candidates, why string) {
	v := m.Service(b.Service)
	by, certain := m.backendName(rule, v)
	d, defined, certainRule := m.destination(v, by)
	exported := slices.ContainsFunc(m.Rules, func(r scenario.Rule) bool { return r.Kind == scenario.DestinationRule && r.Service == v.Name })
	pods, called := m.endpoints(v, by, b.Subset), m.endpoints(m.Service(m.flow.To), m.flow.By, "")
	switch {
	case !certain || b.Service != m.flow.To && (len(pods) == 0 && by == scenario.Clusterset || len(called) == 0):
		return c, "a service of the route is not exported"
	case !certainRule || b.Subset != "" && !defined && exported:
		return c, "several DestinationRules may apply"
	case b.Subset != "" && !defined:
		return c, ""
	}
	d.Threshold = cmp.Or(d.Threshold, m.Mesh(m.caller.cluster).Threshold)
	c.by, c.destination = by, d
	everywhere := m.spans(v, by)
	// Without an export, a global name never leaves the cluster, and so is exempt from boundaries.
	imported := slices.ContainsFunc(v.Clusters, func(cluster string) bool {
		return m.exported(scenario.Pod{Cluster: cluster, Namespace: v.Namespace, Service: v.Name})
	})
	inside := func(p scenario.Pod) bool {
		exempt := !everywhere || !imported && p.Cluster == m.caller.cluster
		return exempt || m.inside(p, v, by) && (rule.Route.Ingress || m.inside(p, m.Service(m.flow.To), m.flow.By))
	}
	steady, calm := m, d
	steady.Drained, calm.SpillOnLoad = nil, false
	pods = scenario.Filter(pods, inside)
	c.tiers, c.undrained = m.tiers(pods, d, everywhere), steady.tiers(pods, calm, everywhere)
	if by == scenario.Local && everywhere && d.Locality == "" && spreads(d) { // a global name hashes within the nearest cluster
		unzoned := slices.Clone(pods)
		for i := range unzoned {
			unzoned[i].Zone = ""
		}
		c.tiers, c.undrained = m.tiers(unzoned, scenario.Destination{}, true), steady.tiers(unzoned, scenario.Destination{}, true)
	}
	fallback := m.fallback(route, b, by)
	if everywhere {
		fallback = append(fallback, m.standIns(rule, b)...)
	}
	if fallback = scenario.Filter(fallback, inside); len(fallback) > 0 {
		c.tiers, c.undrained, c.mixed = append(c.tiers, fallback), append(c.undrained, fallback), true
		if d.Locality == scenario.Distribute {
			c.tiers = [][]scenario.Pod{slices.Concat(c.tiers...)}
		}
	}
	return c, ""
}

// spans reports whether a name of a service reaches other clusters.
func (m model) spans(v scenario.Service, by scenario.Name) bool {
	return by == scenario.Clusterset || by == scenario.Local && m.global(v)
}

// backendName returns the name by which a route reaches a backend.
func (m model) backendName(rule scenario.Rule, v scenario.Service) (by scenario.Name, certain bool) {
	switch {
	case !rule.IsRoute():
		return m.flow.By, true
	case rule.Route.Ingress || rule.By == m.flow.By:
		return rule.By, true
	}
	// The clusterset.local name has inherited the route, and so an exported backend means all clusters.
	unexported := slices.ContainsFunc(m.Pods, func(p scenario.Pod) bool { return p.Service == v.Name && !m.exported(p) })
	return scenario.Clusterset, v.Name == rule.Service || !unexported
}

// endpoints returns the pods behind a name and a subset, whatever their health.
func (m model) endpoints(v scenario.Service, by scenario.Name, subset string) []scenario.Pod {
	return scenario.Filter(m.Pods, func(p scenario.Pod) bool {
		switch {
		case p.Service != v.Name, subset != "" && subset != p.Version && subset != p.Cluster:
			return false
		case by == scenario.Clusterset:
			return m.exported(p)
		case by == scenario.Local && m.global(v):
			return m.exported(p) || p.Cluster == m.caller.cluster
		}
		return p.Cluster == m.caller.cluster
	})
}

// fallback returns the pods to which one share of a split between clusters fails over.
func (m model) fallback(r scenario.Route, of scenario.Backend, by scenario.Name) (pods []scenario.Pod) {
	for _, b := range r.Backends {
		if b != of && b.Weight > 0 && !r.Pinned && slices.Contains(m.ClusterNames(), b.Subset) {
			pods = append(pods, m.endpoints(m.Service(b.Service), by, b.Subset)...)
		}
	}
	return pods
}

// spreads reports whether a DestinationRule replaces the default order of clusters.
func spreads(d scenario.Destination) bool {
	return d.Locality != "" || d.Balancer == scenario.HashHeader || d.Balancer == scenario.HashQuery
}

// tiers orders pods by preference: the caller's zone, its cluster, its region, other regions, drained clusters.
func (m model) tiers(pods []scenario.Pod, d scenario.Destination, everywhere bool) [][]scenario.Pod {
	tiers := make([][]scenario.Pod, 5)
	for _, p := range pods {
		rank := 3
		switch {
		case spreads(d) || d.SpillOnLoad:
		case m.Drained[p.Cluster] && everywhere:
			rank = 4
		case p.Cluster == m.caller.cluster && p.Zone == m.caller.zone && !m.Mesh(p.Cluster).SpreadZones:
			rank = 0
		case p.Cluster == m.caller.cluster:
			rank = 1
		case scenario.Region(p.Cluster) == scenario.Region(m.caller.cluster):
			rank = 2
		}
		tiers[rank] = append(tiers[rank], p)
	}
	return scenario.Filter(tiers, func(t []scenario.Pod) bool { return len(t) > 0 })
}

// reach returns the pods that calls may try: the tiers down to the first one that keeps all its calls.
func (m model) reach(tiers [][]scenario.Pod, d scenario.Destination) (pods []scenario.Pod) {
	for i, tier := range tiers {
		pods = append(pods, tier...)
		rest := slices.Clone(tiers[i:])
		if i == 1 && tier[0].Cluster == tiers[0][0].Cluster { // the rest of a cluster carries the load of its failed zone
			rest[0] = pods
		}
		if spilled, known := m.spill(rest, d); known && spilled == 0 {
			break
		}
	}
	return pods
}

// spill returns the percentage of its calls that the first tier passes on, if every proxy knows the tier's health.
func (m model) spill(tiers [][]scenario.Pod, d scenario.Destination) (percent int, known bool) {
	tier := tiers[0]
	ready := len(scenario.Filter(tier, m.sound))
	if len(scenario.Filter(tier, m.unready))+ready < len(tier) {
		return 0, false
	}
	sameRegion := len(tiers) > 1 && slices.ContainsFunc(tiers[1], func(p scenario.Pod) bool {
		return scenario.Region(p.Cluster) == scenario.Region(tier[0].Cluster)
	})
	switch {
	case ready == 0:
		return 100, true
	case len(tiers) > 1 && m.Drained[tiers[1][0].Cluster]: // the manual does not say whether calls spill into a drained cluster
		return 0, ready == len(tier)
	case d.Threshold == 0 && (!sameRegion || !m.spillsByDefault(tier[0].Service)):
		return 0, true
	}
	return max(0, 100-100*100*ready/len(tier)/cmp.Or(d.Threshold, 50)), true
}

// shares returns the groups of pods that must each get calls: the clusters at the least distance, and the next tier
// if much spills over.
func (m model) shares(tiers [][]scenario.Pod, d scenario.Destination) (shares [][]string) {
	spilled, known := m.spill(tiers, d)
	if !known {
		return nil
	}
	if spilled >= minShare && len(tiers) > 1 && !slices.ContainsFunc(tiers[1], func(p scenario.Pod) bool { return !m.sound(p) }) {
		return [][]string{names(tiers[1])}
	}
	ready := scenario.Filter(tiers[0], m.sound)
	for _, c := range m.ClusterNames() {
		own := scenario.Filter(ready, func(p scenario.Pod) bool { return p.Cluster == c })
		if spilled == 0 && len(own) < len(ready) && 100*len(own) >= minShare*len(ready) && !m.Drained[c] {
			shares = append(shares, names(own))
		}
	}
	return shares
}

// path returns what a call needs to get to a pod's application.
func (m model) path(p scenario.Pod) []scenario.Target {
	targets := []scenario.Target{p.Part(scenario.App), p.Part(scenario.Sidecar)}
	if p.Cluster != m.caller.cluster {
		targets = append(targets, scenario.Of(p.Cluster, scenario.Gateway), scenario.Target(p.Cluster), scenario.Target(m.caller.cluster))
	}
	return targets
}

func (m model) usable(p scenario.Pod) bool { return m.Up(m.path(p)...) }

// sound reports whether a pod is usable, and the caller's proxy cannot have heard otherwise.
func (m model) sound(p scenario.Pod) bool { return len(m.obstacles(p)) == 0 }

// obstacles returns the parts of a pod's path that are broken, or that the caller's proxy may take for broken.
func (m model) obstacles(p scenario.Pod) []scenario.Target {
	missed := m.Missed[scenario.MissedMove{By: m.caller.cluster, Of: p.Cluster}]
	return scenario.Filter(m.path(p), func(t scenario.Target) bool {
		return !m.Up(t) || m.Stale[t] || missed && t == scenario.Of(p.Cluster, scenario.Gateway)
	})
}

// unready reports whether a pod's application is dead, and every proxy has been told.
func (m model) unready(p scenario.Pod) bool {
	return m.Faults[p.Part(scenario.App)] == scenario.Kill && m.Up(p.Part(scenario.Sidecar)) && !p.NoProbe && !m.Stale[p.Part(scenario.App)]
}

// avoids reports whether calls get past the broken pods (operations/failures.md).
func (m model) avoids(broken []scenario.Pod, r scenario.Route, d scenario.Destination) bool {
	unknown := scenario.Filter(broken, func(p scenario.Pod) bool { return !m.unready(p) })
	hung := slices.ContainsFunc(unknown, func(p scenario.Pod) bool {
		return m.Faults[p.Part(scenario.App)] == scenario.Hang && m.Up(m.path(p)[1:]...)
	})
	switch {
	case hung && (r.TimeoutMs == 0 || !d.Outliers || m.flow.Kind == loadgen.CallWebSocket): // a sidecar waits for a slow application
		return false
	case r.Retries != nil && r.Retries.Attempts == 0:
		return len(unknown) == 0
	}
	return true
}

// ejectsHealthy reports whether outlier detection may eject pods for the errors that a flow asks for.
// An exported rule applies only to its own cluster's pods.
func (m model) ejectsHealthy(v scenario.Service, d scenario.Destination, pods []scenario.Pod) bool {
	exported := func(p scenario.Pod) bool {
		r, _ := m.Stored(p.Cluster, scenario.Rule{Kind: scenario.DestinationRule, Namespace: v.Namespace, Service: v.Name})
		return p.Cluster != m.caller.cluster && r.Destination.Outliers
	}
	return (d.Outliers || slices.ContainsFunc(pods, exported)) && slices.ContainsFunc(m.Flows, func(f scenario.Flow) bool {
		return f.Doomed() && f.From == m.flow.From && f.Port == m.flow.Port && m.Service(f.To).Namespace == v.Namespace
	})
}

func names(pods []scenario.Pod) (list []string) {
	for _, p := range pods {
		list = append(list, p.Name)
	}
	return list
}
