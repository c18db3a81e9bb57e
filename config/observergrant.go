package config

import (
	"slices"

	"isthmus.dev/isthmus/api/crdpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// observerGrantFields says what is done with each field of isthmus.dev ObserverGrant.
var observerGrantFields = fieldTable([]field{
	{path: "spec.clusters", note: "Names of the member clusters that receive access.", test: "federation/observe TestSight"},
	{path: "spec.namespaces", note: "The namespaces whose telemetry the listed clusters can see. `\"*\"` means all.", test: "federation/observe TestSight"},
	{path: "spec.include", values: []string{"services", "callers", "traces"}, standard: "services", note: "`services`: request count, status, causes of failures and latency of each service, exported or not, and the names and times of its route, policy and rollout changes. `callers`: also which clusters call it. `traces`: also the spans of individual requests, the failures that the namespaces' clients see and, with `callers`, which workloads call it. Both together also let `whatif` read each workload's clients, labels, ports and policy names.", test: "federation/observe TestSight"},
})

// maxObservers bounds the lists of an ObserverGrant.
const maxObservers = 1000

// lowerObserverGrant makes the grant of one object.
func lowerObserverGrant(m *maker, spec *crdpb.ObserverGrant) *rule.Object {
	out := &rule.Observers{Origin: m.origin()}
	out.Namespaces = spec.Namespaces
	out.Callers, out.Traces = slices.Contains(spec.Include, crdpb.Include_callers), slices.Contains(spec.Include, crdpb.Include_traces)
	for _, list := range []struct {
		field string
		names []string
	}{{"clusters", spec.Clusters}, {"namespaces", spec.Namespaces}} {
		if len(list.names) == 0 || len(list.names) > maxObservers {
			m.invalid([]any{"spec", list.field}, "%d %s are listed, expected 1 to %d", len(list.names), list.field, maxObservers)
		}
	}
	for i, name := range spec.Clusters {
		cluster := mesh.ClusterName(name)
		if err := cluster.Validate(); err != nil {
			m.invalid([]any{"spec", "clusters", i}, "%v", err)
		}
		out.Clusters = append(out.Clusters, cluster)
	}
	for i, name := range spec.Namespaces {
		if name != "*" && !mesh.IsLabel(name) {
			m.invalid([]any{"spec", "namespaces", i}, "namespace %q is not a DNS-1123 label", name)
		}
	}
	return &rule.Object{Name: m.item.ID(), Observers: out, Source: m.whole}
}
