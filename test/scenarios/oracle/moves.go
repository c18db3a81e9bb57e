package oracle

import (
	"slices"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

// spillsByDefault reports whether the flow's port of a service declares HTTP or gRPC (tasks/global-traffic.md).
func (m model) spillsByDefault(service string) bool {
	port := m.flow.Port
	return (port == loadgen.HTTPPort || port == loadgen.GRPCPort) && !slices.Contains(m.Service(service).Undeclared, port)
}

// standIns returns the pods of the called service on which a backend falls back (tasks/global-traffic.md#failover-of-backends).
func (m model) standIns(rule scenario.Rule, b scenario.Backend) []scenario.Pod {
	called := m.Service(m.flow.To)
	if b.Service == called.Name || rule.Route.Ingress || rule.Route.Pinned || m.Service(b.Service).Namespace != called.Namespace {
		return nil
	}
	except := []string{rule.Cluster}
	for _, other := range rule.Route.Backends {
		if other == b || other.Weight == 0 {
			for _, p := range m.endpoints(m.Service(other.Service), scenario.Clusterset, "") {
				except = append(except, p.Cluster)
			}
		}
	}
	return scenario.Filter(m.endpoints(called, m.flow.By, b.Subset), func(p scenario.Pod) bool { return !slices.Contains(except, p.Cluster) })
}

// moving reports whether a drain or spill-over may move calls between tiers.
func (m model) moving(tiers [][]scenario.Pod, d scenario.Destination) bool {
	drained := func(p scenario.Pod) bool { return m.Drained[p.Cluster] }
	all := slices.Concat(tiers...)
	home := slices.IndexFunc(tiers, func(tier []scenario.Pod) bool { return slices.ContainsFunc(tier, m.sound) })
	weakens := func(p scenario.Pod) bool {
		return !m.sound(p) && slices.ContainsFunc(tiers[home], func(o scenario.Pod) bool { return o.Cluster == p.Cluster })
	}
	return d.SpillOnLoad || slices.ContainsFunc(all, drained) || home >= 0 && slices.ContainsFunc(all, weakens)
}

// guarded reports whether a pod has a policy that can keep a drain or spill-over away (tasks/drain.md#policies).
func (m model) guarded(p scenario.Pod) bool {
	enforced := func(r scenario.Rule) bool { return !r.Access.DryRun && r.Access.Action != "AUDIT" }
	return slices.ContainsFunc(m.policies(scenario.AuthorizationPolicy, p), enforced) || len(m.policies(scenario.RequestAuthentication, p)) > 0
}

// welcoming returns the pods to which a drain or spill-over may move calls: only those that admit them, if their usual pods do.
func (m model) welcoming(all []scenario.Pod, undrained [][]scenario.Pod, path string) []scenario.Pod {
	admits := func(p scenario.Pod) bool { return m.admits(p, path) }
	unknown := func(p scenario.Pod) bool { return !m.sound(p) && !m.unready(p) }
	home := slices.IndexFunc(undrained, func(tier []scenario.Pod) bool { return slices.ContainsFunc(tier, m.sound) })
	if home < 0 || m.ControlFault() || slices.ContainsFunc(all, unknown) || m.admission(undrained[home], path) != Served {
		return all
	}
	return scenario.Filter(all, func(p scenario.Pod) bool { return admits(p) || m.unready(p) })
}

// inside reports whether all boundaries of a name allow a pod (tasks/global-traffic.md#keep-traffic-inside-a-boundary).
func (m model) inside(p scenario.Pod, v scenario.Service, by scenario.Name) bool {
	allows := func(boundary []string) bool {
		return len(boundary) == 0 || slices.Contains(boundary, "cluster/"+p.Cluster) ||
			slices.Contains(boundary, "region/"+scenario.Region(p.Cluster))
	}
	excludes := func(r scenario.Rule) bool {
		visible := r.Cluster == m.caller.cluster && (r.Namespace == m.caller.namespace || r.Namespace == v.Namespace)
		return visible && r.Service == v.Name && (r.By == by || m.spans(v, by)) && !allows(r.Destination.Boundary)
	}
	return allows(m.Mesh(m.caller.cluster).Boundary) && !slices.ContainsFunc(m.Rules, excludes)
}

// crosses reports whether a call would leave its cluster for a pod outside its boundaries. That needs no model of routes.
func crosses(s scenario.State, f scenario.Flow, p scenario.Pod) bool {
	c, _ := callerOf(s, f)
	v := s.Service(f.To)
	if f.From == scenario.Ingress {
		v = s.Service(p.Service)
	}
	return p.Cluster != c.cluster && !model{s, f, c}.inside(p, v, f.By)
}
