package inspection

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule"
)

// This file lists the clients that this cluster's workloads have served, for a preview here or in another cluster.

// workloadName is a workload as metrics name it.
type workloadName struct{ namespace, name string }

func (n workloadName) String() string { return n.namespace + "/" + n.name }

func (n workloadName) compare(o workloadName) int { return cmp.Compare(n.String(), o.String()) }

// workloadsOf groups the instances of some namespaces.
func workloadsOf(s *world.Snapshot, in func(namespace string) bool) map[workloadName][]*mesh.Workload {
	out := map[workloadName][]*mesh.Workload{}
	for name, w := range s.Workloads.All() {
		if in(name.Namespace) {
			key := workloadName{name.Namespace, traffic.Of("", w).Workload}
			out[key] = append(out[key], w)
		}
	}
	return out
}

// clientsOf returns the clients that each workload has served, sorted. unnamed is set if the store has dropped some names.
func clientsOf(s *world.Snapshot, workloads map[workloadName][]*mesh.Workload, rows iter.Seq[*telemetry.Row],
) (out map[workloadName][]*peerrpc.ServedClient, unnamed bool) {
	running, out := workloadsOf(s, func(string) bool { return true }), map[workloadName][]*peerrpc.ServedClient{}
	for row := range rows {
		served, _ := outcome(row)
		if row.From != s.Identity.Self || row.Reporter != traffic.Destination || served == 0 {
			continue
		}
		unnamed = unnamed || row.Destination.Namespace == ""
		service, _ := serviceOf(row)
		names := []workloadName{{row.Destination.Namespace, row.Destination.Workload}}
		if backends := s.Backends.At(service); running[names[0]] == nil && backends != nil { // a version that has been replaced
			for _, w := range backends.Instances {
				names = append(names, workloadName{w.Name.Namespace, traffic.Of("", w).Workload})
			}
			slices.SortFunc(names, workloadName.compare)
		}
		for _, name := range slices.Compact(names) {
			if len(workloads[name]) == 0 {
				continue
			}
			i, found := slices.BinarySearchFunc(out[name], row.Source.Principal, func(c *peerrpc.ServedClient, principal string) int {
				return cmp.Compare(c.GetPrincipal(), principal)
			})
			if !found {
				out[name] = slices.Insert(out[name], i, &peerrpc.ServedClient{Principal: row.Source.Principal})
			}
			c, ports := out[name][i], portsOf(s, workloads[name][0], service, row)
			c.Served += served
			if row.Protocol.IsHTTP() {
				c.HttpPorts = union(c.HttpPorts, ports...)
			} else {
				c.TcpPorts = union(c.TcpPorts, ports...)
			}
		}
	}
	return out, unnamed
}

// portsOf returns the ports of an instance that a row's calls may have used. Metrics have only the service and the protocol.
func portsOf(s *world.Snapshot, w *mesh.Workload, name mesh.ServiceName, row *telemetry.Row) (out []uint32) {
	if service := s.Services.At(name); service != nil {
		for _, p := range service.Ports {
			if n := service.TargetPortAt(w, p); n != 0 && (p.Detect || p.Protocol.IsHTTP() == row.Protocol.IsHTTP()) {
				out = append(out, n)
			}
		}
	}
	if len(out) > 0 {
		return out
	}
	if row.Service != inboundPassthrough {
		out = servedPorts(s, w, nil)
	}
	if len(out) == 0 {
		out = []uint32{explain.OtherPort}
	}
	return out
}

// inboundPassthrough is the service in the metrics of a port that no Service names.
const inboundPassthrough = "InboundPassthroughCluster"

// listServers reports workloads with their clients. The viewer needs the grant that shows which workloads call a service.
func (m Member) listServers(viewer mesh.ClusterName, q *peerrpc.ListClientsRequest) *peerrpc.ListClientsResponse {
	s, report := m.Snapshot(), &peerrpc.Servers{}
	grants := s.Observers()
	report.Namespaces = slices.DeleteFunc(union(q.GetServerNamespaces()), func(namespace string) bool {
		return !slices.ContainsFunc(grants, func(o *mesh.Observers) bool { return o.Callers && o.Traces && o.See(viewer, namespace) })
	})
	if len(report.Namespaces) == 0 || s.Identity == nil {
		return &peerrpc.ListClientsResponse{Servers: &peerrpc.Servers{}}
	}
	w, keys := m.window(q), union(q.GetServerLabels())
	workloads := workloadsOf(s, func(namespace string) bool { return isIn(report.Namespaces, namespace) })
	clients, unnamed := clientsOf(s, workloads, w.Rows())
	out, size := &peerrpc.ListClientsResponse{Servers: report, SpanMs: w.Span.Milliseconds(), Partial: unnamed || !s.Ready}, 0
	for _, name := range slices.SortedFunc(maps.Keys(workloads), workloadName.compare) {
		first := len(report.Items)
		for _, instance := range workloads[name] {
			if instance.Bare || instance.Kind() != mesh.Sidecar {
				continue
			}
			out.Partial = out.Partial || hidesMetrics(s, instance)
			labels := maps.Clone(s.Injected(instance).Labels)
			maps.DeleteFunc(labels, func(key, _ string) bool { return !isIn(keys, key) })
			if slices.ContainsFunc(report.Items[first:], func(o *peerrpc.Server) bool { return maps.Equal(o.GetLabels(), labels) }) {
				continue
			}
			size += 1 + len(clients[name])
			if size > maxServerEntries {
				out.Partial = true
				return out
			}
			report.Items = append(report.Items, &peerrpc.Server{
				Namespace: name.namespace, Workload: name.name, Labels: labels, Policies: decidingPolicies(s, instance), Clients: clients[name],
			})
		}
	}
	return out
}

// maxServerEntries limits the servers and clients in one member's report, together.
const maxServerEntries = 1000

func isIn(sorted []string, s string) bool {
	_, found := slices.BinarySearch(sorted, s)
	return found
}

// decidingPolicies names the objects that may admit a client although a new policy does not; see [peerrpc.Server].
func decidingPolicies(s *world.Snapshot, w *mesh.Workload) (out []string) {
	guard := build.Guard(s, w)
	for _, policy := range guard.Of(rule.Admit) {
		out = append(out, policy.Object.String())
	}
	for _, port := range slices.Concat(servedPorts(s, w, nil), guard.PlaintextPorts(), []uint32{explain.OtherPort}) {
		if _, by := guard.Mode(port); by.Object.Kind != "" {
			out = append(out, by.Object.String())
		}
	}
	return union(out)
}
