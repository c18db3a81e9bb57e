package app

import (
	"context"
	"reflect"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/controlplane/status"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

const (
	// markEvery is how often it is looked what is found in the objects, after changes.
	markEvery = 5 * time.Second
	// marksASecond bounds how many objects are marked, one by one.
	marksASecond = 20
)

// markObjects has the status of each object say what was found in it, also what shows only among others, until ctx ends. One in which nothing was
// ever found is left as it is.
func (cp *controlPlane) markObjects(ctx context.Context) error {
	m := marker{controlPlane: cp, limit: rate.NewLimiter(marksASecond, 1), marked: map[mesh.ObjectName]bool{}, due: map[mesh.ObjectName]int{}}
	for {
		before, err := cp.registry.kube.Marked(ctx, status.TypeOf)
		if err == nil {
			for _, name := range before {
				m.marked[name], m.due[name] = true, m.looks
			}
			break
		}
		if ctx.Err() != nil {
			return nil
		}
		cp.log.Warn("cannot determine which objects need a status update", "err", err)
		if !pause(ctx, markEvery) {
			return nil
		}
	}
	for pause(ctx, markEvery) {
		m.look()
		m.mark(ctx)
	}
	return nil
}

// marker has what the status of objects says, and what it is to say.
type marker struct {
	*controlPlane
	limit    *rate.Limiter
	marked   map[mesh.ObjectName]bool // those whose status says something
	snapshot *world.Snapshot          // that was looked at last
	found    map[mesh.ObjectName][]mesh.Finding
	looks    int                     // how often something new was looked at
	due      map[mesh.ObjectName]int // those whose status may be out of date, since which look
	said     string                  // the last problem
}

// look finds out whose status is out of date. Until the state is loaded, it is nobody's.
func (m *marker) look() {
	s := m.world.Snapshot()
	if !s.Ready || s == m.snapshot {
		return
	}
	all, _ := m.findings.about(s)
	now := make(map[mesh.ObjectName][]mesh.Finding, len(all))
	for name, findings := range all {
		now[name] = slices.DeleteFunc(slices.Clone(findings), func(f mesh.Finding) bool { return f.Level == mesh.LevelInfo })
	}
	m.looks++
	for name, findings := range now {
		if !reflect.DeepEqual(findings, m.found[name]) {
			m.due[name] = m.looks
		}
	}
	for name := range m.found {
		if len(now[name]) == 0 {
			m.due[name] = m.looks
		}
	}
	m.snapshot, m.found = s, now
}

// mark writes what is due, for as long as until it is looked again.
func (m *marker) mark(ctx context.Context) {
	if m.snapshot == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, markEvery)
	defer cancel()
	for _, name := range status.Order(m.due, m.found) {
		findings := m.found[name]
		if status.TypeOf(name.Kind) == "" || len(findings) == 0 && !m.marked[name] {
			delete(m.due, name)
			continue
		}
		if m.limit.Wait(ctx) != nil {
			return
		}
		if err := m.registry.kube.Mark(ctx, name, status.Of(name.Kind, findings)); err == nil {
			delete(m.due, name)
			m.marked[name] = len(findings) > 0
		} else if ctx.Err() == nil && err.Error() != m.said {
			m.said = err.Error()
			m.log.Warn("cannot update the status of an object", "object", name.String(), "err", err)
		}
	}
}

// pause waits; false: ctx has ended.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
