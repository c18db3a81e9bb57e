package observability

import (
	"sync"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// Findings are what is found in the configuration of a state, looked for once for all who ask: metrics are read all the time, and the
// status of objects follows.
type Findings struct {
	mu       sync.Mutex
	snapshot *world.Snapshot // that was looked at last
	objects  map[mesh.ObjectName][]mesh.Finding
	all      []mesh.Finding // those about other clusters' rules, too
}

// about gives the findings about each object of a state, and all. They are everybody's: nobody changes them.
func (f *Findings) about(s *world.Snapshot) (objects map[mesh.ObjectName][]mesh.Finding, all []mesh.Finding) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.snapshot != s {
		f.snapshot, f.objects, f.all = s, analyze.Objects(s), analyze.Producers(s)
		for _, of := range f.objects {
			f.all = append(f.all, of...)
		}
	}
	return f.objects, f.all
}

// ByObject returns the findings about each object.
func (f *Findings) ByObject(s *world.Snapshot) map[mesh.ObjectName][]mesh.Finding {
	objects, _ := f.about(s)
	return objects
}
