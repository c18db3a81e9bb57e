package scenario

import (
	"cmp"
	"maps"
	"slices"
)

// events draws at least n events that are possible in their order. The runner ends the faults that remain.
func (g *generator) events(n int) {
	s := g.Start()
	add := func(events []Event) {
		for _, e := range events {
			e.Early = len(g.Events) > 0 && e.Do != Try && (e.Early || g.chance(35))
			if !s.Allows(e) {
				return
			}
			g.Events, s = append(g.Events, e), s.After(e)
		}
	}
	for _, until := range []int{g.between(0, n/2), n} {
		for len(g.Events) < until {
			add(g.event(s))
		}
		// Other faults and denials would hide the effect.
		if events := g.combination(s); len(events) > 0 {
			add(s.Repairs())
			for _, r := range Filter(s.Rules, Rule.restricts) {
				add([]Event{{Do: Delete, Rule: &r}})
			}
			add(events)
		}
	}
	if g.Clusters > 1 && g.chance(40) {
		add(g.eviction(s))
	}
}

func (g *generator) deletion(r Rule) []Event {
	r.Cluster = when(r.Route.Ingress || g.chance(25), r.Cluster)
	return []Event{{Do: Delete, Rule: &r}}
}

func (r Rule) restricts() bool {
	return r.Kind == AuthorizationPolicy || r.Kind == RequestAuthentication || r.Tight || r.Withdrawn || r.Route.Reply != 0 || r.Route.NoGrant
}

func (g *generator) event(s State) []Event {
	if g.chance(22*len(s.Faults) + when(s.Unsure, 60)) {
		return []Event{{Do: Restore, Target: pick(g, slices.Sorted(maps.Keys(s.Faults))...)}}
	}
	// Doing a thing twice finds what the first time left behind.
	if n := len(g.Events); n > 0 && g.Events[n-1].Target != "" && s.Allows(g.Events[n-1]) && g.chance(25) {
		return g.Events[n-1:]
	}
	// Most faults hit what a flow depends on.
	f := pick(g, g.Flows...)
	near := cmp.Or(s.Pod(f.From).Cluster, East)
	pods := Filter(s.Pods, func(p Pod) bool { return p.Service == f.To })
	if local := Filter(pods, func(p Pod) bool { return p.Cluster == near }); len(local) > 0 && g.chance(60) {
		pods = local
	}
	if len(pods) == 0 || g.chance(15) {
		pods = s.Pods
	}
	cluster, pod := pick(g, s.Members()...), pick(g, pods...)
	if s.Drained[cluster] && g.chance(40) {
		return []Event{{Do: Undrain, Target: Target(cluster)}}
	}
	// A rule that refuses calls hides what else happens to them, so it does not stay long.
	if refusing := Filter(s.Rules, Rule.restricts); g.chance(25 * len(refusing)) {
		return g.deletion(pick(g, refusing...))
	}
	if len(s.Members()) > 1 && g.chance(11) {
		return g.membership(s, cluster)
	}
	switch n := g.between(1, 96); {
	case n <= 27:
		return applying(g.rules(s)...)
	case n <= 31 && len(s.Rules) > 0:
		return g.deletion(pick(g, s.Rules...))
	case n <= 35:
		v := g.someService()
		pod = g.pod(v, pick(g, v.Clusters...))
		return []Event{{Do: Add, Pod: &pod}}
	case n <= 40:
		called := slices.ContainsFunc(g.Flows, func(f Flow) bool { return f.To == pod.Name })
		return when(pod.Service != "" && !called, []Event{{Do: Remove, Pod: &pod}})
	case n <= 56:
		return when(pod.Service != "", []Event{{Do: pick(g, Kill, Kill, Kill, Hang, Hang, Restart), Target: pod.Part(App)}})
	case n <= 67:
		proxy := pick(g, pod.Part(Sidecar), pod.Part(Sidecar), pod.Part(Sidecar), Of(cluster, Gateway), Of(cluster, Gateway), Of(East, Ingress))
		return []Event{{Do: pick(g, Kill, Kill, Hang, Hang, Restart), Target: proxy}}
	case n <= 78:
		return []Event{{Do: pick(g, Kill, Kill, Hang, Restart, Restart), Target: Of(cluster, ControlPlane)}}
	case n <= 82:
		return when(s.Clusters > 1, []Event{{Do: Cut, Target: Target(cluster)}})
	case n <= 87:
		return []Event{{Do: Stall, Target: Of(f.Name, Readers)}}
	case n <= 91:
		return []Event{{Do: Drain, Target: Target(cluster)}}
	case n <= 92:
		return []Event{{Do: Rotate}}
	}
	return []Event{{Do: Try, Change: pick(g, Neutrals()...)}}
}

func applying(rules ...Rule) (events []Event) {
	for _, r := range rules {
		events = append(events, Event{Do: Apply, Rule: &r})
	}
	return events
}

// combination draws events that matter only together, and would rarely meet by chance.
func (g *generator) combination(s State) []Event {
	flows := Filter(g.Flows, func(f Flow) bool {
		return s.Pod(f.From).Name != "" && f.To == web && f.By == Clusterset && !f.Doomed()
	})
	if len(flows) == 0 {
		return nil
	}
	f := pick(g, flows...)
	from, v := s.Pod(f.From), s.Service(f.To)
	cluster, pod := pick(g, v.Clusters...), pick(g, s.Pods...)
	fault := pick(g, Event{Do: Cut, Target: Target(cluster)}, Event{Do: pick(g, Kill, Hang), Target: Of(cluster, Gateway)})
	rule := Rule{Kind: DestinationRule, Namespace: v.Namespace, Service: v.Name, By: g.name(s, f)}
	route := rule
	route.Kind, route.Route.Port = VirtualService, f.Port
	switch n, several := g.between(1, 100), len(v.Clusters) > 1; {
	case n <= 22 && several: // each cluster allows only its own clients
		rule.Kind, rule.By, rule.Access = AuthorizationPolicy, "", Access{Action: "ALLOW", Namespace: from.Namespace}
		return append(applying(rule), Event{Do: Drain, Target: Target(from.Cluster)})
	case n <= 36 && several:
		rule.Destination.Boundary = []string{"cluster/" + cluster}
		return append(applying(rule), pick(g, fault, Event{Do: Drain, Target: Target(cluster)}))
	case n <= 62 && several:
		route.Route.Backends = g.split(Backend{Service: v.Name, Subset: v.Clusters[0]}, Backend{Service: v.Name, Subset: v.Clusters[1]})
		return append(applying(rule, route), fault)
	case n <= 82 && g.sibling(v) != "":
		route.Route.Backends = g.split(Backend{Service: v.Name}, Backend{Service: g.sibling(v)})
		return append(applying(route), Event{Do: Try, Change: pick(g, ListedHosts, pick(g, Neutrals()...))})
	case n > 82 && n <= 95:
		return []Event{{Do: pick(g, Kill, Hang), Target: pod.Part(Sidecar)}, {Do: Rotate}}
	case n > 95:
		next := pick(g, fault, Event{Do: Kill, Target: Of(cluster, ControlPlane)}, Event{Do: Rejoin, Target: Target(cluster)})
		next.Early = true
		return []Event{{Do: Rotate}, next}
	}
	return nil
}

// eviction draws the last events, because an evicted cluster takes no part in the rest.
func (g *generator) eviction(s State) []Event {
	cluster := Target(pick(g, Filter(s.Members(), func(c string) bool { return c != s.Authority })...))
	unaware := when(g.chance(40), []Event{{Do: Cut, Target: cluster}})
	return slices.Concat(s.Repairs(), unaware, []Event{{Do: Evict, Target: cluster}})
}

// membership draws events that replace a cluster's address, its state or its role.
func (g *generator) membership(s State, cluster string) []Event {
	do := pick(g, Move, Move, Rejoin, Rejoin, Rebuild, Transfer)
	e := Event{Do: do, Target: Target(cluster)}
	switch {
	case do == Move && cluster != s.Authority && g.chance(50):
		return []Event{{Do: Kill, Target: Of(s.Authority, ControlPlane)}, e}
	case do == Rejoin && g.chance(30): // the proxies then reconnect with certificates from before both
		return []Event{e, e, {Do: Restart, Target: Of(cluster, ControlPlane)}}
	}
	return []Event{e}
}
