package history

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// This file reports what changed about a service in each cluster, and where its exporters' configurations differ.
// It stores nothing: each report is computed from the snapshots of a History.

const (
	maxChanges = 20
	// maxClusterChanges is the limit for a report on all routes and policies.
	maxClusterChanges = 200
	// maxWork limits the pods and objects that one report visits. A report that reaches it covers a shorter period.
	maxWork = 200_000
	// bytesPerWork is how much of an object takes as long to summarize as one visit.
	bytesPerWork = 100
)

// ChangeReporter reports on this cluster.
type ChangeReporter struct {
	Snapshot func() *world.Snapshot
	History  *History
	// DashboardURL is published to the members that may see a service. It may be empty.
	DashboardURL string
}

// For returns what another member may see. The current grants and exports decide, also for an earlier time.
func (r ChangeReporter) For(viewer mesh.ClusterName, q *adminrpc.ChangesRequest) *adminrpc.ChangeReport {
	s, name := r.Snapshot(), serviceOf(q)
	grants := s.Observers()
	granted := func(namespace string) bool {
		return slices.ContainsFunc(grants, func(o *mesh.Observers) bool { return o.See(viewer, namespace) })
	}
	if name.Name == "" {
		if !slices.ContainsFunc(grants, func(o *mesh.Observers) bool { return slices.Contains(o.Clusters, viewer) }) {
			return &adminrpc.ChangeReport{}
		}
		return r.report(q, walk{granted: granted, remote: true})
	}
	if export := ownExport(s, name); !granted(name.Namespace) && (export == nil || !mesh.Admits(export.To, viewer)) {
		return &adminrpc.ChangeReport{}
	}
	out := r.report(q, walk{granted: granted, remote: true})
	out.DashboardUrl = r.DashboardURL
	return out
}

func serviceOf(q *adminrpc.ChangesRequest) mesh.ServiceName {
	return mesh.ServiceName{Namespace: q.GetNamespace(), Name: q.GetName()}
}

// ownExport returns this cluster's export of a service, or nil if none is in effect.
func ownExport(s *world.Snapshot, name mesh.ServiceName) *mesh.Export {
	if imported := s.Imports.At(name); imported != nil {
		for _, e := range imported.Exporters {
			if e.Local != nil {
				return e.Local.Export
			}
		}
	}
	return nil
}

func limitOf(q *adminrpc.ChangesRequest) int {
	if q.GetName() == "" {
		return maxClusterChanges
	}
	return maxChanges
}

func (r ChangeReporter) report(q *adminrpc.ChangesRequest, w walk) *adminrpc.ChangeReport {
	name, now, limit := serviceOf(q), time.Now(), limitOf(q)
	w.service = name
	end := now.Add(Finest) // the history rounds its times up
	if q.GetAtUnixMs() != 0 {
		end = time.UnixMilli(q.GetAtUnixMs())
	}
	out := &adminrpc.ChangeReport{Granted: name.Name == "" || w.granted(name.Namespace)}
	after, err := r.History.At(end)
	if err != nil {
		return out // the history begins later
	}
	if name.Name == "" {
		out.UntilUnixMs = min(end.UnixMilli(), now.UnixMilli())
	} else if ownExport(after.Snapshot, name) != nil {
		out.Routes, out.Policies = routesHash(after.Snapshot, name), policiesHash(after.Snapshot, name)
		if out.Granted { // there are so few modes that the hash reveals the mode
			out.Mtls = modesHash(after.Snapshot, name)
		}
	}
	if !out.Granted {
		return out
	}
	from := time.UnixMilli(q.GetFromUnixMs())
	for {
		out.SinceUnixMs = after.At.UnixMilli()
		earlier := after.At.Add(-time.Nanosecond)
		if q.GetNet() {
			earlier = slices.MaxFunc([]time.Time{from, r.History.Size(now).From}, time.Time.Compare)
		}
		before, err := r.History.At(earlier)
		if err != nil || !after.At.After(from) || !before.At.Before(after.At) || len(out.Changes) == limit || w.work > maxWork {
			return out
		}
		found := slices.Concat(w.objects(before.Snapshot, after.Snapshot), w.rollouts(before.Snapshot, after.Snapshot))
		slices.SortFunc(found, byName)
		for _, c := range found[:min(len(found), limit-len(out.Changes))] {
			c.UnixMs = after.At.UnixMilli()
			out.Changes = append(out.Changes, c)
		}
		if len(out.Changes) < limit {
			after = before
		}
	}
}

func byName(a, b *adminrpc.ServiceChange) int {
	return cmp.Or(cmp.Compare(a.GetKind(), b.GetKind()), cmp.Compare(a.GetNamespace(), b.GetNamespace()),
		cmp.Compare(a.GetName(), b.GetName()), cmp.Compare(a.GetAction(), b.GetAction()),
		cmp.Compare(a.GetVersion(), b.GetVersion()), cmp.Compare(a.GetRevision(), b.GetRevision()))
}

// walk compares consecutive snapshots.
type walk struct {
	service mesh.ServiceName // without a name: all routes and policies
	granted func(namespace string) bool
	remote  bool // the report is for another member
	work    int  // see maxWork
}

// objects returns the changes of the routes and policies that apply to the service in either snapshot.
func (w *walk) objects(a, b *world.Snapshot) (out []*adminrpc.ServiceChange) {
	for name := range immutable.Diff(a.Objects, b.Objects) {
		w.work++
		was, is := sourceOf(a, name), sourceOf(b, name)
		if bytes.Equal(was, is) || !w.applies(a, name) && !w.applies(b, name) {
			continue
		}
		c := &adminrpc.ServiceChange{Action: adminrpc.ServiceChange_UPDATED, Kind: name.Kind, MeshWide: b.IsRoot(name.Namespace)}
		if was == nil {
			c.Action = adminrpc.ServiceChange_ADDED
		} else if is == nil {
			c.Action = adminrpc.ServiceChange_REMOVED
		}
		if w.granted(name.Namespace) {
			c.Namespace, c.Name = name.Namespace, name.Name
			if c.Action == adminrpc.ServiceChange_UPDATED {
				c.Before, c.After = event.Summarize(a, b, name, w.remote)
				w.work += (len(was) + len(is)) / bytesPerWork
			}
		} else if !c.MeshWide {
			continue
		}
		out = append(out, c)
	}
	return out
}

// applies reports whether an object governs the service's hosts or pods, or routes requests to it.
func (w *walk) applies(s *world.Snapshot, name mesh.ObjectName) bool {
	o := objectOf(s, name)
	if o == nil {
		return false
	}
	if w.service.Name == "" {
		return o.Access != nil || o.Traffic != nil || o.Gated != nil || o.Route != nil || o.Policy != nil
	}
	if o.Access != nil {
		if !slices.Contains(mesh.NamespacesOf(w.service.Namespace), name.Namespace) && !s.IsRoot(name.Namespace) {
			return false
		}
		w.work += len(podsOf(s, w.service))
		return policiesOf(s, w.service)[name]
	}
	for _, host := range []mesh.Host{w.service.LocalHost(), w.service.ClusterSetHost()} {
		if senders := s.Senders.At(host); senders != nil && senders.At(name) != nil {
			return true
		}
	}
	return routesOf(s, w.service)[name]
}

// revision identifies the pods that were made from one template.
type revision struct{ workload, version, hash string }

// rollouts returns the revisions that got their first pod or lost their last.
func (w *walk) rollouts(a, b *world.Snapshot) (out []*adminrpc.ServiceChange) {
	if a.Backends.At(w.service) == b.Backends.At(w.service) {
		return nil
	}
	was, is := w.revisions(a), w.revisions(b)
	all := maps.Clone(was)
	maps.Copy(all, is)
	for r := range all {
		if was[r] == is[r] {
			continue
		}
		c := &adminrpc.ServiceChange{
			Action: adminrpc.ServiceChange_ADDED, Kind: mesh.KindWorkload,
			Namespace: w.service.Namespace, Name: r.workload, Version: r.version, Revision: r.hash,
		}
		if was[r] {
			c.Action = adminrpc.ServiceChange_REMOVED
		}
		out = append(out, c)
	}
	return out
}

func (w *walk) revisions(s *world.Snapshot) map[revision]bool {
	out := map[revision]bool{}
	for _, pod := range podsOf(s, w.service) {
		w.work++
		party, labels := traffic.Of("", pod), pod.Labels
		hash := cmp.Or(labels["pod-template-hash"], labels["rollouts-pod-template-hash"], labels["controller-revision-hash"])
		out[revision{party.Workload, party.Version, hash}] = true
	}
	return out
}
