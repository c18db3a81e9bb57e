package rule

import (
	"cmp"
	"maps"

	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// The WithAll methods apply many changes in one pass. A nil value removes the object of its name. The result is nil if
// nothing is left.

// WithAll is [Gate.With] for several objects.
func (g *Gate) WithAll(changes map[mesh.ObjectName]*Access) *Gate {
	all := immutable.ApplySorted(cmp.Or(g, &Gate{}).All, changes, func(a *Access) mesh.ObjectName { return a.Object }, older)
	if all == nil {
		return nil
	}
	return &Gate{All: all}
}

// WithAll is [Reports.With] for several objects.
func (r *Reports) WithAll(changes map[mesh.ObjectName]*Telemetry) *Reports {
	all := immutable.ApplySorted(cmp.Or(r, &Reports{}).All, changes, func(t *Telemetry) mesh.ObjectName { return t.Object }, func(a, b *Telemetry) int {
		return cmp.Or(mesh.CompareAge(a.Since, b.Since), cmp.Compare(a.Object.Name, b.Object.Name))
	})
	if all == nil {
		return nil
	}
	return &Reports{All: all}
}

// WithAll is [Scopes.With] for several objects, by namespace.
func (s *Scopes) WithAll(changes map[string]map[mesh.ObjectName]*Scope) *Scopes {
	next := &Scopes{by: map[string][]*Scope{}}
	if s != nil {
		maps.Copy(next.by, s.by)
	}
	for namespace, of := range changes {
		next.by[namespace] = immutable.ApplySorted(next.by[namespace], of, func(s *Scope) mesh.ObjectName { return s.Object }, func(a, b *Scope) int {
			return cmp.Or(mesh.CompareAge(a.Since, b.Since), cmp.Compare(a.Object.Name, b.Object.Name))
		})
		if next.by[namespace] == nil {
			delete(next.by, namespace)
		}
	}
	if len(next.by) == 0 {
		return nil
	}
	return next
}
