package observability

import (
	"sync"
	"time"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// An analysis costs in proportion to the objects and pods, and so does the pause before the next one of the same configuration.
const pausePerObject, maxPause = 10 * time.Millisecond, time.Minute

// Findings shares one analysis among the metrics, the health summary and the objects' status.
type Findings struct {
	mu       sync.Mutex
	snapshot *world.Snapshot // that was looked at last
	due      time.Time       // when the pause ends
	objects  map[mesh.ObjectName][]mesh.Finding
	all      []mesh.Finding // those about other clusters' rules, too
}

// about returns the findings about each object, and all findings. Callers must not change them. They always reflect the
// snapshot's configuration objects. Unless exact is set, they may lag behind the rest of it, such as pods, by up to maxPause.
func (f *Findings) about(s *world.Snapshot, exact bool) (objects map[mesh.ObjectName][]mesh.Finding, all []mesh.Finding) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.snapshot != s && (exact || !time.Now().Before(f.due) || !sameConfiguration(f.snapshot, s)) {
		f.snapshot, f.objects, f.all = s, analyze.Objects(s), analyze.Producers(s)
		f.due = time.Now().Add(min(time.Duration(s.Objects.Len()+s.Workloads.Len())*pausePerObject, maxPause))
		for _, of := range f.objects {
			f.all = append(f.all, of...)
		}
	}
	return f.objects, f.all
}

func sameConfiguration(a, b *world.Snapshot) bool {
	return a.Ready == b.Ready && a.Objects.Same(b.Objects) && a.Findings.Same(b.Findings) && a.Rejected.Same(b.Rejected)
}

// ByObject returns the recent findings about each object.
func (f *Findings) ByObject(s *world.Snapshot) map[mesh.ObjectName][]mesh.Finding {
	objects, _ := f.about(s, false)
	return objects
}
