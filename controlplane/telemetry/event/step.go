package event

import (
	"cmp"
	"fmt"
	"slices"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// step compares two moments.
type step struct {
	a, b *Facts
	self mesh.ClusterName // "" of a cluster that is in no federation
	out  []Event
}

// Step says what has happened between two moments, ordered by what it happened to. A is nil before the first. Until the
// state is complete nothing happens: what is only being loaded is no news.
func Step(a, b *Facts) []Event {
	if !b.Snapshot.Ready {
		return nil
	}
	s := &step{a: a, b: b}
	if b.Snapshot.Trust != nil {
		s.self = b.Snapshot.Trust.Self
	}
	if a == nil || !a.Snapshot.Ready {
		s.started()
		return s.out
	}
	s.membership()
	s.members()
	s.drains()
	s.document()
	s.objects()
	s.backends()
	s.imports()
	s.leftOut()
	s.proxies()
	s.overdueStops()
	s.certificates()
	slices.SortStableFunc(s.out, func(x, y Event) int {
		return cmp.Or(cmp.Compare(x.Object.Kind, y.Object.Kind), cmp.Compare(x.Object.Namespace, y.Object.Namespace), cmp.Compare(x.Object.Name, y.Object.Name))
	})
	return s.out
}

// add tells of something that this cluster knows by itself.
func (s *step) add(t Type, reason Reason, about mesh.ObjectName, format string, args ...any) {
	s.out = append(s.out, Event{Type: t, Reason: reason, Object: about, Cluster: s.self, Message: fmt.Sprintf(format, args...)})
}

// tell adds what a cluster has told, be it this one.
func (s *step) tell(of mesh.ClusterName, t Type, reason Reason, about mesh.ObjectName, format string, args ...any) {
	s.add(t, reason, about, format, args...)
	e := &s.out[len(s.out)-1]
	e.Cluster, e.Other = of, of != s.self
}

func clusterObject(c mesh.ClusterName) mesh.ObjectName {
	return mesh.ObjectName{Kind: KindCluster, Name: string(c)}
}

func serviceObject(n mesh.ServiceName) mesh.ObjectName {
	return mesh.ObjectName{Kind: config.KindService, Namespace: n.Namespace, Name: n.Name}
}

// started is the first event of all. What is near its end by then is told again: nobody may have seen it before.
func (s *step) started() {
	w := s.b.Snapshot
	s.add(Normal, Started, mesh.ObjectName{Kind: KindControlPlane, Name: cmp.Or(string(s.self), "alone")},
		"version %s started with %d local services and %d workloads", s.b.Version, w.Services.Len(), w.Workloads.Len())
	s.certificates()
}

// objects are those of the configuration.
func (s *step) objects() {
	a, b := s.a.Snapshot, s.b.Snapshot
	changed := map[mesh.ObjectName]bool{}
	for name := range immutable.Diff(a.Objects, b.Objects) {
		changed[name] = true
	}
	for name := range immutable.Diff(a.Findings, b.Findings) {
		changed[name] = true
	}
	for name := range changed {
		was, is := a.Objects.At(name), b.Objects.At(name)
		before, now := firstError(a, name), firstError(b, name)
		switch {
		case now != "":
			if now != before {
				s.add(Warning, Invalid, name, "invalid and not applied: %s", now)
			}
		case is == nil && (was != nil || before != ""):
			s.add(Normal, Deleted, name, "deleted")
		case is != nil && was == nil:
			s.add(Normal, Applied, name, "created and applied")
		case is != was:
			s.add(Normal, Applied, name, "%s", Updated(Summarize(a, b, name, false)))
		}
	}
}

// firstError is why an object is refused; "" if it is not.
func firstError(s *world.Snapshot, name mesh.ObjectName) string {
	if all := s.Findings.At(name); all != nil {
		for _, f := range *all {
			if f.Level == mesh.LevelError {
				return f.Message
			}
		}
	}
	return ""
}

// backends are who stands behind the services of this cluster.
func (s *step) backends() {
	a, b := s.a.Snapshot, s.b.Snapshot
	for name := range immutable.Diff(a.Backends, b.Backends) {
		service := b.Services.At(name)
		if service == nil || service.Outside != nil {
			continue
		}
		before, _ := answering(a, name)
		now, all := answering(b, name)
		switch {
		case before > 0 && now == 0 && all == 0:
			s.add(Warning, NoEndpoints, serviceObject(name), "the last endpoint was removed")
		case before > 0 && now == 0:
			s.add(Warning, NoEndpoints, serviceObject(name), "0 of %d endpoints are ready", all)
		case before == 0 && now > 0:
			s.add(Normal, HasEndpoints, serviceObject(name), "%d of %d endpoints are ready", now, all)
		}
		if was := a.Backends.At(name); all == 0 && was != nil && slices.ContainsFunc(was.Instances, s.crashed) {
			s.add(Warning, Crashed, serviceObject(name), "the last workload failed, and was deregistered")
		}
	}
}

// crashed reports whether a workload that has just been removed was failing, and had announced no shutdown. A crashed pod
// stays among its Service's endpoints, so only WorkloadEntries count.
func (s *step) crashed(w *mesh.Workload) bool {
	id := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: w.Name.Namespace, Instance: w.Name.Name}
	proxy := cmp.Or(s.b.Proxies.At(id), s.a.Proxies.At(id))
	return w.Entry && !w.Ready && !s.expected(id) && proxy != nil && !proxy.Draining
}

// answering counts the workloads behind a service.
func answering(s *world.Snapshot, name mesh.ServiceName) (ready, all int) {
	service, backends := s.Services.At(name), s.Backends.At(name)
	if service == nil || backends == nil {
		return 0, 0
	}
	for _, w := range backends.Instances {
		if w.Answers(service) {
			ready++
		}
	}
	return ready, len(backends.Instances)
}

// proxies are this cluster's.
func (s *step) proxies() {
	for id := range immutable.Diff(s.a.Proxies, s.b.Proxies) {
		var before, now mesh.Standing
		if was := s.a.Proxies.At(id); was != nil {
			before = *was
		}
		if is := s.b.Proxies.At(id); is != nil {
			now = *is
		}
		about := mesh.ObjectName{Kind: KindProxy, Namespace: id.Namespace, Name: id.Instance}
		switch {
		case now.Connected && !before.Connected:
			s.add(Normal, Connected, about, "%s proxy connected", id.Kind)
		case before.Connected && !now.Connected && s.expected(id) && now.Draining && s.replaceable(id):
			s.add(Normal, Disconnected, about, "%s proxy shut down", id.Kind)
		case before.Connected && !now.Connected && s.expected(id):
			s.add(Warning, Disconnected, about, "%s proxy disconnected; if it is still running, it keeps its last configuration", id.Kind)
		case before.Connected && !now.Connected:
			s.add(Normal, Disconnected, about, "%s proxy stopped with its workload", id.Kind)
		}
		switch {
		case now.Refused == before.Refused || !now.Connected:
		case now.Refused != "":
			s.add(Warning, ConfigRefused, about, "Envoy rejected the update: %s", now.Refused)
		default:
			s.add(Normal, ConfigAccepted, about, "Envoy accepted its configuration again")
		}
	}
}

// expected tells whether a proxy should be there. Gateways between clusters are no workloads: they always should.
func (s *step) expected(id mesh.ProxyID) bool {
	return id.Kind == mesh.EastWest || s.b.Snapshot.Workloads.At(id.Workload()) != nil
}
