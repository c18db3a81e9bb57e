package oracle

import (
	"slices"

	"isthmus.dev/isthmus/test/internal/traffic"
	"isthmus.dev/isthmus/test/scenarios/internal/scenario"
)

// spillsByDefault reports whether the flow's port of a service declares HTTP or gRPC (tasks/global-traffic.md).
func (m model) spillsByDefault(service string) bool {
	port := m.flow.Port
	return (port == traffic.HTTPPort || port == traffic.GRPCPort) && !slices.Contains(m.Service(service).Undeclared, port)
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
	return d.SpillOnLoad || slices.ContainsFunc(tiers, func(tier []scenario.Pod) bool {
		return slices.ContainsFunc(tier, drained) || slices.ContainsFunc(tier, m.unready) && slices.ContainsFunc(tier, m.sound)
	})
}

// guarded reports whether a pod has a policy that can keep a drain or spill-over away (tasks/drain.md#policies).
func (m model) guarded(p scenario.Pod) bool {
	return len(m.policies(scenario.AuthorizationPolicy, p))+len(m.policies(scenario.RequestAuthentication, p)) > 0
}
