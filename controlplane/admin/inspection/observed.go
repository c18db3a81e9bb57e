package inspection

import (
	"cmp"
	"iter"
	"net/http"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// maxMemberClients limits the entries that one member reports for a service.
const maxMemberClients = 500

// identity is a client's principal. The zero value is a plaintext client, and other stands for a cluster's unlisted identities.
type identity struct {
	principal string
	other     mesh.ClusterName
}

// client is what the metrics show of one identity.
type client struct {
	served, denied uint64
	servedIn       []string
	// ports are this cluster's ports of the services that have served it.
	ports []uint32
}

func (r *report) client(id identity) *client {
	if r.clients[id] == nil {
		r.clients[id] = &client{}
	}
	return r.clients[id]
}

func (r *report) count(principal string, in mesh.ClusterName, served, denied uint64, ports []uint32) {
	if served == 0 && denied == 0 {
		return
	}
	c := r.client(identity{principal: principal})
	c.served, c.denied = c.served+served, c.denied+denied
	if served > 0 {
		c.servedIn, c.ports = union(c.servedIn, string(in)), union(c.ports, ports...)
	}
}

func union[T cmp.Ordered](set []T, more ...T) []T {
	set = append(set, more...)
	slices.Sort(set)
	return slices.Compact(set)
}

// outcome splits a row into served and denied calls. Metrics do not show whether a proxy or the application responded
// with 401 or 403, and neither is a reason to allow the client.
func outcome(row *telemetry.Row) (served, denied uint64) {
	const grpcPermissionDenied, grpcUnauthenticated = "7", "16"
	switch {
	case row.Denied > 0 && !row.Protocol.IsHTTP(): // denied requests are counted below, by their status
		return 0, row.Denied
	case !row.InUse():
		return 0, 0
	case row.PeakOpen > 0 && row.Opened == 0: // a stream, or a connection from before the window
		return max(row.PeakOpen, row.Closed), 0
	case row.Code == http.StatusUnauthorized, row.Code == http.StatusForbidden:
		return 0, row.Requests
	case row.GRPC == grpcPermissionDenied, row.GRPC == grpcUnauthenticated:
		return 0, row.Requests
	case row.Protocol.IsHTTP() && (row.Code == 0 || row.Reporter == traffic.Source && row.Destination.Principal == ""):
		return 0, 0 // no server responded
	case row.Protocol.IsHTTP():
		return row.Requests, 0
	case row.Reporter == traffic.Source: // a client's proxy also opens the connections that the server then denies
		return min(row.Sent, max(row.Closed, 1)), 0
	case row.Opened > 0:
		return row.Opened, 0
	case row.Sent > 0 || row.Received > 0 && row.Closed == 0: // it was opened before the window
		return 1, 0
	}
	return 0, 0
}

// serviceOf returns the service that a row's calls were routed to.
func serviceOf(row *telemetry.Row) (name mesh.ServiceName, clusterSet bool) {
	name, clusterSet, _ = mesh.ParseHost(cmp.Or(row.Backend, row.Service))
	return name, clusterSet
}

// canFailOver reports whether a row has calls of this cluster's clients that any exporter of the service could receive.
func canFailOver(s *world.Snapshot, self mesh.ClusterName, row *telemetry.Row, service mesh.ServiceName) bool {
	if row.From != self || row.Reporter != traffic.Source || row.Source.Principal == "" || row.Destination.Cluster == "" {
		return false
	}
	name, clusterSet := serviceOf(row)
	return name == service && (clusterSet || row.Destination.Cluster != self || s.Global.At(service) != nil)
}

// observe counts the calls that the service's sidecars received, and those of local clients that another cluster served.
// A policy selects workloads, so calls to the other services of the same workloads count too.
func (r *report) observe(rows iter.Seq[*telemetry.Row]) {
	selected, running := map[string][]*mesh.Workload{}, map[string]bool{}
	for _, instance := range r.instances {
		name := traffic.Of(r.self, instance).Workload
		selected[name] = append(selected[name], instance)
	}
	for name, instance := range r.mesh.Snapshot.Workloads.All() {
		if name.Namespace == r.name.Namespace {
			running[traffic.Of(r.self, instance).Workload] = true
		}
	}
	own, unnamed := r.ports(r.instances, &r.name), false
	for row := range rows {
		served, denied := outcome(row)
		switch to := row.Destination; {
		case to.Cluster != r.self && canFailOver(r.mesh.Snapshot, r.self, row, r.name):
			r.count(row.Source.Principal, to.Cluster, served, denied, own)
		case row.From != r.self && denied > 0 && row.Denied > 0: // a TCP client's own proxy cannot tell that it was denied
			if service, _ := serviceOf(row); service == r.name && row.Source.Cluster == r.self && row.Source.Principal != "" {
				r.count(row.Source.Principal, to.Cluster, 0, denied, nil)
			}
		case row.From != r.self || row.Reporter != traffic.Destination:
		case to.Namespace == "":
			unnamed = true
		case to.Namespace == r.name.Namespace:
			service, _ := serviceOf(row)
			if instances := selected[to.Workload]; len(instances) > 0 {
				ports := r.ports(instances, &service)
				if len(ports) == 0 { // the metric does not name the service
					ports = r.ports(instances, nil)
				}
				r.count(row.Source.Principal, r.self, served, denied, ports)
			} else if service == r.name && !running[to.Workload] { // a version that has been replaced
				r.count(row.Source.Principal, r.self, served, denied, own)
			}
		}
	}
	if unnamed {
		r.note(noteUnnamed)
	}
}

func (r *report) ports(instances []*mesh.Workload, only *mesh.ServiceName) (out []uint32) {
	for _, w := range instances {
		out = append(out, servedPorts(r.mesh.Snapshot, w, only)...)
	}
	return union(out)
}

// importers returns the members whose calls to the service may go to another cluster than this one.
func (r *report) importers() (out []mesh.ClusterName) {
	trust, exported := r.mesh.Snapshot.Trust, r.service != nil && r.service.Export != nil
	if trust == nil || len(r.otherExporters()) == 0 || !exported && len(r.instances) > 0 {
		return nil
	}
	for _, m := range trust.Members {
		if m.Name != r.self && (!exported || mesh.Admits(r.service.Export.To, m.Name)) {
			out = append(out, m.Name)
		}
	}
	return out
}

// addRemote adds the clients that members reported, and returns the longest period of their reports. The reports are untrusted.
func (r *report) addRemote(members []mesh.ClusterName, reports map[mesh.ClusterName]*peerrpc.ListClientsResponse, span time.Duration,
) (longest time.Duration) {
	var silent, hidden, partial []string
	trust, ports := r.mesh.Snapshot.Trust, r.ports(r.instances, &r.name)
	for _, member := range members {
		response := reports[member]
		if response == nil {
			silent = append(silent, string(member))
			continue
		} else if response.GetHidden() {
			hidden = append(hidden, string(member))
			continue
		}
		clients := response.GetClients()
		if len(clients) > 0 {
			longest = max(longest, time.Duration(min(response.GetSpanMs(), retention.Milliseconds()))*time.Millisecond)
		}
		incomplete := response.GetPartial() || len(clients) > maxMemberClients || response.GetSpanMs() < (span-spanSlack).Milliseconds()
		for _, c := range clients[:min(len(clients), maxMemberClients)] {
			in := mesh.ClusterName(c.GetServedIn())
			if !mesh.IsLabel(c.GetNamespace()) || !mesh.IsObjectName(c.GetServiceAccount()) || in.Validate() != nil || in == r.self {
				incomplete = true
				continue
			}
			id := mesh.WorkloadID(mesh.TrustDomainOf(member, trust.Federation), c.GetNamespace(), c.GetServiceAccount())
			const maxCount = 1 << 40 // so that sums cannot overflow
			r.count(principalOf(id), in, min(c.GetServed(), maxCount), min(c.GetDenied(), maxCount), ports)
		}
		if incomplete {
			partial = append(partial, string(member))
		}
	}
	r.noteAbout(noteHidden, hidden)
	r.noteAbout(noteSilent, silent)
	r.noteAbout(notePartial, partial)
	return longest
}

func principalOf(id mesh.SPIFFEID) string { return string(id.TrustDomain) + id.Path }

// Member reports this cluster's clients to the other members.
type Member struct {
	Snapshot func() *world.Snapshot
	Window   func(now time.Time, d time.Duration) telemetry.Window
	// Started is when this control plane began to collect metrics.
	Started time.Time
}

func (m Member) window(q *peerrpc.ListClientsRequest) telemetry.Window {
	now := time.Now()
	w := m.Window(now, time.Duration(min(max(q.GetWindowMs(), 0), retention.Milliseconds()))*time.Millisecond)
	w.Span = min(w.Span, now.Sub(m.Started)) // see [Server.collected]
	return w
}

// ListClients returns the local clients of a service whose calls went to other clusters than the viewer. Identities are as
// sensitive as the spans that contain them, so the viewer needs an ObserverGrant with traces.
func (m Member) ListClients(viewer mesh.ClusterName, q *peerrpc.ListClientsRequest) *peerrpc.ListClientsResponse {
	if len(q.GetServerNamespaces()) > 0 {
		return m.listServers(viewer, q)
	}
	s, service := m.Snapshot(), mesh.ServiceName{Namespace: q.GetNamespace(), Name: q.GetName()}
	granted := func(namespace string) bool {
		return slices.ContainsFunc(s.Observers(), func(o *mesh.Observers) bool { return o.Traces && o.See(viewer, namespace) })
	}
	if !granted(service.Namespace) {
		return &peerrpc.ListClientsResponse{Hidden: true}
	}
	w := m.window(q)
	out := &peerrpc.ListClientsResponse{SpanMs: w.Span.Milliseconds(), Partial: !s.Ready}
	entries := map[[2]string]*peerrpc.ServiceClient{}
	for row := range w.Rows() {
		if row.From == w.Self && row.Reporter == traffic.Source && row.Source.Namespace == "" {
			out.Partial = true
		}
		if row.Destination.Cluster == viewer || !canFailOver(s, w.Self, row, service) {
			continue
		}
		id, _ := mesh.ParseSPIFFEID("spiffe://" + row.Source.Principal)
		namespace, account, ok := id.Workload()
		key := [2]string{row.Source.Principal, string(row.Destination.Cluster)}
		if entries[key] == nil {
			if !ok || !granted(namespace) || len(entries) == maxMemberClients {
				out.Partial = true
				continue
			}
			entries[key] = &peerrpc.ServiceClient{Namespace: namespace, ServiceAccount: account, ServedIn: key[1]}
			out.Clients = append(out.Clients, entries[key])
		}
		served, denied := outcome(row)
		entries[key].Served += served
		entries[key].Denied += denied
	}
	return out
}
