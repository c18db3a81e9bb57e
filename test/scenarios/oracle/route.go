package oracle

import (
	"slices"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

// hides reports whether the caller's Sidecar resource excludes a namespace.
func (m model) hides(namespace string) bool {
	r, _ := m.Stored(m.caller.cluster, scenario.Rule{Kind: scenario.SidecarScope, Namespace: m.caller.namespace})
	return r.Tight && namespace != m.caller.namespace
}

// global reports whether the caller's cluster lets a service's cluster.local name reach all clusters.
func (m model) global(v scenario.Service) bool {
	_, ok := m.Stored(m.caller.cluster, scenario.Rule{Kind: scenario.GlobalService, Namespace: v.Namespace, Service: v.Name})
	return ok || m.Mesh(m.caller.cluster).Global
}

// choose returns the rules in force among those that a cluster has for a service (reference/namespaces.md).
// A rule for the cluster.local name also covers the clusterset.local name.
func (m model) choose(v scenario.Service, by scenario.Name, rules []scenario.Rule) (chosen []scenario.Rule, certain bool) {
	rules = scenario.Filter(rules, func(r scenario.Rule) bool {
		// Only a VirtualService can route the callers of a third namespace, and only within the service's namespace.
		visible := r.Namespace == m.caller.namespace || r.Namespace == v.Namespace || r.Kind == scenario.VirtualService && !m.diverts(r.Route, v)
		return visible && (r.By == by || m.spans(v, by))
	})
	forPort := func(r scenario.Rule) bool { return !r.IsRoute() || r.Route.Port == m.flow.Port }
	if slices.ContainsFunc(rules, func(r scenario.Rule) bool { return r.By != rules[0].By || m.hides(r.Namespace) }) {
		return rules, !slices.ContainsFunc(rules, forPort)
	}
	for _, prefer := range []func(scenario.Rule) bool{
		func(r scenario.Rule) bool { return r.Kind != scenario.VirtualService },
		func(r scenario.Rule) bool { return r.Kind != scenario.VirtualService && r.Route.Port == m.flow.Port },
		func(r scenario.Rule) bool { return r.Namespace == m.caller.namespace },
		func(r scenario.Rule) bool { return r.Namespace == v.Namespace },
	} {
		if preferred := scenario.Filter(rules, prefer); len(preferred) > 0 {
			rules = preferred
		}
	}
	return rules, true
}

// diverts reports whether a route responds by itself, has a fault, or leaves a service's namespace.
func (m model) diverts(r scenario.Route, v scenario.Service) bool {
	leaves := func(service string) bool { return service != "" && m.Service(service).Namespace != v.Namespace }
	return r.Reply != 0 || r.DelayMs > 0 || leaves(r.Mirror) ||
		slices.ContainsFunc(r.Backends, func(b scenario.Backend) bool { return leaves(b.Service) })
}

// route returns the route for the flow's port.
func (m model) route(v scenario.Service) (rule scenario.Rule, found, certain bool) {
	ingress := m.flow.From == scenario.Ingress
	all := scenario.Filter(m.Rules, func(r scenario.Rule) bool { return r.IsRoute() && r.Service == v.Name && r.Route.Ingress == ingress })
	forPort := func(r scenario.Rule) bool { return r.Route.Port == m.flow.Port }
	own := scenario.Filter(all, func(r scenario.Rule) bool { return r.Cluster == m.caller.cluster })
	rules, certain := scenario.Filter(own, forPort), true
	if !ingress {
		rules, certain = m.choose(v, m.flow.By, own)
	}
	// Whether another cluster's route applies depends on who owns the service, and on the route's fields.
	exported := func(r scenario.Rule) bool {
		return r.Cluster != m.caller.cluster && r.Namespace == v.Namespace && slices.Contains(v.Clusters, r.Cluster)
	}
	others := scenario.Filter(all, exported)
	third := func(r scenario.Rule) bool { return r.Namespace != m.caller.namespace && r.Namespace != v.Namespace }
	switch {
	case ingress || !m.spans(v, m.flow.By):
	case len(rules) == 0 && slices.ContainsFunc(others, forPort):
		return m.exportedRoute(v, others)
	case len(others) > 0 && slices.ContainsFunc(rules, third): // the owner's route precedes a third namespace's
		certain = false
	}
	if rules = scenario.Filter(rules, forPort); len(rules) == 0 {
		return scenario.Rule{}, false, certain
	}
	rule = rules[0]
	otherSNI := !ingress && m.flow.Port == loadgen.TLSPort && rule.By != m.flow.By
	return rule, true, certain && len(rules) == 1 && !otherSNI
}

// exportedRoute covers the plain cases of design/routing.md#exported-rules.
func (m model) exportedRoute(v scenario.Service, rules []scenario.Rule) (rule scenario.Rule, found, certain bool) {
	rule = rules[0]
	r := rule.Route
	if slices.ContainsFunc(m.endpoints(v, m.flow.By, ""), func(p scenario.Pod) bool { return p.Cluster == m.caller.cluster }) {
		// An importer with pods takes only timeouts and retries.
		return scenario.Rule{}, false, len(m.Faults)+len(m.Stale) == 0
	}
	changes := r.Reply != 0 || r.Rewrite || r.Tag || r.CORS || r.DelayMs > 0
	restricted := !m.inside(scenario.Pod{Cluster: rule.Cluster}, v, m.flow.By) // an owner outside a boundary
	simple := r.Mirror == "" && r.Port != loadgen.TLSPort && (!restricted || !changes) && len(m.endpoints(v, m.flow.By, "")) > 0 &&
		!slices.ContainsFunc(r.Backends, func(b scenario.Backend) bool { return b.Service != v.Name })
	return rule, true, len(rules) == 1 && simple && !m.ControlFault() && slices.Equal(v.Clusters, []string{rule.Cluster})
}

// destination returns the DestinationRule of the caller's own cluster for a host.
func (m model) destination(v scenario.Service, by scenario.Name) (d scenario.Destination, found, certain bool) {
	rules, certain := m.choose(v, by, scenario.Filter(m.Rules, func(r scenario.Rule) bool {
		return r.Kind == scenario.DestinationRule && r.Service == v.Name && r.Cluster == m.caller.cluster
	}))
	if len(rules) == 0 {
		return d, false, certain
	}
	return rules[0].Destination, true, certain
}
