package event

import (
	"maps"
	"time"

	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// stopGrace is how long a workload may outlive the graceful shutdown of its proxy. The kubelet stops a pod's sidecar first, and
// reports the pod's end afterwards.
const stopGrace = time.Minute

// Stop is the graceful shutdown of a proxy whose workload still exists.
type Stop struct {
	At  time.Time
	UID string // of the workload
}

// Stops returns the value of b.Stops, given the facts before b. a is nil before the first.
func Stops(a, b *Facts) map[mesh.ProxyID]Stop {
	if a == nil {
		return nil
	}
	stops := maps.Clone(a.Stops)
	for id := range immutable.Diff(a.Proxies, b.Proxies) {
		before, now, workload := a.Proxies.At(id), b.Proxies.At(id), a.Snapshot.Workloads.At(id.Workload())
		if workload != nil && before != nil && before.Connected && now != nil && !now.Connected && now.Draining {
			if stops == nil {
				stops = map[mesh.ProxyID]Stop{}
			}
			stops[id] = Stop{At: b.Now, UID: workload.UID}
		}
	}
	maps.DeleteFunc(stops, func(id mesh.ProxyID, stop Stop) bool {
		return !b.abandoned(id, stop) || b.Now.Sub(stop.At) >= stopGrace
	})
	return stops
}

// abandoned reports whether the workload of a stopped proxy still exists without a proxy.
func (f *Facts) abandoned(id mesh.ProxyID, stop Stop) bool {
	workload, proxy := f.Snapshot.Workloads.At(id.Workload()), f.Proxies.At(id)
	return workload != nil && workload.UID == stop.UID && (proxy == nil || !proxy.Connected)
}

// overdueStops warns of the proxies that shut down gracefully but left their workloads running.
func (s *step) overdueStops() {
	for id, stop := range s.a.Stops {
		if s.b.Now.Sub(stop.At) >= stopGrace && s.b.abandoned(id, stop) {
			s.add(Warning, Disconnected, mesh.ObjectName{Kind: KindProxy, Namespace: id.Namespace, Name: id.Instance},
				"%s proxy has shut down, but its workload still exists", id.Kind)
		}
	}
}

// replaceable reports whether a proxy may shut down without a warning. The last east-west gateway may not.
func (s *step) replaceable(id mesh.ProxyID) bool {
	if id.Kind != mesh.EastWest {
		return true
	}
	for other, standing := range s.b.Proxies.All() {
		if other.Kind == mesh.EastWest && standing.Connected {
			return true
		}
	}
	return false
}
