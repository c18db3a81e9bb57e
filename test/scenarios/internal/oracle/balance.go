package oracle

import (
	"cmp"
	"fmt"
	"slices"

	"isthmus.dev/isthmus/test/internal/traffic"
	"isthmus.dev/isthmus/test/scenarios/internal/scenario"
)

// minShare is the percentage of a flow from which a series of calls must show it.
const minShare = 25

// balance adds to an expectation what becomes of one backend's share of the calls.
func (m model) balance(e *Expectation, rule scenario.Rule, b scenario.Backend) {
	v := m.Service(b.Service)
	by, certain := m.backendName(rule, v)
	d, defined, certainRule := m.destination(v, by)
	pods := m.endpoints(v, by, b.Subset)
	if !certain || !certainRule || b.Subset != "" && !defined || len(pods) == 0 {
		e.Verdict = Open
		return
	}
	e.Destination = d
	everywhere := by == scenario.Clusterset || by == scenario.Local && m.global(v)
	tiers := m.tiers(pods, d, everywhere)
	if fallback := m.fallback(e.Route, b, by); len(fallback) > 0 {
		tiers = append(tiers, fallback)
		if m.Drained[b.Subset] || d.SpillOnLoad {
			tiers = [][]scenario.Pod{slices.Concat(tiers...)}
		}
	}
	standIns := m.standIns(rule, b)
	if everywhere && len(standIns) > 0 {
		tiers = append(tiers, standIns)
	}
	all := slices.Concat(tiers...)
	mayStay := len(tiers) > 1 && m.moving(tiers, d) && (len(standIns) > 0 || slices.ContainsFunc(all, m.guarded))
	if mayStay {
		tiers = [][]scenario.Pod{all}
	}
	tried := m.reach(tiers, d)
	servers := scenario.Filter(tried, m.usable)
	broken := scenario.Filter(tried, func(p scenario.Pod) bool { return !m.sound(p) })
	e.Degraded = e.Degraded || len(broken) > 0
	e.Servers = append(e.Servers, names(servers)...)
	if !slices.ContainsFunc(servers, m.sound) || !m.avoids(broken, e.Route, d) || m.ejectsHealthy(v) {
		e.Verdict = Open
	}
	hashes := m.flow.Kind.HTTP() && (d.Balancer == scenario.HashHeader || d.Balancer == scenario.HashQuery && m.flow.Kind != traffic.CallGRPC)
	if hashes && len(e.Route.Backends) == 1 && len(broken) == 0 && !d.Outliers {
		e.Sticky = fmt.Sprint(d, e.Route.Backends, by, names(servers), m.Drained)
	}
	if len(e.Route.Backends) > 1 && b.Weight >= minShare && !d.SpillOnLoad {
		e.Shares = append(e.Shares, names(servers))
	}
	if len(e.Route.Backends) == 1 && !spreads(d) && !d.SpillOnLoad && !mayStay {
		e.Shares = m.shares(tiers, d)
	}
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

// tiers orders pods by preference: the caller's cluster, its region, other regions, drained clusters.
func (m model) tiers(pods []scenario.Pod, d scenario.Destination, everywhere bool) [][]scenario.Pod {
	if spreads(d) || d.SpillOnLoad || !everywhere {
		return [][]scenario.Pod{pods}
	}
	tiers := make([][]scenario.Pod, 4)
	for _, p := range pods {
		rank := 2
		switch {
		case m.Drained[p.Cluster]:
			rank = 3
		case p.Cluster == m.caller.cluster:
			rank = 0
		case scenario.Region(p.Cluster) == scenario.Region(m.caller.cluster):
			rank = 1
		}
		tiers[rank] = append(tiers[rank], p)
	}
	return scenario.Filter(tiers, func(t []scenario.Pod) bool { return len(t) > 0 })
}

// reach returns the pods that calls may try: the tiers down to the first one that keeps all its calls.
func (m model) reach(tiers [][]scenario.Pod, d scenario.Destination) (pods []scenario.Pod) {
	for i, tier := range tiers {
		pods = append(pods, tier...)
		if spilled, known := m.spill(tiers[i:], d); known && spilled == 0 {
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

func (m model) running(p scenario.Pod) bool {
	return m.Up(p.Part(scenario.App), p.Part(scenario.Sidecar))
}

func (m model) usable(p scenario.Pod) bool { return m.Up(m.path(p)...) }

// sound reports whether a pod is usable, and the caller's proxy cannot have heard otherwise.
func (m model) sound(p scenario.Pod) bool {
	missed := m.Missed[scenario.MissedMove{By: m.caller.cluster, Of: p.Cluster}]
	return m.usable(p) && !missed && !slices.ContainsFunc(m.path(p), func(t scenario.Target) bool { return m.Stale[t] })
}

// unready reports whether a pod's application is dead, and every proxy has been told.
func (m model) unready(p scenario.Pod) bool {
	return m.Faults[p.Part(scenario.App)] == scenario.Kill && m.Up(p.Part(scenario.Sidecar)) && !p.NoProbe && !m.ControlFault()
}

// avoids reports whether calls get past the broken pods (operations/failures.md).
func (m model) avoids(broken []scenario.Pod, r scenario.Route, d scenario.Destination) bool {
	unknown := scenario.Filter(broken, func(p scenario.Pod) bool { return !m.unready(p) })
	hung := slices.ContainsFunc(unknown, func(p scenario.Pod) bool {
		return m.Faults[p.Part(scenario.App)] == scenario.Hang && m.Up(m.path(p)[1:]...)
	})
	switch {
	case hung && (r.TimeoutMs == 0 || !d.Outliers || m.flow.Kind == traffic.CallWebSocket): // a sidecar waits for a slow application
		return false
	case r.Retries != nil && r.Retries.Attempts == 0:
		return len(unknown) == 0
	}
	return true
}

// ejectsHealthy reports whether outlier detection may eject a service's pods for errors that the rules or a flow ask for.
func (m model) ejectsHealthy(v scenario.Service) bool {
	outliers := slices.ContainsFunc(m.Rules, func(r scenario.Rule) bool { return r.Service == v.Name && r.Destination.Outliers })
	return outliers && slices.ContainsFunc(m.Flows, func(f scenario.Flow) bool { return f.Fail && f.From == m.flow.From })
}

func names(pods []scenario.Pod) (list []string) {
	for _, p := range pods {
		list = append(list, p.Name)
	}
	return list
}
