package observability

import (
	"iter"
	"maps"
	"sync"
	"time"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// A full analysis costs in proportion to the objects and pods, and so does the pause before the next one.
const pausePerObject, maxPause = 10 * time.Millisecond, time.Minute

// Findings shares one analysis among the metrics, the health summary and the objects' status.
type Findings struct {
	mu sync.Mutex
	// full is the snapshot of the last full analysis, and snapshot that of the last analysis of any size.
	full, snapshot *world.Snapshot
	due            time.Time // when the pause ends
	objects        map[mesh.ObjectName][]mesh.Finding
	all            []mesh.Finding // those about other clusters' rules, too
}

// about returns the findings about each object, and all findings. Callers must not change them. They always reflect the
// configuration in each object's own namespace and in the root namespaces. Unless exact is set, they may lag behind the rest of
// the snapshot, such as pods, by up to maxPause.
func (f *Findings) about(s *world.Snapshot, exact bool) (objects map[mesh.ObjectName][]mesh.Finding, all []mesh.Finding) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.full == s && f.snapshot == s {
		return f.objects, f.all
	}
	var changed map[string]bool
	full := exact || !time.Now().Before(f.due) || f.snapshot.Ready != s.Ready
	if !full {
		changed, full = changedNamespaces(f.snapshot, s)
	}
	switch {
	case full:
		f.full, f.objects = s, analyze.Objects(s)
		f.due = time.Now().Add(min(time.Duration(s.Objects.Len()+s.Workloads.Len())*pausePerObject, maxPause))
	case len(changed) > 0:
		f.objects = reanalyzed(f.objects, s, changed)
	default:
		return f.objects, f.all
	}
	f.snapshot, f.all = s, analyze.Producers(s)
	for _, of := range f.objects {
		f.all = append(f.all, of...)
	}
	return f.objects, f.all
}

// changedNamespaces returns those whose configuration differs. everywhere is set if a change applies to the whole mesh.
func changedNamespaces(a, b *world.Snapshot) (changed map[string]bool, everywhere bool) {
	changed = map[string]bool{}
	for _, names := range []iter.Seq[mesh.ObjectName]{
		immutable.Diff(a.Objects, b.Objects), immutable.Diff(a.Findings, b.Findings), immutable.Diff(a.Rejected, b.Rejected),
	} {
		for name := range names {
			if name.Namespace == "" || name.Namespace == mesh.SystemNamespace || b.IsRoot(name.Namespace) {
				return nil, true
			}
			changed[name.Namespace] = true
		}
	}
	return changed, false
}

// reanalyzed returns a copy of some findings, in which those of some namespaces are current.
func reanalyzed(before map[mesh.ObjectName][]mesh.Finding, s *world.Snapshot, namespaces map[string]bool) map[mesh.ObjectName][]mesh.Finding {
	out, done, analyzer := maps.Clone(before), map[mesh.ObjectName]bool{}, analyze.New(s)
	for _, names := range []iter.Seq[mesh.ObjectName]{s.Objects.Keys(), s.Findings.Keys(), maps.Keys(before)} {
		for name := range names {
			if !namespaces[name.Namespace] || done[name] {
				continue
			}
			done[name], out[name] = true, analyzer.Object(name)
			if len(out[name]) == 0 {
				delete(out, name)
			}
		}
	}
	return out
}

// ByObject returns the recent findings about each object.
func (f *Findings) ByObject(s *world.Snapshot) map[mesh.ObjectName][]mesh.Finding {
	objects, _ := f.about(s, false)
	return objects
}
